package sim_test

import (
	"flag"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/sim"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

var seedDisk = flag.Uint64("disk", 0, "replay this history of nodes with disks alone, and trace it")

func TestHistoriesOfNodesWithDisks(t *testing.T) {
	if *seedDisk != 0 {
		_, err := sim.Run(t.Context(), sim.Options{Seed: *seedDisk, Discs: true, Trace: os.Stdout})
		require.NoError(t, err)
		return
	}
	counts := sim.Counts{}
	for seed := uint64(1); seed <= testsize.Pick[uint64](5, 25); seed++ {
		report, err := sim.Run(t.Context(), sim.Options{Seed: seed, Discs: true})
		require.NoError(t, err, "replay with -run Disks -disk %d", seed)
		for what, n := range report.Counts {
			counts[what] += n
		}
	}
	require.Greater(t, counts[sim.CountReopened], testsize.Pick(5, 40))
	require.Greater(t, counts[sim.CountPowerCut], testsize.Pick(0, 2))
	require.Greater(t, counts[sim.CountDiskFull], testsize.Pick(0, 5))
	require.Greater(t, counts[sim.CountDiskReplaced], testsize.Pick(0, 5))
	require.Greater(t, counts[sim.CountAckedFull], testsize.Pick(0, 50))
}

func TestDeleteOfNothingInALocalTableThatHasMovedIsNoMutation(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	_, err := sim.Run(t.Context(), sim.Options{Seed: 959, Discs: true})
	require.NoError(t, err)
}

func TestDiskOfANodeThatWasDownTooLongIsSetAside(t *testing.T) {
	for seed := uint64(98); seed < 400; seed++ { // starts at the seed that last reached it
		report, err := sim.Run(t.Context(), sim.Options{Seed: seed, Discs: true, Faults: sim.Crash | sim.Restart | sim.Forget})
		require.NoError(t, err)
		if report.Counts[sim.CountEmptied] > 0 {
			t.Log("start the search at seed", seed)
			return
		}
	}
	t.Fatal("no history reaches it")
}

// A node has a reissued copy of a table's creation and misses the drop. The next thing it hears is
// that the table was created again.
func TestDroppedTableStaysDroppedAtANodeThatHearsOfItsSuccessorFirst(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	_, err := sim.Run(t.Context(), sim.Options{Seed: 1070105671, Discs: true})
	require.NoError(t, err)
}
