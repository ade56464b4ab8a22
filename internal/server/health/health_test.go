package health_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/kv"
)

// check assesses connected members that all report these voters. Those named in upper case have no disk.
func check(names string, v kv.Voters, change func(*health.Report)) health.Cluster {
	var members []kv.Member
	for i, name := range strings.Fields(names) {
		members = append(members, kv.Member{Name: name, HTTP: name, Self: i == 0, Connected: true, Ready: true, Disc: name == strings.ToLower(name)})
	}
	report := func(m kv.Member) (health.Report, error) {
		r := health.Report{Status: kv.Status{Name: m.Name, Ready: true, Members: members, Consistent: &kv.ReplicaStatus{}}, Voters: v}
		if change != nil && !m.Self {
			change(&r)
		}
		return r, nil
	}
	first, _ := report(members[0])
	return health.Check(first, report)
}

func voting(names string, others ...kv.Seat) kv.Voters {
	v := kv.Voters{Seats: others}
	for name := range strings.FieldsSeq(names) {
		v.Seats = append(v.Seats, kv.Seat{Node: name, Votes: true, Connected: true})
	}
	return v
}

func TestClusterThatCannotLoseAnyNodeNamesWhatItWaitsFor(t *testing.T) {
	t.Parallel()
	lost := kv.Seat{Node: "c", Votes: true, Lost: true}
	for want, c := range map[string]health.Cluster{
		"c: has a new data directory.*'kvnode cluster voters a b c'": check("a b c", voting("a b", lost, kv.Seat{Node: "c", Connected: true}), nil),
		"c: has a new data directory":                                check("a b c", voting("a b c"), func(r *health.Report) { r.Voters = voting("a b", lost) }),
		"C: is a voter, but runs without its data directory":         check("a b C", voting("a b", kv.Seat{Node: "C", Votes: true, Lost: true}), nil),
		"c: is a voter, but not a member.*'kvnode cluster forget c'": check("a b", voting("a b", kv.Seat{Node: "c", Votes: true}), nil),
		"c: is a voter that another member has not heard":            check("a b c", voting("a b", kv.Seat{Node: "c", Votes: true}), nil),
		"c: is a voter that is still catching up":                    check("a b c", voting("a b", kv.Seat{Node: "c", Votes: true, Connected: true, Behind: true}), nil),
		"c: is needed as a voter.*'kvnode cluster voters a b c'":     check("a b c", voting("a"), nil),
		"d: is needed as a voter.*'kvnode cluster voters a b d'":     check("a b C d", voting("a b"), nil),
		"b: a change of the voters is in progress":                   check("a b c", voting("a b c"), func(r *health.Report) { r.Voters.Changing = true }),
		"b: is still fetching data":                                  check("a b c", voting("a b c"), func(r *health.Report) { r.Status.CatchingUp = true }),
		"b: has not opened its copy":                                 check("a b c", voting("a b c"), func(r *health.Report) { r.Status.Consistent, r.Voters = nil, kv.Voters{} }),
	} {
		var found []string
		for _, m := range c {
			found = append(found, m.Name+": "+strings.Join(m.Problems, "; "))
		}
		require.Regexp(t, want, strings.Join(found, "\n"))
		require.Error(t, c.Err(), want)
		require.True(t, c.MayPass(), want)
	}
}

func TestRedundancyThatWasNotChosenIsOnlyNoted(t *testing.T) {
	t.Parallel()
	fixed := voting("a")
	fixed.Fixed = true
	for want, c := range map[string]health.Cluster{
		"":                                  check("a b c d", voting("a b c", kv.Seat{Node: "gone"}), nil),
		"the only voter":                    check("a b c", fixed, nil),
		"the only member":                   check("a", kv.Voters{}, nil),
		"the only member with --data":       check("a B C", voting("a"), nil),
		"one of two members.*the only vote": check("a b", voting("a"), nil),
		"one of two voters":                 check("a b C", voting("a b"), nil),
	} {
		require.NoError(t, c.Err(), want)
		require.Regexp(t, want, strings.Join(c[0].Notes, "; "))
		require.Equal(t, want == "", c[0].Notes == nil, want)
	}
}

func TestAQuorumOfOneSiteDoesNotNeedTheMemberInTheOther(t *testing.T) {
	t.Parallel()
	for site, want := range map[string]string{"east": "needs both$", "west": "needs both, except in tables with --scope site$"} {
		all := []kv.Member{{Name: "a", Site: "east", Disc: true, Self: true, Connected: true}, {Name: "b", Site: site, Disc: true}, {Name: "diskless"}}
		for _, members := range [][]kv.Member{all[:2], all} {
			c := health.Check(health.Report{Status: kv.Status{Name: "a", Ready: true, Members: members}}, nil)
			require.Regexp(t, want, strings.Join(c[0].Notes, "; "))
		}
	}
}

func TestAbsentVoterIsNotToBeForgottenWithoutAMajority(t *testing.T) {
	t.Parallel()
	members := []kv.Member{{Name: "a", Self: true, Connected: true, Disc: true}, {Name: "b", Disc: true}, {Name: "diskless"}}
	advice := func(problem string, member int) string {
		first := health.Report{Status: kv.Status{Name: "a", Ready: true, Members: members, Consistent: &kv.ReplicaStatus{Problem: problem}}}
		return strings.Join(health.Check(first, nil)[member].Problems, "; ")
	}
	const noMajority = "strong tables need 2 of the voters a, b; b is down: start b, or repair the network"
	require.Contains(t, advice(noMajority, 1), "docs/operations/recovery.md#recover-from-a-lost-majority")
	require.NotContains(t, advice(noMajority, 1), "forget")
	require.Contains(t, advice(noMajority, 2), "kvnode cluster forget diskless")
	require.Contains(t, advice("", 1), "kvnode cluster forget b")
}

func TestAdviceOnChunksNamesStepsThatHelp(t *testing.T) {
	t.Parallel()
	members := []kv.Member{{Name: "a", Self: true, Connected: true}, {Name: "b"}}
	status := kv.Status{Name: "a", Ready: true, Members: members, Content: &kv.ContentStatus{Missing: 1, Full: true}}
	c := health.Check(health.Report{Status: status}, nil)
	require.Regexp(t, "its log.*put or restore.*--content-weight", strings.Join(c[0].Problems, "; "))
	require.Contains(t, strings.Join(c[1].Notes, "; "), "before you forget it")
}

func TestEveryShardMustSurviveTheLossOfANode(t *testing.T) {
	t.Parallel()
	with := func(s kv.ShardHealth) health.Cluster {
		return check("a b c", voting("a b c"), func(r *health.Report) { r.Status.Consistent.Shards = &s })
	}
	said := []string{"about table t"}
	for _, c := range []health.Cluster{with(kv.ShardHealth{Unavailable: said}), with(kv.ShardHealth{AtRisk: said})} {
		require.Equal(t, health.Degraded, c[1].Health)
		require.Equal(t, said, c[1].Problems)
		require.True(t, c.MayPass())
	}
	c := with(kv.ShardHealth{Orphaned: said})
	require.NoError(t, c.Err())
	require.Equal(t, said, c[1].Notes)
}
