package disk_test

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/disk"
)

// openFaulty opens a store on a file system with faults.
func openFaulty(files *faultyFS, dir string) (*disk.Store, error) {
	return disk.OpenOn(files, dir, disk.Options{}, waitTimeout)
}

// large returns a batch so large that about eighty of them fill a memtable.
func large(i int) *disk.Batch {
	var b disk.Batch
	b.Set(fmt.Appendf(nil, "large-%04d", i), bytes.Repeat([]byte{byte(i)}, 64<<10))
	return &b
}

// TestNoFailureHangsLiesOrEndsTheProcess fails each kind of write while the store is busy.
func TestNoFailureHangsLiesOrEndsTheProcess(t *testing.T) {
	t.Parallel()
	for _, fault := range []struct{ verb, ending string }{
		{"write", ".log"},
		{"sync", ".log"},
		{"create", ".log"},
		{"create", ".sst"},
		{"write", ".sst"},
		{"sync", ".sst"},
		{"write", "MANIFEST"},
		{"sync", "MANIFEST"},
	} {
		t.Run(fault.verb+" "+fault.ending, func(t *testing.T) {
			t.Parallel()
			files, dir := newFaultyFS(), t.TempDir()
			s, err := openFaulty(files, dir)
			require.NoError(t, err)
			defer func() { _ = s.Close() }()
			set(t, s, "before", "1")

			files.fail(fault.verb, fault.ending, syscall.EIO)
			written := 0
			for err = nil; err == nil; written++ {
				require.Less(t, written, 1000, "the fault was never met")
				err = s.Commit(large(written), written%10 == 0)
			}
			require.ErrorIs(t, err, disk.ErrFailed)
			require.ErrorIs(t, err, syscall.EIO)
			files.set(func(string) error { return nil })
			require.ErrorIs(t, s.Commit(large(0), false), disk.ErrFailed, "a later commit must not seem to work")
			require.ErrorIs(t, s.Stats().Refusal, disk.ErrFailed)
			value, err := s.Get([]byte("before"))
			require.NoError(t, err)
			require.Equal(t, "1", string(value))
			require.NotEmpty(t, content(t, s, nil, nil))
			require.ErrorIs(t, s.Close(), disk.ErrFailed)

			s, err = openFaulty(files, dir)
			require.NoError(t, err)
			defer func() { require.NoError(t, s.Close()) }()
			requirePrefix(t, s, written)
			set(t, s, "after", "1")
		})
	}
}

// requirePrefix checks that a store has a prefix of the large commits, which includes the last one
// that was synced.
func requirePrefix(t *testing.T, s *disk.Store, written int) {
	t.Helper()
	lastSynced := (written - 2) / 10 * 10
	if written < 2 {
		lastSynced = -1
	}
	found := 0
	require.NoError(t, s.Scan([]byte("large-"), []byte("large."), func(key, value []byte) error {
		require.Equal(t, fmt.Sprintf("large-%04d", found), string(key))
		require.Equal(t, bytes.Repeat([]byte{byte(found)}, 64<<10), value)
		found++
		return nil
	}))
	require.Greater(t, found, lastSynced)
}

func TestCloseDoesNotWaitForADiskThatHangs(t *testing.T) {
	t.Parallel()
	files, dir := newFaultyFS(), t.TempDir()
	s, err := disk.OpenOn(files, dir, disk.Options{}, time.Second) // Close waits this long, twice
	require.NoError(t, err)
	answer := make(chan struct{})
	hangs := make(chan struct{})
	hang := sync.OnceFunc(func() { close(hangs) })
	files.set(func(what string) error {
		if what[:4] == "sync" {
			hang()
			<-answer
		}
		return nil
	})
	committed := make(chan error)
	go func() { committed <- s.Commit(large(0), true) }()
	<-hangs
	require.ErrorIs(t, s.Close(), disk.ErrFailed)
	require.ErrorIs(t, <-committed, disk.ErrFailed)

	_, err = openFaulty(files, dir)
	require.ErrorIs(t, err, disk.ErrInUse, "the old store's last write may still arrive")
	close(answer)
	require.Eventually(t, func() bool {
		s, err = openFaulty(files, dir)
		return err == nil
	}, waitTimeout, tick)
	require.NoError(t, s.Close())
}

func TestFullDiskRefusesCommitsUntilThereIsRoom(t *testing.T) {
	t.Parallel()
	files := newFaultyFS()
	s, err := openFaulty(files, t.TempDir())
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	set(t, s, "a", "1")
	files.free.Store(255 << 20)
	var b disk.Batch
	b.Set([]byte("a"), []byte("2"))
	require.Eventually(t, func() bool { return errors.Is(s.Commit(&b, false), disk.ErrFull) }, waitTimeout, tick)
	require.ErrorIs(t, s.Commit(large(0), true), disk.ErrFull)
	require.ErrorIs(t, s.Stats().Refusal, disk.ErrFull)
	require.Equal(t, uint64(255<<20), s.Stats().FreeBytes)
	_, err = s.Get([]byte("large-0000"))
	require.ErrorIs(t, err, disk.ErrNotFound)

	files.free.Store(256 << 20)
	require.NoError(t, s.Stats().Refusal)
	require.Equal(t, uint64(256<<20), s.FreeBytes())
	require.NoError(t, s.Commit(&b, true))
	require.Equal(t, []string{"a=2"}, content(t, s, nil, nil))
}

func TestFreeSpaceIsCheckedBeforeLargeWrites(t *testing.T) {
	t.Parallel()
	files := newFaultyFS()
	s, err := openFaulty(files, t.TempDir())
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	files.free.Store(0)
	written := 0
	for s.Commit(large(written), false) == nil {
		written++
	}
	require.LessOrEqual(t, written*64<<10, 16<<20)
}

func TestOpenOnADiskWithoutRoomSaysSo(t *testing.T) {
	t.Parallel()
	files, dir := newFaultyFS(), t.TempDir()
	s, err := openFaulty(files, dir)
	require.NoError(t, err)
	set(t, s, "a", "1")
	require.NoError(t, s.Close())
	for _, ending := range []string{".sst", ".log"} {
		files.fail("create", ending, syscall.ENOSPC)
		_, err = openFaulty(files, dir)
		require.ErrorIs(t, err, disk.ErrFull, ending)
		require.ErrorContains(t, err, "free some space")
	}
	files.set(func(string) error { return nil })
	s, err = openFaulty(files, dir)
	require.NoError(t, err)
	require.Equal(t, []string{"a=1"}, content(t, s, nil, nil))
	require.NoError(t, s.Close())
}

func TestBackgroundErrorIsReportedOnceASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var said notices
		report := disk.Throttled(said.report)
		for range 2500 {
			report(disk.Notice{Text: "one"})
			report(disk.Notice{Text: "another"})
			<-time.After(time.Millisecond)
		}
		require.Len(t, said.all, 2*3)
	})
}

func TestFullDiskTakesSmallCommitsUntilItsGraceIsUsedUp(t *testing.T) {
	t.Parallel()
	files := newFaultyFS()
	files.free.Store(0)
	s, err := disk.OpenOn(files, t.TempDir(), disk.Options{GraceBytes: 100 << 10}, waitTimeout)
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	require.Zero(t, s.FreeBytes())
	require.ErrorIs(t, s.Stats().Refusal, disk.ErrFull)
	require.NoError(t, s.Commit(large(0), true))
	require.ErrorIs(t, s.Commit(large(1), true), disk.ErrFull)
}
