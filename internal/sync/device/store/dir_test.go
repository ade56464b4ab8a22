package store_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/sync/device/store"
)

func configOf(path string) store.Config {
	return store.Config{Path: path, Logger: slog.New(slog.DiscardHandler)}
}

func open(t *testing.T, path string) *store.Dir {
	t.Helper()
	d, err := store.Open(t.Context(), configOf(path))
	require.NoError(t, err)
	t.Cleanup(func() { _ = d.Close() })
	return d
}

func set(r *store.Records, key, value string) error {
	var b store.Batch
	b.Set([]byte(key), []byte(value))
	return r.Commit(&b)
}

func content(t *testing.T, r *store.Records) (all []string) {
	t.Helper()
	require.NoError(t, r.Load(func(key, value []byte) error {
		all = append(all, fmt.Sprintf("%s=%s", key, value))
		return nil
	}))
	return all
}

// usedDir returns a closed directory that has a record in each store, in a table file.
func usedDir(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "device")
	d := open(t, path)
	require.NoError(t, set(d.Queue, "write", "1"))
	require.NoError(t, set(d.Copy, "key", "2"))
	require.NoError(t, d.Close())
	require.NoError(t, open(t, path).Close())
	return path
}

func clone(t *testing.T, path string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), "device")
	require.NoError(t, os.CopyFS(to, os.DirFS(path)))
	return to
}

// losses are the ways in which a store's folder loses data.
func losses() map[string]func(folder string) error {
	overwrite := func(pattern string) func(string) error {
		return func(folder string) error {
			names, _ := filepath.Glob(filepath.Join(folder, pattern))
			text, err := os.ReadFile(names[0])
			if err != nil {
				return err
			}
			copy(text, "a damaged sector")
			return os.WriteFile(names[0], text, 0o600)
		}
	}
	return map[string]func(string) error{
		"no folder":      os.RemoveAll,
		"no database":    func(folder string) error { return os.RemoveAll(filepath.Join(folder, "pebble")) },
		"no format":      func(folder string) error { return os.Remove(filepath.Join(folder, "FORMAT")) },
		"damaged table":  overwrite("pebble/*.sst"),
		"damaged format": overwrite("FORMAT"),
	}
}

func TestLostCopyIsReplacedAndLostQueuePreventsTheStart(t *testing.T) {
	t.Parallel()
	used := usedDir(t)
	for name, lose := range losses() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := clone(t, used)
			require.NoError(t, lose(filepath.Join(path, "copy")))
			d := open(t, path)
			require.Empty(t, content(t, d.Copy))
			require.Equal(t, []string{"write=1"}, content(t, d.Queue))
			require.NoError(t, d.Problem())
			require.NoDirExists(t, filepath.Join(path, "copy.old"))
			require.NoError(t, d.Close())

			path = clone(t, used)
			require.NoError(t, lose(filepath.Join(path, "queue")))
			for range 2 { // a supervisor tries again
				_, err := store.Open(t.Context(), configOf(path))
				require.ErrorContains(t, err, "the queue of pending writes")
				require.ErrorContains(t, err, "move "+path+" away")
			}
		})
	}
}

func TestQueueWithoutItsLogPreventsTheStart(t *testing.T) {
	t.Parallel()
	path := usedDir(t)
	logs, err := filepath.Glob(filepath.Join(path, "queue", "*", "*.log"))
	require.NoError(t, err)
	for _, name := range logs {
		require.NoError(t, os.Remove(name))
	}
	_, err = store.Open(t.Context(), configOf(path))
	require.ErrorContains(t, err, "its files are missing")
}

func TestDirectoryIsLocked(t *testing.T) {
	t.Parallel()
	path := t.TempDir()
	first := open(t, path)
	impatient, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := store.Open(impatient, configOf(path))
	require.ErrorIs(t, err, disk.ErrInUse)
	require.ErrorContains(t, err, "a device that is running")
	require.NoError(t, set(first.Queue, "write", "1"))

	second, err := store.OpenWith(t.Context(), configOf(path), func(dir string, o disk.Options) (*disk.Store, error) {
		defer func() { require.NoError(t, first.Close()) }() // it exits while the second one waits
		return disk.Open(dir, o)
	})
	require.NoError(t, err)
	require.Equal(t, []string{"write=1"}, content(t, second.Queue))
	require.NoError(t, second.Close())
}

func TestNodesAndDevicesRefuseEachOthersDirectories(t *testing.T) {
	t.Parallel()
	// Nodes of all releases start by opening this store.
	_, err := disk.Open(filepath.Join(usedDir(t), "store"), disk.Options{})
	require.ErrorIs(t, err, disk.ErrForeign)

	path := t.TempDir()
	s, err := disk.Open(filepath.Join(path, "store"), disk.Options{})
	require.NoError(t, err)
	require.NoError(t, s.Close())
	_, err = store.Open(t.Context(), configOf(path))
	require.ErrorContains(t, err, "belongs to a node")
	require.NoDirExists(t, filepath.Join(path, "queue"))
}

func TestLaterFormatIsRefusedAndLostMarkerIsWrittenAgain(t *testing.T) {
	t.Parallel()
	path := usedDir(t)
	marker := filepath.Join(path, "store", "DEVICE")
	require.NoError(t, os.WriteFile(marker, []byte("kvnode device, format 2\n"), 0o600))
	_, err := store.Open(t.Context(), configOf(path))
	require.ErrorIs(t, err, disk.ErrLater)

	require.NoError(t, os.RemoveAll(filepath.Dir(marker)))
	require.Equal(t, []string{"write=1"}, content(t, open(t, path).Queue))
	require.True(t, store.IsDeviceDir(path))
}

func TestFilesArePrivate(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("modes say nothing about other users there")
	}
	t.Parallel()
	path := clone(t, usedDir(t)) // readable by all, as after unpacking an archive
	open(t, path)
	for _, folder := range []string{"queue", "copy"} {
		info, err := os.Stat(filepath.Join(path, folder))
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o700), info.Mode().Perm())
	}
}

func TestIssuerIsReadFromTheSampleOfItsFile(t *testing.T) {
	path := usedDir(t)
	sample, err := os.ReadFile(filepath.Join("testdata", "ISSUER"))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(path, "store", "ISSUER"), sample, 0o600))
	require.EqualValues(t, 0x3132333435363739, open(t, path).Issuer)
}
