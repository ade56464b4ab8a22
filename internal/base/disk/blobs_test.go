package disk_test

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func withBlobs() disk.Options {
	return disk.Options{ReserveBytes: 1, BufferBytes: 1 << 20, SeparateValues: true}
}

func setItem(t *testing.T, s *disk.Store, key, value int) {
	t.Helper()
	var b disk.Batch
	b.Set(itemKey(key), item(value))
	require.NoError(t, s.Commit(&b, false))
}

// storeOfItems returns a closed store whose items were written in random order, and are all in blob files.
func storeOfItems(t *testing.T, n int) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for _, keys := range [][]int{rand.New(rand.NewPCG(1, 2)).Perm(n), nil} {
		s, err := disk.Open(dir, withBlobs())
		require.NoError(t, err)
		for _, i := range keys {
			setItem(t, s, i, i)
		}
		require.NoError(t, s.Close())
	}
	return dir
}

// countingFS counts the bytes that are written to all files but the logs.
type countingFS struct {
	vfs.FS

	bytes *atomic.Int64
}

type countedFile struct {
	vfs.File

	bytes *atomic.Int64
}

func (c countingFS) Create(name string, use vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := c.FS.Create(name, use)
	if filepath.Ext(name) == ".log" {
		return f, err
	}
	return countedFile{f, c.bytes}, err
}

func (f countedFile) Write(p []byte) (int, error) {
	f.bytes.Add(int64(len(p)))
	return f.File.Write(p)
}

func TestLargeValueIsWrittenAtMostTwiceAfterTheLog(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	const keys, writes = 300, 1200
	files, random, want := countingFS{vfs.NewMem(), new(atomic.Int64)}, rand.New(rand.NewPCG(1, 2)), map[int]int{}
	s, err := disk.OpenOn(files, "/store", withBlobs(), waitTimeout)
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	for i := range writes {
		key := random.IntN(keys)
		want[key] = i
		setItem(t, s, key, i)
	}
	require.Eventually(t, func() bool { return s.Stats().Bytes < 2*keys*itemBytes }, waitTimeout, tick)
	t.Logf("each byte was written %.2f times", float64(files.bytes.Load())/(writes*itemBytes))
	require.Less(t, files.bytes.Load(), int64(2*writes*itemBytes))
	for key, i := range want {
		value, err := s.Get(itemKey(key))
		require.NoError(t, err)
		require.True(t, bytes.Equal(item(i), value))
	}
}

// Every fourth value is less garbage than a busy store tolerates.
func TestDeletedValuesLeaveBlobFilesThatAreStillInUse(t *testing.T) {
	t.Parallel()
	const n = 96
	dir := storeOfItems(t, n)
	s, err := disk.OpenReclaiming(dir, withBlobs(), 20*time.Millisecond)
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	var b disk.Batch
	var deleted [][]byte
	for at, i := range rand.New(rand.NewPCG(1, 2)).Perm(n) {
		if at%4 == 0 {
			b.Delete(itemKey(i))
			deleted = append(deleted, item(i)[100:132])
		}
	}
	hasDeleted := func() bool {
		names, _ := filesOf(t, dir, "")
		return slices.ContainsFunc(names, func(name string) bool {
			text, err := os.ReadFile(name)
			return err != nil || slices.ContainsFunc(deleted, func(part []byte) bool { return bytes.Contains(text, part) })
		})
	}
	require.True(t, hasDeleted())
	require.NoError(t, s.Commit(&b, true))
	require.Eventually(t, func() bool { return !hasDeleted() }, waitTimeout, 100*time.Millisecond)
	require.Len(t, content(t, s, nil, nil), n-len(deleted))
}

func TestBusyStoreSweepsAfterARangeIsDeleted(t *testing.T) {
	t.Parallel()
	const n = 96
	dir := storeOfItems(t, n)
	s, err := disk.OpenReclaiming(dir, withBlobs(), 50*time.Millisecond)
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	var drop, write disk.Batch
	drop.DeleteRange(itemKey(0), itemKey(n/4))
	write.Set([]byte("z"), make([]byte, 8<<10))
	require.NoError(t, s.Commit(&drop, true))
	require.Eventually(t, func() bool {
		_, size := filesOf(t, dir, ".blob")
		return s.Commit(&write, false) == nil && size < n*itemBytes*7/8
	}, waitTimeout, 20*time.Millisecond)
}

// Earlier releases open the store without the option.
func TestStoreOpensWithAndWithoutSeparateValues(t *testing.T) {
	t.Parallel()
	dir, o := t.TempDir(), withBlobs()
	for i := range 4 {
		o.SeparateValues = i%2 == 1
		s, err := disk.Open(dir, o)
		require.NoError(t, err)
		enqueue(t, s, 40*i, 40*(i+1))
		require.Equal(t, 40*(i+1), items(t, s, 0))
		require.NoError(t, s.Close())
	}
}

// Pebble itself panics in each of these cases.
func TestDamagedBlobFileThatIsRewrittenEndsNoProcess(t *testing.T) {
	t.Parallel()
	const n = 40
	dir := storeOfItems(t, n)
	for what, harm := range map[string]func(name string, size int64){
		"missing": func(name string, _ int64) { require.NoError(t, os.Remove(name)) },
		"short":   func(name string, _ int64) { require.NoError(t, os.Truncate(name, 10)) },
		"footer":  func(name string, size int64) { flip(t, name, size-1) },
		"index":   func(name string, size int64) { flip(t, name, size-50) },
		"values": func(name string, size int64) {
			for at := int64(1000); at < size; at += itemBytes {
				flip(t, name, at)
			}
		},
	} {
		damaged := copyOf(t, dir)
		names, _ := filesOf(t, damaged, ".blob")
		for _, name := range names {
			info, err := os.Stat(name)
			require.NoError(t, err)
			harm(name, info.Size())
		}
		var isReported atomic.Bool
		o := withBlobs()
		o.Report = func(n disk.Notice) { isReported.CompareAndSwap(false, n.Text == "damage found on disk") }
		s, err := disk.OpenReclaiming(damaged, o, 20*time.Millisecond)
		require.NoError(t, err)
		var b disk.Batch
		for i := 0; i < n; i += 2 {
			b.Delete(itemKey(i))
		}
		require.NoError(t, s.Commit(&b, true))
		require.Eventually(t, isReported.Load, waitTimeout, tick, what)
		_, err = s.Get(itemKey(1))
		require.ErrorAs(t, err, new(*disk.Damage), what)
		if err := s.Close(); err != nil {
			require.ErrorIs(t, err, disk.ErrFailed, what)
		}
	}
}

func TestLogIsNotPaddedBetweenLargeCommits(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	_, before := filesOf(t, dir, ".log")
	set(t, s, "large", string(item(0)))
	set(t, s, "small", "1")
	_, after := filesOf(t, dir, ".log")
	require.Less(t, after-before, itemBytes+1000)
}
