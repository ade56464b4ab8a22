package disk_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

const itemBytes = 64 << 10

func withQueue() disk.Options {
	return disk.Options{ReserveBytes: 1, BufferBytes: 1 << 20, Queue: disk.Span{From: []byte("q"), To: []byte("r")}}
}

func itemKey(i int) []byte { return fmt.Appendf(nil, "q%06d", i) }

// item does not compress.
func item(i int) []byte {
	value := make([]byte, itemBytes)
	_, _ = rand.NewChaCha8([32]byte{byte(i), byte(i >> 8)}).Read(value)
	return value
}

// enqueue also changes a key on each side of the queue, to cause compactions.
func enqueue(tb testing.TB, s *disk.Store, from, to int) {
	tb.Helper()
	for i := from; i < to; i++ {
		var b disk.Batch
		value := item(i)
		b.SetJoined(itemKey(i), value[:7], value[7:])
		b.Set([]byte("a"), value[:2<<10])
		b.Set([]byte("z"), value[:2<<10])
		require.NoError(tb, s.Commit(&b, i == to-1))
	}
}

// items checks the queue, and returns its length.
func items(tb testing.TB, s *disk.Store, first int) (n int) {
	tb.Helper()
	require.NoError(tb, s.Scan([]byte("q"), []byte("r"), func(key, value []byte) error {
		require.Equal(tb, itemKey(first+n), key)
		require.True(tb, bytes.Equal(item(first+n), value))
		n++
		return nil
	}))
	return n
}

// filesOf returns Pebble's files with an extension, and their total size.
func filesOf(tb testing.TB, dir, ending string) (names []string, size int) {
	tb.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "pebble", "*"+ending))
	require.NoError(tb, err)
	for _, name := range names {
		if info, err := os.Stat(name); err == nil { // else it has just gone
			size += int(info.Size())
		}
	}
	return names, size
}

func TestQueueIsWrittenOnceAndItsSpaceIsReclaimed(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	const length, dropped = 400, 380
	dir := t.TempDir()
	s, err := disk.Open(dir, withQueue())
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	enqueue(t, s, 0, length/4)
	early, _ := filesOf(t, dir, ".blob")
	require.NotEmpty(t, early)
	enqueue(t, s, length/4, length)
	late, size := filesOf(t, dir, ".blob")
	require.Subset(t, late, early, "a compaction has copied values")
	require.InEpsilon(t, length*itemBytes, size, 0.1)
	require.Equal(t, length, items(t, s, 0))

	var b disk.Batch
	b.DeleteRange(itemKey(0), itemKey(dropped))
	require.NoError(t, s.Commit(&b, true))
	enqueue(t, s, length, length+100)
	require.Eventually(t, func() bool {
		_, size := filesOf(t, dir, ".blob")
		return size < 150*itemBytes
	}, waitTimeout, tick)
	require.Equal(t, length+100-dropped, items(t, s, dropped))
}

func TestStoreIsGivenAQueueAndSaysSoInItsFormat(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for i, o := range []disk.Options{{ReserveBytes: 1}, withQueue(), {ReserveBytes: 1}} {
		s, err := disk.Open(dir, o)
		require.NoError(t, err)
		enqueue(t, s, 40*i, 40*(i+1))
		require.Equal(t, 40*(i+1), items(t, s, 0))
		require.NoError(t, s.Close())
		text, err := os.ReadFile(filepath.Join(dir, "FORMAT"))
		require.NoError(t, err)
		require.Equal(t, fmt.Sprintf("kvnode store, format %d\n", min(i+1, 2)), string(text))
	}
}

func TestDamageInAQueueIsFoundAndEndsNoProcess(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, err := disk.Open(dir, withQueue())
	require.NoError(t, err)
	enqueue(t, s, 0, 20)
	require.NoError(t, s.Close())
	names, _ := filesOf(t, dir, ".blob")
	info, err := os.Stat(names[0])
	require.NoError(t, err)
	harms := []func(name string){
		func(name string) { require.NoError(t, os.Remove(name)) },
		func(name string) { require.NoError(t, os.Truncate(name, 10)) },
		func(name string) { require.NoError(t, os.Truncate(name, info.Size()/2)) },
	}
	for _, at := range testsize.Pick([]int64{0, info.Size() / 2, info.Size() - 1}, sampleOffsets(info.Size())) {
		harms = append(harms, func(name string) { flip(t, name, at) })
	}
	for i, harm := range harms {
		damaged := copyOf(t, dir)
		harm(filepath.Join(damaged, "pebble", info.Name()))
		s, err := disk.Open(damaged, withQueue())
		require.NoError(t, err)
		var damage *disk.Damage
		require.ErrorAs(t, s.View().Walk(nil, []byte("r"), false, func(_, _ []byte) bool { return true }), &damage, i)
		require.ErrorAs(t, s.Scan(nil, nil, func(_, _ []byte) error { return nil }), &damage, i)
		require.False(t, isLost(damage, "a") || isLost(damage, "z"), i)
		for n := range 20 {
			if value, err := s.Get(itemKey(n)); err == nil {
				require.True(t, bytes.Equal(item(n), value), i)
			} else {
				require.ErrorAs(t, err, new(*disk.Damage), i)
				require.True(t, isLost(damage, string(itemKey(n))), i)
			}
		}
		_, err = s.Get(itemKey(20))
		require.ErrorIs(t, err, disk.ErrNotFound)
		enqueue(t, s, 20, 60) // compactions do not read the file
		require.NoError(t, s.Close())
	}
}

func TestPowerLossKeepsWhatWasSyncedOfAQueue(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	files, synced := vfs.NewCrashableMem(), 0
	for range testsize.UnderRace(3, 12) {
		s, err := disk.OpenOn(files, "/var/data/store", withQueue(), waitTimeout)
		require.NoError(t, err)
		require.Equal(t, synced, items(t, s, 0))
		next := synced + 1 + random.IntN(24)
		enqueue(t, s, synced, next)
		lost := files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: random.IntN(101), RNG: random})
		require.NoError(t, s.Close())
		files, synced = lost, next
	}
}
