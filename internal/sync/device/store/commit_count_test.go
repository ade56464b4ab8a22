package store_test

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/sync/device/store"
)

func newestLog(t *testing.T, folder string) string {
	t.Helper()
	logs, err := filepath.Glob(filepath.Join(folder, "pebble", "*.log"))
	require.NoError(t, err)
	return slices.Max(logs)
}

func read(t *testing.T, path string) []byte {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return text
}

func TestShortenedLogIsNoticed(t *testing.T) {
	t.Parallel()
	used := usedDir(t)
	d := open(t, used)
	require.NoError(t, set(d.Queue, "x", "1"))
	beforeLastCommit := read(t, newestLog(t, filepath.Join(used, "queue")))
	require.NoError(t, set(d.Queue, "y", "2"))
	require.NoError(t, d.Close())

	for _, c := range []struct {
		log  []byte
		left []string
	}{{nil, []string{"write=1"}}, {beforeLastCommit, []string{"write=1", "x=1"}}} {
		path := clone(t, used)
		require.NoError(t, os.WriteFile(newestLog(t, filepath.Join(path, "queue")), c.log, 0o600))
		count := filepath.Join(path, "queue", "COMMITS")
		for range 2 { // a supervisor tries again
			_, err := store.Open(t.Context(), configOf(path))
			require.ErrorContains(t, err, "has lost its latest changes")
			require.ErrorContains(t, err, "delete "+count)
		}
		require.NoError(t, os.Remove(count))
		require.Equal(t, c.left, content(t, open(t, path).Queue))
	}

	require.NoError(t, os.Truncate(newestLog(t, filepath.Join(used, "copy")), 0))
	require.Empty(t, content(t, open(t, used).Copy), "a copy that has lost commits is fetched again")
}

func TestCountFileThatAPowerCutHasSpoiledIsIgnored(t *testing.T) {
	t.Parallel()
	path, other := usedDir(t), t.TempDir()
	d := open(t, other)
	for range 30 {
		require.NoError(t, set(d.Queue, "write", "2"))
	}
	file := filepath.Join(path, "queue", "COMMITS")
	old := read(t, file)
	torn := bytes.Clone(old)
	torn[8] = 0xff // the highest byte of the count
	// Some file systems show the blocks of a deleted file after a power cut.
	ofOtherStore := read(t, filepath.Join(other, "queue", "COMMITS"))
	for _, text := range [][]byte{old, nil, old[:10], torn, make([]byte, len(old)), ofOtherStore} {
		require.NoError(t, os.WriteFile(file, text, 0o600))
		d := open(t, path)
		require.Equal(t, []string{"write=1"}, content(t, d.Queue))
		require.NoError(t, d.Close())
	}
}

// The count file is on the real disk, so it loses nothing in these power cuts, which is the worst case.
func TestPowerCutDuringACommitIsNotTakenForALoss(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	random, files, path := rand.New(rand.NewPCG(3, 4)), vfs.NewCrashableMem(), t.TempDir()
	for i := range testsize.Pick(6, 40) {
		var isCut atomic.Bool
		d := openOn(t, errorfs.Wrap(files, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if isCut.Load() && (op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData) {
				return syscall.EIO
			}
			return nil
		})), path)
		require.NoError(t, set(d.Queue, "acknowledged", "1"))
		isCut.Store(true)
		require.Error(t, set(d.Queue, "interrupted", "1"))
		files = files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100 * (i % 2), RNG: random})
		_ = d.Close()
	}
	require.Contains(t, content(t, openOn(t, files, path).Queue), "acknowledged=1")
}

func TestFailedStoreIsNotContinuedWithAShortenedLog(t *testing.T) {
	t.Parallel()
	files, isFailing := failingFS(vfs.Default)
	path := t.TempDir()
	d := openOn(t, files, path)
	log := newestLog(t, filepath.Join(path, "queue"))
	beforeLastCommit := read(t, log)
	require.NoError(t, set(d.Queue, "a", "1"))
	isFailing.Store(true)
	require.Error(t, set(d.Queue, "b", "2"))
	isFailing.Store(false)
	require.NoError(t, os.WriteFile(log, beforeLastCommit, 0o600))
	require.ErrorContains(t, set(d.Queue, "b", "2"), "has lost its latest changes")
}
