package sim

import (
	"flag"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

var (
	seedsOfLongSplits = flag.Uint64("sim.long-splits", testsize.Pick[uint64](6, 40), "number of histories with long splits")
	seedOfLongSplits  = flag.Uint64("sim.long-split-seed", 0, "replay this history with long splits alone, and trace it")
)

func withLongSplits(seed uint64) Options {
	return Options{Seed: seed, LongSplits: true, Edits: seed%5 == 0, Discs: seed%2 == 0}
}

func TestSplitsOfWeeksAndReplacedContainersLoseNothing(t *testing.T) {
	t.Parallel()
	if o := withLongSplits(*seedOfLongSplits); o.Seed != 0 {
		o.Trace = t.Output()
		_, err := Run(t.Context(), o)
		require.NoError(t, err)
		return
	}
	counts := Counts{}
	for seed := uint64(1); seed <= *seedsOfLongSplits; seed++ {
		report, err := Run(t.Context(), withLongSplits(seed))
		if err != nil {
			t.Errorf("replay with -run SplitsOfWeeks -v -sim.long-split-seed %d: %.600v", seed, err)
		}
		counts.Add(report.Counts)
	}
	for _, what := range []string{countSkip, countReplaced, countAutomatic, CountAcked} {
		t.Log(counts[what], what)
		require.Positive(t, counts[what], "the histories do not reach: %s", what)
	}
}

func TestOracleKnowsOfAMemberThatIsForgottenAutomatically(t *testing.T) {
	w, _, _ := newSplitWithADrop(t)
	c := w.node("c")
	require.False(t, c.isForgotten)
	w.run(time.Minute)
	require.True(t, c.isForgotten)
	w.quiesce()
	require.NoError(t, w.err)
	require.False(t, c.isForgotten, "it is back")
}
