package health_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/kv"
)

// placed returns a cluster with the one table t. A member is in the site that its first letter names. It
// has no disk if that is in upper case, is down if followed by "!", and has the slots that follow "=".
func placed(members string, o kv.TableOptions) health.Placement {
	p := health.Placement{Tables: []kv.TableInfo{{Name: "t", Options: o}}}
	for word := range strings.FieldsSeq(members) {
		word, slots, _ := strings.Cut(word, "=")
		name, isDown := strings.CutSuffix(word, "!")
		m := kv.Member{Name: name, Site: strings.ToLower(name[:1]), Connected: !isDown, Ready: !isDown, Disc: name == strings.ToLower(name), Release: 13}
		store := kv.ContentStatus{Name: name, Slots: slots}
		if slots == "" {
			store.Weight = 1
		}
		if isDown {
			store.Error = "down"
		}
		p.Members, p.Stores = append(p.Members, m), append(p.Stores, store)
	}
	return p
}

func assessed(p health.Placement, site string) kv.SiteStatus {
	s := kv.SiteStatus{Name: site}
	for _, m := range p.Members {
		if m.Site == site {
			s.Members = append(s.Members, m.Name)
		}
	}
	p.Assess(&s)
	return s
}

func described(risks []kv.SiteRisk) string {
	var texts []string
	for _, r := range risks {
		texts = append(texts, health.DescribeRisk(r))
	}
	return strings.Join(texts, "; ")
}

// requireVerdict checks the loss of site a. It must be harmless if want is empty.
func requireVerdict(t *testing.T, p health.Placement, want string) {
	t.Helper()
	s := assessed(p, "a")
	require.Equal(t, want == "", s.MayBeLost, "%+v\n%s", p, described(s.Risks))
	if want != "" {
		require.Regexp(t, "^table t: .*"+want, described(s.Risks), "%+v", p)
	}
}

func TestMissingAndMisspelledSitesAreNoted(t *testing.T) {
	t.Parallel()
	p := placed("a1 a2", kv.TableOptions{})
	p.Members[0].Site = ""
	require.Contains(t, described(assessed(p, kv.DefaultSite).Notes), "restart them with --site")
	require.Empty(t, assessed(p, "a").Notes)
	p.Members[0].Site = "A"
	require.Contains(t, described(assessed(p, "a").Notes), "use one spelling")
	p.Members[0].Site, p.Members[1].Site = "", ""
	require.Empty(t, assessed(p, kv.DefaultSite).Notes)
}

func TestLossOfASiteByLevelOfAnEventualTable(t *testing.T) {
	t.Parallel()
	const memory, disk, cluster, site = kv.InMemory, kv.OnDisk, kv.ClusterScope, kv.SiteScope
	for _, c := range []struct {
		members string
		storage kv.Storage
		scope   kv.Scope
		ack     kv.AckLevel
		want    string
	}{
		{"a1 a2", memory, cluster, kv.AckLocal, "there is no other site"},
		{"a1! a2! b1", memory, cluster, kv.AckLocal, "may have writes that no other has"},
		{"a1 b1!", memory, cluster, kv.AckAll, "no member of another site is up"},
		{"a1 a2 B1", memory, cluster, kv.AckLocal, ""},
		{"a1 a2 B1", memory, cluster, kv.AckAll, ""},
		{"a1 a2 B1", disk, cluster, kv.AckLocal, "no member with --data would remain"},
		{"a1 a2 B1", disk, cluster, kv.AckAll, "no member with --data would remain"},
		{"a1 a2 b1", memory, cluster, kv.AckOne, "needs 2 members, and 1 would remain"},
		{"a1 b1 C1", memory, cluster, kv.AckOne, ""},
		{"a1 b1 C1", disk, cluster, kv.AckOne, "needs 2 members with --data, and 1 would remain"},
		{"a1 a2 b1 b2", memory, cluster, kv.AckQuorum, "needs 3 members, and 2 would remain.*--scope site"},
		{"a1 b1 b2", memory, cluster, kv.AckQuorum, ""},
		{"a1 b1 B2", disk, cluster, kv.AckQuorum, "needs 2 members with --data, and 1 would remain"},
		{"A1 A2 b1", disk, cluster, kv.AckQuorum, ""},
		{"a1 b1 c1!", memory, cluster, kv.AckQuorum, "start the members that are down"},
		{"a1 b1 b2", memory, cluster, kv.AckRemote, "outside site b.*add a third site"},
		{"a1 b1 c1", disk, cluster, kv.AckRemote, ""},
		{"a1 a2 b1 c1", disk, cluster, kv.AckRemote, "needs 3 members"},
		{"a1 b1 b2 C1", memory, cluster, kv.AckRemote, ""},
		{"a1 b1 b2 C1", disk, cluster, kv.AckRemote, "1 member with --data outside site b"},
		{"a1 a2 a3 b1", disk, site, kv.AckQuorum, ""},
		{"a1 b1 b2!", disk, site, kv.AckQuorum, "1 would remain in site b"},
		{"a1 a2 b1", memory, site, kv.AckOne, "1 would remain in site b"},
		{"a1 a2 b1 c1 c2", memory, site, kv.AckOne, ""},
		{"a1 B1", disk, site, kv.AckAll, "no member with --data would remain in site b"},
		{"a1 b1 b2", memory, site, kv.AckRemote, "outside site b"},
		{"a1 a2 a3 b1 c1", memory, site, kv.AckRemote, ""},
	} {
		for _, typ := range []kv.TableType{kv.Set, kv.Redis} {
			requireVerdict(t, placed(c.members, kv.TableOptions{Type: typ, Storage: c.storage, Scope: c.scope, Ack: c.ack}), c.want)
		}
	}
}

