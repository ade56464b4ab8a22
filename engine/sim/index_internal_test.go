package sim

import (
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

var (
	seedsOfIndexes = flag.Uint64("sim.indexes", testsize.Pick[uint64](2, 40), "number of histories with indexes")
	seedOfIndexes  = flag.Uint64("sim.index-seed", 0, "replay this history with indexes alone, and trace it")
)

func withIndexes(seed uint64) Options {
	return Options{Seed: seed, Indexes: true, Edits: seed%4 == 0, Discs: seed%3 != 1}
}

func TestEveryIndexEqualsAScanOfItsNode(t *testing.T) {
	t.Parallel()
	if o := withIndexes(*seedOfIndexes); o.Seed != 0 {
		o.Trace = t.Output()
		_, err := Run(t.Context(), o)
		require.NoError(t, err)
		return
	}
	counts := Counts{}
	for seed := uint64(1); seed <= *seedsOfIndexes; seed++ {
		report, err := Run(t.Context(), withIndexes(seed))
		require.NoError(t, err, "replay with -run EveryIndex -v -sim.index-seed %d", seed)
		counts.Add(report.Counts)
	}
	for _, what := range []string{countIndexChecked, countIndexSiblings, countIndexDropped, CountDelta, CountReopened} {
		t.Log(counts[what], what)
		require.Positive(t, counts[what], "the histories do not reach: %s", what)
	}
}
