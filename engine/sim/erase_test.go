package sim_test

import (
	"flag"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/sim"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

//nolint:gochecknoglobals // a flag of the test binary.
var erasuresFlag = flag.Uint64("sim.erasures", testsize.Pick[uint64](2, enoughErasureHistories), "number of histories with erasures")

// enoughErasureHistories is the number of histories with erasures that must reach the rarer cases.
const enoughErasureHistories = 30

func TestErasedValuesStayErased(t *testing.T) {
	playErasures(t, 6, func(seed uint64) sim.Options {
		return sim.Options{Seed: seed, Edits: true, Devices: seed%5 == 0, Discs: seed%3 == 0}
	}, "write that is refused as erased", "edit of an erased value at a node that does not know it", "edit after an erasure that must count at the end")
}

func TestErasureRemovesNothingThatIsWrittenLater(t *testing.T) {
	playErasures(t, 5, func(seed uint64) sim.Options {
		o := []sim.Options{{}, {Edits: true}, {Devices: true}, {Restores: true}, {Functions: true}}[seed%5]
		o.Seed, o.Discs = seed, seed%3 == 0
		if isQuickSeed := seed < 20; isQuickSeed {
			o.Length = testsize.Pick(8*time.Second, 0)
		}
		return o
	}, "history whose tables are erased at the start")
}

// In the first history a value is dated ahead of its erasure, and in the second a mark ahead of the next creation.
func TestErasuresHoldWithWrongClocks(t *testing.T) {
	t.Parallel()
	for _, seed := range someSeeds(181, 832) {
		_, err := sim.Run(t.Context(), sim.Options{Seed: seed, Edits: true})
		require.NoError(t, err)
	}
}

// In these histories a save creates an erased key again, is overwritten, and is repeated at a node whose clock is behind.
func TestRepeatedCreationCanBeEditedWithWrongClocks(t *testing.T) {
	t.Parallel()
	for _, seed := range someSeeds(1749, 1742) {
		_, err := sim.Run(t.Context(), sim.Options{Seed: seed, Edits: true, Discs: seed%3 == 0})
		require.NoError(t, err)
	}
}

// playErasures plays the seeds that leave a remainder when divided by seven; see erase.go.
func playErasures(t *testing.T, remainder uint64, options func(seed uint64) sim.Options, mustReach ...string) {
	t.Helper()
	if seed := onlySeed(t); seed != 0 {
		o := options(seed)
		o.Trace = t.Output()
		_, err := sim.Run(t.Context(), o)
		require.NoError(t, err)
		return
	}
	counts, err := playAll(t.Context(), *firstFlag, *erasuresFlag, func(i uint64) sim.Options { return options(7*i + remainder) })
	require.NoError(t, err, "replay with: go test ./engine/sim -run %s -v -sim.seed N", t.Name())
	for _, what := range mustReach {
		t.Logf("%8d %s", counts[what], what)
		if *erasuresFlag >= enoughErasureHistories {
			require.Positive(t, counts[what], "the histories do not reach: %s", what)
		}
	}
}
