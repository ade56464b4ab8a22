package engine_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

func TestRefusalsOfReplicasAreThoseThatCallersKnow(t *testing.T) {
	for _, names := range [][]error{
		{replica.ErrConflict, kv.ErrConflict, kv.ErrConflict},
		{replica.ErrTooManySiblings, kv.ErrTooManySiblings, kv.ErrTooManySiblings},
	} {
		for _, err := range names {
			for _, name := range names {
				require.ErrorIs(t, fmt.Errorf("put: %w", err), name)
			}
			require.NotErrorIs(t, err, kv.ErrNotFound)
			require.EqualError(t, err, names[0].Error())
		}
	}
	require.ErrorIs(t, replica.ErrBehind, kv.ErrConflict)
	require.NotErrorIs(t, kv.ErrConflict, replica.ErrBehind)
	require.NotErrorIs(t, kv.ErrConflict, kv.ErrTooManySiblings)
}
