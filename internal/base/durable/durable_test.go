package durable_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/durable"
)

func TestFileIsReplacedInAFolderThatWasMadeForIt(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "a", "b")
	path := filepath.Join(folder, "file")
	require.ErrorIs(t, durable.WriteFile(path, nil), fs.ErrNotExist)
	for _, text := range []string{"the first text", "second"} {
		require.NoError(t, durable.MakeFolder(folder))
		require.NoError(t, durable.WriteFile(path, []byte(text)))
		read, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Equal(t, text, string(read))
	}
	require.Error(t, durable.MakeFolder(path))
	entries, err := os.ReadDir(folder)
	require.NoError(t, err)
	require.Len(t, entries, 1, "no temporary file is left")
}