func TestKeysThatBelongToTheirNodesAreOnlyNoted(t *testing.T) {
	t.Parallel()
	for _, o := range []kv.TableOptions{{Local: true, Ack: kv.AckQuorum}, {Owned: "1m", Ack: kv.AckAll}} {
		s := assessed(placed("a1 b1", o), "a")
		require.True(t, s.MayBeLost)
		require.Regexp(t, "^table t: .*its nodes", described(s.Risks))
	}
	requireVerdict(t, placed("a1 b1", kv.TableOptions{Owned: "1m", Ack: kv.AckQuorum}), "needs 2 members")
}

func TestLossOfASiteByVoters(t *testing.T) {
	t.Parallel()
	changing := voting("a1 b1 c1")
	changing.Changing = true
	for _, c := range []struct {
		members string
		voters  kv.Voters
		want    string
	}{
		{"a1 b1 c1", voting("a1 b1 c1"), ""},
		{"a1 b1 b2", voting("a1 b1 b2"), ""},
		{"a1 b1", voting("b1"), ""},
		{"a1 a2 b1", voting("a1 a2 b1"), "1 of 3 voters would remain.*add nodes with --data"},
		{"a1 a2 b1 b2", voting("a1 a2 b1", kv.Seat{Node: "b2", Connected: true}), "1 of 3 voters.*move the majority to site b"},
		{"a1 a2 b1 c1", voting("a1 a2 b1 c1"), "2 of 4 voters.*spread"},
		{"a1 b1 c1!", voting("a1 b1 c1"), "1 of 3 voters.*start the members"},
		{"a1 b1 c1", voting("a1 b1", kv.Seat{Node: "c1", Votes: true, Connected: true, Lost: true}), "1 of 3 voters"},
		{"a1 b1 c1", changing, "the voters are changing"},
		{"a1 b1 c1", kv.Voters{}, "does not know the voters"},
	} {
		for _, typ := range []kv.TableType{kv.OrderedSet, kv.Redis, kv.Bag} {
			p := placed(c.members, kv.TableOptions{Type: typ, Consistency: kv.Strong})
			p.Voters = c.voters
			requireVerdict(t, p, c.want)
		}
	}
}

func TestLossOfASiteNeedsAMajorityOfEveryShard(t *testing.T) {
	t.Parallel()
	for shards, want := range map[string]string{
		"a1 b1 c1,a2 b1 c1": "", "a1 b1 c1,a1 a2 c1": "a shard would have no majority", "a1 b1 c1,": "a shard would have no majority",
		"a1 a2 b1 c1": "a shard would have no majority",
	} {
		p := placed("a1 a2 b1 c1", kv.TableOptions{Consistency: kv.Strong, Shards: kv.ShardPolicy{Max: 4}})
		p.Voters, p.Shards = voting("a1 b1 c1"), map[string][]kv.Shard{}
		requireVerdict(t, p, "does not know the shards")
		for nodes := range strings.SplitSeq(shards, ",") {
			var s kv.Shard
			for node := range strings.FieldsSeq(nodes) {
				s.Copies = append(s.Copies, kv.ShardCopy{Node: node, Votes: true, Connected: true})
			}
			p.Shards["t"] = append(p.Shards["t"], s)
		}
		requireVerdict(t, p, want)
	}
}

