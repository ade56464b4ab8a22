package store_test

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/sync/device/store"
	"github.com/kvnode/kvnode/kv"
)

// openOn opens a directory whose stores are on another file system. The option for that is not exported,
// because package disk is public.
func openOn(t *testing.T, files vfs.FS, path string) *store.Dir {
	t.Helper()
	return openConfigOn(t, files, configOf(path))
}

func openConfigOn(t *testing.T, files vfs.FS, cfg store.Config) *store.Dir {
	t.Helper()
	d, err := store.OpenWith(t.Context(), cfg, func(dir string, o disk.Options) (*disk.Store, error) {
		*(*vfs.FS)(reflect.ValueOf(&o).Elem().FieldByName("files").Addr().UnsafePointer()) = files
		return disk.Open(dir, o)
	})
	require.NoError(t, err)
	t.Cleanup(func() { _ = d.Close() })
	return d
}

func TestDeletePrefixRemovesOnlyItsRecords(t *testing.T) {
	t.Parallel()
	files, path := vfs.NewMem(), t.TempDir()
	d := openOn(t, files, path)
	for _, key := range []string{"a", "a\xff", "a\xff\xff", "b"} {
		require.NoError(t, set(d.Queue, key, "1"))
	}
	var b store.Batch
	b.DeletePrefix([]byte("a\xff"))
	require.NoError(t, d.Queue.Commit(&b))
	require.Equal(t, []string{"a=1", "b=1"}, content(t, d.Queue))
	b.DeletePrefix(nil)
	require.NoError(t, d.Queue.Commit(&b))
	require.NoError(t, d.Close())
	require.Empty(t, content(t, openOn(t, files, path).Queue), "an empty queue is not a missing one")
}

func TestPowerCutKeepsWhatWasSynced(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	random, files, path := rand.New(rand.NewPCG(1, 2)), vfs.NewCrashableMem(), t.TempDir()
	var acknowledged []string
	for range testsize.Pick(15, 100) {
		d := openOn(t, files, path)
		require.Equal(t, acknowledged, content(t, d.Queue))
		require.Equal(t, acknowledged, content(t, d.Copy))
		for range random.IntN(5) {
			key, value := fmt.Sprintf("%04d", len(acknowledged)), strings.Repeat("v", random.IntN(9000))
			require.NoError(t, set(d.Queue, key, value))
			require.NoError(t, set(d.Copy, key, value))
			acknowledged = append(acknowledged, key+"="+value)
		}
		files = files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * random.IntN(2), RNG: random})
		require.NoError(t, d.Close())
	}
}

// sizedFS reports the free space that a test sets.
type sizedFS struct {
	vfs.FS

	free  atomic.Uint64
	total uint64
}

func (f *sizedFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: f.free.Load(), TotalBytes: f.total}, nil
}

func TestFullDiskStopsTheCopyFirstAndTheQueueLast(t *testing.T) {
	t.Parallel()
	files, path := &sizedFS{FS: vfs.NewMem()}, t.TempDir()
	for _, c := range []struct {
		totalMiB, freeMiB, reserveMiB uint64
		ofRoom, ofCopy                error
	}{
		{500_000, 197, 0, nil, nil},
		{500_000, 100, 0, nil, disk.ErrFull},
		{500_000, 50, 0, kv.ErrOverloaded, disk.ErrFull},
		{500_000, 50, 30, nil, disk.ErrFull},
		{500_000, 900, 1000, kv.ErrOverloaded, disk.ErrFull},
		{200, 50, 0, nil, nil},
		{200, 25, 0, nil, disk.ErrFull},
		{200, 1, 0, kv.ErrOverloaded, disk.ErrFull},
	} {
		files.free.Store(c.freeMiB << 20)
		cfg := configOf(path)
		files.total, cfg.ReserveBytes = c.totalMiB<<20, c.reserveMiB<<20
		d := openConfigOn(t, files, cfg)
		require.ErrorIs(t, d.CheckRoom(), c.ofRoom)
		require.ErrorIs(t, d.Problem(), c.ofRoom)
		require.ErrorIs(t, set(d.Copy, "key", "1"), c.ofCopy)
		require.NoError(t, set(d.Queue, "write", "sent"))
		var b store.Batch
		b.Delete([]byte("key"))
		require.NoError(t, d.Copy.Commit(&b))
		require.NoError(t, d.Close())
	}
}

