package kvnode

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestConsistentTableKeepsItsNameWhenItsStoreHasStopped(t *testing.T) {
	t.Parallel()
	n, err := Open(t.Context(), Config{Name: "a", HTTP: "-", Route: "127.0.0.1:0"})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close(context.WithoutCancel(t.Context()))) })
	_, err = n.CreateTable(t.Context(), "bank", TableOptions{Consistency: Strong})
	require.NoError(t, err)
	require.NoError(t, n.consistent.Close())
	_, err = n.CreateTable(t.Context(), "bank", TableOptions{})
	require.ErrorIs(t, err, ErrTableExists)
}