func TestLossOfASiteByChunks(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		members string
		copies  int
		ack     kv.AckLevel
		want    string
	}{
		{"a1 a2 a3 b1", 2, kv.AckAll, ""},
		{"a1 b1", 1, kv.AckAll, "all their copies in site a: raise --copies"},
		{"a1=none b1", 1, kv.AckAll, ""},
		{"a1 b1=none", 2, kv.AckAll, "no member of another site holds"},
		{"a1=0-255 b1=200-199", 1, kv.AckAll, ""},
		{"a1=0-255 b1=200-198", 2, kv.AckAll, "no member of another site holds"},
		{"a1=0-255 a2=7-7 b1", 2, kv.AckAll, "all their copies in site a"},
		{"a1=0-255 a2=7-7 b1", 3, kv.AckAll, ""},
		{"a1 b1 b2=none", 2, kv.AckQuorum, "too few members would remain to store a chunk"},
		{"a1 b1 b2", 2, kv.AckQuorum, ""},
		{"a1 a2 b1 b2", 2, kv.AckQuorum, "needs 3 members"},
		{"a1 b1 c1", 2, kv.AckRemote, ""},
		{"a1 b1 b2 c1=none", 2, kv.AckRemote, "needs chunks in two sites"},
		{"a1 b1 c1!", 2, kv.AckAll, "may lack chunks"},
		{"a1! a2 b1 c1", 2, kv.AckAll, ""},
	} {
		requireVerdict(t, placed(c.members, kv.TableOptions{Copies: c.copies, Ack: c.ack, Storage: kv.OnDisk}), c.want)
	}
	for want, change := range map[string]func(*health.Placement){
		"may lack chunks":     func(p *health.Placement) { p.Stores[2].Missing = 1 },
		"wait for the repair": func(p *health.Placement) { p.Stores[2].Repairing = true },
		"does not know":       func(p *health.Placement) { p.Stores = nil },
	} {
		p := placed("a1 a2 b1", kv.TableOptions{Copies: 2, Ack: kv.AckAll})
		change(&p)
		requireVerdict(t, p, want)
	}
}

// fixedSites is a kv.SiteLister.
type fixedSites []kv.SiteStatus

func (f fixedSites) Sites(context.Context) ([]kv.SiteStatus, error) { return f, nil }

func checkSites(t *testing.T, p health.Placement, without string) (health.Cluster, error) {
	t.Helper()
	p.Members[0].Self = true
	first := health.Report{Status: kv.Status{Name: p.Members[0].Name, Ready: true, Members: p.Members}}
	return health.Check(first, nil).WithSites(t.Context(), first, fixedSites{assessed(p, "a"), assessed(p, "b")}, without)
}

func TestHealthNotesASiteThatIsTooSmallForALevel(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		members string
		ack     kv.AckLevel
		want    string
	}{
		{"b1", kv.AckOne, "table t: site b has 1 member with --data, so --ack one fails there: add members to the site"},
		{"B1", kv.AckAll, "table t: site b has 0 members with --data, so --ack all fails there: add members to the site"},
		{"b1 b2", kv.AckQuorum, "table t: site b has 2 members with --data, so --ack quorum needs both: add members to the site"},
		{"b1", kv.AckQuorum, "table t: site b has 1 member with --data, so a write with --ack quorum is confirmed there with only one copy: add members to the site"},
		{"b1", kv.AckAll, ""},
		{"b1", kv.AckRemote, ""},
		{"b1 b2 b3", kv.AckOne, ""},
	} {
		members, err := checkSites(t, placed("a1 a2 a3 "+c.members, kv.TableOptions{Scope: kv.SiteScope, Storage: kv.OnDisk, Ack: c.ack}), "")
		require.NoError(t, err)
		require.NoError(t, members.Err())
		require.Empty(t, members[0].Notes)
		require.Equal(t, c.want, strings.Join(members[3].Notes[1:], "; "), "the first note says that it was not asked")
	}
}

func TestHealthWithoutASiteWaitsForItsOldWrites(t *testing.T) {
	t.Parallel()
	p := placed("a1 b1", kv.TableOptions{})
	p.Members[0].Self = true
	check := func(lag time.Duration, without string) error {
		first := health.Report{Status: kv.Status{Name: "a1", Ready: true, Members: p.Members, SiteLag: lag}}
		members, err := health.Check(first, nil).WithSites(t.Context(), first, fixedSites{assessed(p, "a"), assessed(p, "b")}, without)
		require.NoError(t, err)
		return members.Err()
	}
	require.NoError(t, check(time.Second, "a"))
	require.ErrorContains(t, check(12*time.Second, "a"), "a1 has writes of the last 12s that no other site has")
	require.NoError(t, check(12*time.Second, "b"))
}

func TestHealthWithoutASiteNamesTheTablesAndTheRemedy(t *testing.T) {
	t.Parallel()
	p := placed("a1 a2 b1", kv.TableOptions{Ack: kv.AckQuorum})
	p.Tables = slices.Repeat(p.Tables, 12)
	members, err := checkSites(t, p, "a")
	require.NoError(t, err)
	require.True(t, members.MayPass(), "the exit code is 5")
	require.EqualError(t, members.Err(), "it is not safe to lose site a: tables t, t, t, t, t, t, t, t, t, t and 2 more: "+
		"--ack quorum needs 2 members, and 1 would remain in other sites: add members there, or use --scope site or a lower --ack")

	members, err = checkSites(t, p, "b")
	require.NoError(t, err)
	require.NoError(t, members.Err())

	_, err = checkSites(t, p, "c")
	require.ErrorIs(t, err, kv.ErrBadOption)
	require.ErrorContains(t, err, "choose one of a, b")

	p.Tables, p.IsIncomplete = nil, true
	require.False(t, assessed(p, "b").MayBeLost)
}