func TestLargeCommitOfTheCopyLeavesRoomForWrites(t *testing.T) {
	t.Parallel()
	files := &sizedFS{FS: vfs.NewMem(), total: 200 << 20}
	files.free.Store(31 << 20)
	d := openOn(t, files, t.TempDir())
	require.NoError(t, set(d.Copy, "small", "1"))
	require.ErrorIs(t, set(d.Copy, "large", strings.Repeat("v", 2<<20)), disk.ErrFull)
}

func TestStartBelowTheReserveWarnsWithTheNumbers(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	files := &sizedFS{FS: vfs.NewMem()}
	files.free.Store(50 << 20)
	d := openConfigOn(t, files, store.Config{Path: t.TempDir(), Logger: slog.New(slog.NewTextHandler(&log, nil))})
	require.Regexp(t, "50 MiB are free .* below 64 MiB", d.CheckRoom().Error())
	require.NoError(t, d.Close())
	require.Regexp(t, "WARN .*50 MiB are free .* below 64 MiB", log.String())
}

// failingFS returns a file system whose writes fail while the flag is set.
func failingFS(base vfs.FS) (vfs.FS, *atomic.Bool) {
	isFailing := new(atomic.Bool)
	return errorfs.Wrap(base, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if isFailing.Load() && op.Kind == errorfs.OpFileWrite {
			return syscall.EIO
		}
		return nil
	})), isFailing
}

func TestStoreWorksAgainAfterAPassingFault(t *testing.T) {
	t.Parallel()
	files, isFailing := failingFS(vfs.NewMem())
	d := openOn(t, files, t.TempDir())
	require.NoError(t, set(d.Queue, "a", "1"))
	isFailing.Store(true)
	require.ErrorIs(t, set(d.Queue, "b", "2"), syscall.EIO)
	require.ErrorIs(t, set(d.Queue, "b", "2"), syscall.EIO)
	require.ErrorIs(t, d.Problem(), syscall.EIO)

	isFailing.Store(false)
	d.Queue.SkipBackoff()
	require.Equal(t, []string{"a=1"}, content(t, d.Queue))
	require.NoError(t, set(d.Queue, "b", "2"))
	require.NoError(t, d.Problem())
}

func TestFailedStoreIsNotContinuedWithOtherFiles(t *testing.T) {
	t.Parallel()
	files, isFailing := failingFS(vfs.Default)
	path := t.TempDir()
	d := openOn(t, files, path)
	isFailing.Store(true)
	require.Error(t, set(d.Copy, "a", "1"))
	isFailing.Store(false)
	require.NoError(t, os.RemoveAll(filepath.Join(path, "copy", "pebble")))
	require.ErrorContains(t, set(d.Copy, "b", "2"), "restart the device")
}

func TestSpaceComesBackOnceTheQueueHasDrained(t *testing.T) {
	if testsize.Pick(true, false) {
		t.Skip("a store looks for deleted data only every 5 s")
	}
	t.Parallel()
	d, value := open(t, t.TempDir()), make([]byte, 1<<20)
	var drain store.Batch
	for i := range 24 {
		_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(value)
		require.NoError(t, set(d.Queue, string(rune(i)), string(value)))
		drain.Delete([]byte{byte(i)})
	}
	require.NoError(t, d.Queue.Commit(&drain))
	require.Eventually(t, func() bool { return d.Bytes() < 4<<20 }, 2*time.Minute, 100*time.Millisecond)
}
