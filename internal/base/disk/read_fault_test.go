package disk_test

import (
	"errors"
	"io/fs"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// flakyFS is a file system on which one open or read fails with an I/O error.
type flakyFS struct {
	vfs.FS

	// callsLeft counts down to the call that fails.
	callsLeft atomic.Int64
}

func (f *flakyFS) ask(name string) error {
	if f.callsLeft.Add(-1) == 0 {
		return &fs.PathError{Op: "read", Path: name, Err: syscall.EIO}
	}
	return nil
}

func (f *flakyFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	if err := f.ask(name); err != nil {
		return nil, err
	}
	file, err := f.FS.Open(name, o...)
	if err != nil {
		return nil, err
	}
	return flakyFile{File: file, fs: f, name: name}, nil
}

type flakyFile struct {
	vfs.File

	fs   *flakyFS
	name string
}

func (f flakyFile) Read(p []byte) (int, error) {
	if err := f.fs.ask(f.name); err != nil {
		return 0, err
	}
	return f.File.Read(p)
}

func (f flakyFile) ReadAt(p []byte, at int64) (int, error) {
	if err := f.fs.ask(f.name); err != nil {
		return 0, err
	}
	return f.File.ReadAt(p, at)
}

// countKeys opens a store, and counts the keys that have their second version.
func countKeys(files vfs.FS, dir string) (n int, _ error) {
	s, err := disk.OpenOn(files, dir, disk.Options{}, time.Minute)
	if err != nil {
		return 0, err
	}
	defer func() { _ = s.Close() }() // the fault may come as late as this
	err = s.Scan(nil, nil, func(_, value []byte) error {
		if string(value) == valueOf(n, 2) {
			n++
		}
		return nil
	})
	return n, err
}

func TestAFailedReadIsNotDamageAndLosesNothing(t *testing.T) {
	t.Parallel()
	original := t.TempDir()
	for version := 1; version <= 2; version++ { // the first ends up in an sstable, and the second in the WAL
		s := open(t, original)
		fill(t, s, version, 400)
		require.NoError(t, s.Close())
	}
	for call := int64(1); ; call += testsize.UnderRace(7, testsize.Pick[int64](7, 1)) {
		dir, files := copyOf(t, original), &flakyFS{FS: vfs.Default}
		files.callsLeft.Store(call)
		n, err := countKeys(files, dir)
		_, isDamage := errors.AsType[*disk.Damage](err)
		require.False(t, isDamage, "call %d: %v", call, err)
		if err != nil {
			n, err = countKeys(vfs.Default, dir)
		}
		require.NoError(t, err, "call %d", call)
		require.Equal(t, numKeys, n, "call %d", call)
		if files.callsLeft.Load() > 0 {
			require.Greater(t, call, int64(20))
			return
		}
	}
}
