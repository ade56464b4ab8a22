package datadir_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/node/datadir"
)

func TestPrepareDiscardsTheCacheOnlyIfOthersCanWriteToIt(t *testing.T) {
	t.Parallel()
	for mode, isKept := range map[os.FileMode]bool{0o700: true, 0o755: true, 0o770 | os.ModeSetgid: false, 0o707: false} {
		dir := datadir.New(datadir.Config{Path: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
		code := filepath.Join(dir.CacheDir(), "code")
		require.NoError(t, os.Mkdir(dir.CacheDir(), 0o700))
		require.NoError(t, os.WriteFile(code, nil, 0o600))
		require.NoError(t, os.Chmod(dir.CacheDir(), mode))

		require.NoError(t, dir.Prepare())
		if isKept {
			require.FileExists(t, code, mode)
		} else {
			require.NoDirExists(t, dir.CacheDir(), mode)
		}
	}
}
