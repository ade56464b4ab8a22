package torture

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli/internal/torture/internal/countcheck"
)

func TestPlanHasEveryFaultOfSitesAndLeavesNoSiteEmpty(t *testing.T) {
	t.Parallel()
	o := Options{Nodes: 4, Sites: 3, OnDisc: true}.withDefaults()
	usual := planner{rand: rand.New(rand.NewPCG(1, 0)), nodes: o.Nodes, faults: o.Faults}
	p := newSitePlanner(usual, o, usual.next)
	seen := map[Fault]bool{}
	for range 300 {
		for _, a := range slices.Concat(p.next().lanes...) {
			if seen[a.fault] = true; a.fault == CutSite {
				require.Greater(t, a.lasts, detection+forgetDelay(o))
			}
		}
		require.Subset(t, p.sites, siteNames(o.Sites))
	}
	require.Len(t, seen, len(o.Faults))
}

func TestFaultsOfSitesNeedSites(t *testing.T) {
	t.Parallel()
	_, err := ParseFaults("cut-site")
	require.ErrorIs(t, err, ErrFault)
	_, err = ParseSiteFaults("change-scope", true)
	require.ErrorIs(t, err, ErrFault)
	for _, o := range []Options{{Faults: []Fault{CutSite}}, {Sites: 1}, {Sites: 3, Nodes: 2}, {Sites: 2, Replicas: 1}} {
		_, err := Run(t.Context(), o)
		require.ErrorIs(t, err, ErrOptions)
	}
}

func TestCutBetweenSitesExcusesNothingWithinOne(t *testing.T) {
	t.Parallel()
	nodes := []*node{{name: "n0", site: "eu", downs: []string{"n1"}}, {name: "n1", site: "us"}, {name: "n2", site: "eu"}}
	r := &run{cluster: &cluster{nodes: nodes}}
	cut := episode{lanes: [][]action{{{fault: CutSite, nodes: []int{1}}}}}
	require.Equal(t, countcheck.Faults{IsClusterSplit: true}, r.counterFaults(cut))
	nodes[2].downs = []string{"n0"}
	require.Equal(t, []string{"eu"}, r.counterFaults(cut).SplitSites)
}

func TestRedisRepliesSayWhatTheyPromise(t *testing.T) {
	t.Parallel()
	for reply, want := range map[string]countcheck.Outcome{
		"7": countcheck.Acknowledged, "nil": countcheck.Acknowledged, "UNAVAILABLE x": countcheck.Refused, "INDOUBT x": countcheck.Unknown,
	} {
		_, err := parseRedisNumber(reply)
		require.Equal(t, want, outcomeOfCount(err), reply)
	}
	_, err := parseRedisNumber("CONFLICT x")
	require.ErrorIs(t, err, errRedisReply)
}
