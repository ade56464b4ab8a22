package sim

import (
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

var (
	seedsOfHomes = flag.Uint64("sim.homes", testsize.Pick[uint64](3, 12), "number of histories with partial views, and with graceful stops")
	seedOfHomes  = flag.Uint64("sim.home-seed", 0, "replay this history with partial views or graceful stops alone, and trace it")
)

func TestUnderPartialViewsNoNumberComesTwiceUnlessTheNodesSaySo(t *testing.T) {
	t.Parallel()
	playHomeFaults(t, func(seed uint64) Options {
		return Options{Seed: seed, PartialViews: true, Nodes: 3 + int(seed%3), Discs: seed%4 == 0}
	}, countHub, countNoHub, countSettled, countReported)
}

func TestGracefulStopsLeaveNoClientInDoubt(t *testing.T) {
	t.Parallel()
	playHomeFaults(t, func(seed uint64) Options {
		return Options{Seed: seed, GracefulStops: true, Nodes: 2 + int(seed%3), Discs: seed%2 == 0}
	}, countGracefulStop, CountAtHome, CountUpdate)
}

func playHomeFaults(t *testing.T, optionsOf func(seed uint64) Options, expected ...string) {
	t.Helper()
	if o := optionsOf(*seedOfHomes); o.Seed != 0 {
		o.Trace = t.Output()
		_, err := Run(t.Context(), o)
		require.NoError(t, err)
		return
	}
	testsize.SkipUnderRace(t)
	counts := Counts{}
	for seed := uint64(1); seed <= *seedsOfHomes; seed++ {
		report, err := Run(t.Context(), optionsOf(seed))
		if err != nil {
			t.Errorf("replay with -run %s -v -sim.home-seed %d: %.600v", t.Name(), seed, err)
		}
		counts.Add(report.Counts)
	}
	for _, what := range expected {
		t.Log(counts[what], what)
		require.Positive(t, counts[what], "the histories do not reach: %s", what)
	}
}
