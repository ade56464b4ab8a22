package sim_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/sim"
)

// Reaping a tombstone changes nothing on one node, but meets a new value on another.
func TestWatcherMovesWhileATombstoneIsReaped(t *testing.T) {
	t.Parallel()
	for _, seed := range []uint64{1956694510, 1956695527} {
		_, err := sim.Run(t.Context(), sim.Options{Seed: seed})
		require.NoError(t, err)
	}
}
