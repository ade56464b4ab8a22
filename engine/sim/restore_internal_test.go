package sim

import (
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

var (
	seedsOfRestores = flag.Uint64("sim.restores", testsize.Pick[uint64](5, 30), "number of histories with restores")
	seedOfRestores  = flag.Uint64("sim.restore-seed", 0, "replay this history with restores alone, and trace it")
)

func withRestores(seed uint64) Options {
	return Options{Seed: seed, Restores: true, Discs: seed%3 > 0}
}

func TestRestoresAreWholeOrChangeNothing(t *testing.T) {
	t.Parallel()
	if o := withRestores(*seedOfRestores); o.Seed != 0 {
		o.Trace = t.Output()
		_, err := Run(t.Context(), o)
		require.NoError(t, err)
		return
	}
	counts := Counts{}
	for seed := uint64(1); seed <= *seedsOfRestores; seed++ {
		report, err := Run(t.Context(), withRestores(seed))
		if err != nil {
			t.Errorf("replay with -run RestoresAreWhole -v -sim.restore-seed %d: %.600v", seed, err)
		}
		counts.Add(report.Counts)
	}
	for _, what := range []string{countRestored, countRestoreMerged, countRestoreFailed, countRestoreKilled, countIncomplete, CountMoved} {
		t.Log(counts[what], what)
		require.Positive(t, counts[what], "the histories do not reach: %s", what)
	}
}

func TestRestoreSeedReplays(t *testing.T) {
	t.Parallel()
	first, err := Run(t.Context(), withRestores(2))
	require.NoError(t, err)
	second, err := Run(t.Context(), withRestores(2))
	require.NoError(t, err)
	require.Equal(t, first, second)
}
