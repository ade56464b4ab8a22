package datadir_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/dropped"
	"github.com/kvnode/kvnode/kv"
)

func TestNoBatchIsWrittenBeforeTheDroppedWritesAreInTheirFile(t *testing.T) {
	t.Parallel()
	path := t.TempDir()
	n := withKey(t, path)
	require.NoError(t, os.WriteFile(filepath.Join(path, "dropped"), nil, 0o600)) // in the way of the folder
	dirOf(n).Dropped().Add(dropped.Writes{Table: "t", Entries: slices.Values([]kv.Entry{{Key: "k", Value: []byte("v")}})})
	_ = n.DropTable(t.Context(), "t") // its batch fails
	require.True(t, isDegraded(n))
	requireAfterRestart(t, n, "k")
}
