package sim_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/sim"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func TestHistoriesOfClientsWhoUpdateAndCount(t *testing.T) {
	t.Parallel()
	counts := sim.Counts{}
	// The few histories of the default size are a range that reaches everything below.
	for seed := testsize.Pick[uint64](36, 25); seed < testsize.Pick[uint64](45, 90); seed++ {
		r, err := sim.Run(t.Context(), sim.Options{Seed: seed, Updates: true, Discs: seed%4 == 0, Length: 12 * time.Second})
		require.NoError(t, err)
		counts.Add(r.Counts)
	}
	for what, least := range map[string]int{
		sim.CountUpdate: 4000, sim.CountAtHome: 2000, sim.CountTwoHomes: 5, sim.CountUnanswered: 10, sim.CountExpired: 200,
		sim.CountJoin: 20, sim.CountCrash: 5, sim.CountOrderly: 3, sim.CountSlow: 3,
	} {
		require.GreaterOrEqual(t, counts[what], testsize.Pick(max(least/12, 1), least), "the histories hardly reach: %s", what)
	}
}

func TestHistoriesOfClientsWhoCallFunctions(t *testing.T) {
	t.Parallel()
	counts := sim.Counts{}
	for seed := range testsize.Pick[uint64](4, 30) {
		r, err := sim.Run(t.Context(), sim.Options{Seed: 1 + seed, Functions: true, Discs: seed%4 == 0, Length: 8 * time.Second})
		require.NoError(t, err)
		counts.Add(r.Counts)
	}
	for _, what := range []string{sim.CountCommand, sim.CountCommandWithoutWrite, sim.CountCallOnSiblings, sim.CountQuery, sim.CountTwoHomes} {
		require.Positive(t, counts[what], "the histories do not reach: %s", what)
	}
}

// A busy key gets a new home twice while a command waits for its lease.
func TestUpdateKeepsWaitingForABusyKeyWhoseHomeMoves(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	_, err := sim.Run(t.Context(), sim.Options{Seed: 1225, Functions: true, Length: 13 * time.Second})
	require.NoError(t, err)
}

// In this history four members become ready within a third of a second.
func TestRequestIsPassedOnUntilItIsAtHome(t *testing.T) {
	_, err := sim.Run(t.Context(), sim.Options{Seed: 1259, Discs: true, Length: 5 * time.Second})
	require.NoError(t, err)
}

// Reaping a tombstone changes nothing on one node, but meets a new value on another.
func TestWatcherMovesWhileATombstoneIsReaped(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	for _, seed := range []uint64{1956694510, 1956695527} {
		_, err := sim.Run(t.Context(), sim.Options{Seed: seed})
		require.NoError(t, err)
	}
}
