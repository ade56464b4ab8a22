package shell

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// A file that has no name while it is written cannot be left behind by a kill.
func TestFileHasNoNameUntilItIsComplete(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	probe, _, err := createUnnamed(dir)
	if err != nil {
		t.Skip("the file system has no unnamed files:", err)
	}
	require.NoError(t, probe.Close())
	name := filepath.Join(dir, "backup")
	for before, content := range []string{"first", "second"} {
		require.NoError(t, new(Shell).WriteFile(name, before > 0, func(to io.Writer) error {
			files, _ := os.ReadDir(dir)
			require.Len(t, files, before)
			_, err := io.WriteString(to, content)
			return err
		}))
		written, err := os.ReadFile(name)
		require.NoError(t, err)
		require.Equal(t, content, string(written))
	}
	files, _ := os.ReadDir(dir)
	require.Len(t, files, 1)
}
