package sim

import (
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

var (
	seedsOfLimits = flag.Uint64("sim.limits", testsize.Pick[uint64](2, 30), "number of histories with memory limits")
	seedOfLimits  = flag.Uint64("sim.limit-seed", 0, "replay this history with memory limits alone, and trace it")
)

func withMemoryLimits(seed uint64) Options {
	return Options{Seed: seed, MemoryLimits: true, Edits: seed%5 == 0, Discs: seed%3 == 0}
}

func TestMemoryLimitsLoseNothingAndConvergeWhenLifted(t *testing.T) {
	t.Parallel()
	if o := withMemoryLimits(*seedOfLimits); o.Seed != 0 {
		o.Trace = t.Output()
		_, err := Run(t.Context(), o)
		require.NoError(t, err)
		return
	}
	counts := Counts{}
	for seed := uint64(1); seed <= *seedsOfLimits; seed++ {
		report, err := Run(t.Context(), withMemoryLimits(seed))
		if err != nil {
			t.Errorf("replay with -run MemoryLimits -v -sim.limit-seed %d: %.600v", seed, err)
		}
		counts.Add(report.Counts)
	}
	for _, what := range []string{countLimited, countExhausted, "refused: " + kv.ErrMemoryFull.Error(), CountAcked, CountDelta} {
		t.Log(counts[what], what)
		require.Positive(t, counts[what], "the histories do not reach: %s", what)
	}
}
