package sim

import (
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/testsize"
)

var seedsOfIndexes = flag.Uint64("sim.indexes", testsize.Pick[uint64](8, 40), "number of histories with indexes")

func TestEveryIndexEqualsAScanOfItsNode(t *testing.T) {
	t.Parallel()
	counts := Counts{}
	for seed := uint64(1); seed <= *seedsOfIndexes; seed++ {
		report, err := Run(t.Context(), Options{Seed: seed, Indexes: true, Edits: seed%4 == 0, Discs: seed%3 == 0})
		require.NoError(t, err)
		counts.Add(report.Counts)
	}
	for _, what := range []string{countIndexChecked, countIndexSiblings, countIndexDropped, CountDelta, CountReopened} {
		t.Log(counts[what], what)
		require.Positive(t, counts[what], "the histories do not reach: %s", what)
	}
}
