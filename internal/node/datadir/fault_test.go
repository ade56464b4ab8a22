//go:build unix

package datadir_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/node/datadir"
)

// breakPath makes every access to a path fail, also for root, until the result is called.
func breakPath(t *testing.T, path string) (repair func()) {
	t.Helper()
	away := filepath.Join(t.TempDir(), "away")
	require.NoError(t, os.Rename(path, away))
	require.NoError(t, os.Symlink(path, path))
	return func() {
		require.NoError(t, os.Remove(path))
		require.NoError(t, os.Rename(away, path))
	}
}

func newDirWithPeers(path string) *datadir.Dir {
	return datadir.New(datadir.Config{Path: path, Node: "a", Cluster: "kvnode", HasPeers: true, Logger: slog.New(slog.DiscardHandler), Alarm: func(error) {}})
}

func TestStoreThatCannotBeReadForAWhileIsNotReplaced(t *testing.T) {
	t.Parallel()
	path := t.TempDir()
	n := withKey(t, path)
	require.NoError(t, n.Close(t.Context()))
	d := newDirWithPeers(path)
	d.FailScans(syscall.EMFILE)
	_, err := d.Open(t.Context())
	require.NoDirExists(t, filepath.Join(path, "store.aside-1"))
	require.ErrorIs(t, err, syscall.EMFILE)
	requireAfterRestart(t, n, "k")
}

func TestLoneNodeThatCannotReadItsStoreNamesAllThatMustBeMoved(t *testing.T) {
	t.Parallel()
	path := t.TempDir()
	require.NoError(t, withKey(t, path).Close(t.Context()))
	d := datadir.New(datadir.Config{Path: path, Node: "a", Cluster: "kvnode", Logger: slog.New(slog.DiscardHandler), Alarm: func(error) {}})
	d.FailScans(syscall.EIO)
	_, err := d.Open(t.Context())
	require.ErrorContains(t, err, filepath.Join(path, "store.used"))
}

func TestChunksThatCannotBeListedAreProtectedFromAnEmptyStore(t *testing.T) {
	t.Parallel()
	path := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(path, "content"), 0o700))
	breakPath(t, filepath.Join(path, "content"))
	d := newDirWithPeers(path)
	_, err := d.Open(t.Context())
	require.NoError(t, err)
	require.True(t, d.HasLostKeys())
	require.NoError(t, d.Close())
}

func TestKeysCountAsLostWhileTheDirectoryCannotBeListed(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	path, other := filepath.Join(home, "data"), filepath.Join(home, "other disk")
	require.NoError(t, os.MkdirAll(path, 0o700))
	require.NoError(t, os.MkdirAll(filepath.Join(other, "store"), 0o700))
	require.NoError(t, os.Symlink(filepath.Join(other, "store"), filepath.Join(path, "store")))
	d := newDirWithPeers(path)
	_, err := d.Open(t.Context())
	require.NoError(t, err)
	require.NoError(t, d.Close())
	repair := breakPath(t, other)
	require.True(t, d.HasLostKeys())
	repair()
	require.False(t, d.HasLostKeys())
}
