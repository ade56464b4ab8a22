package disk

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// failStopFS is the file system that Pebble uses. The first failed write stops it, and nothing is
// written afterwards. The disk then looks as if the process had been killed at that point, a case
// that recovery handles.
//
// Writes to a stopped failStopFS block forever. Returning an error would be worse: if Pebble cannot
// rotate its WAL, it panics without holding a lock that a deferred call then releases, which kills
// the process. So the database on a stopped failStopFS is abandoned and never closed. Only its files
// are, because they would keep their space even after the store has been deleted.
type failStopFS struct {
	vfs.FS

	// writing is read-locked by each write in progress.
	writing sync.RWMutex
	once    sync.Once
	// stopped is closed once err is set.
	stopped chan struct{}
	err     error
	// openFiles has each *failStopFile that is open.
	openFiles   sync.Map
	isAbandoned atomic.Bool
	// onBlobDamage is told about each corrupt or missing blob file.
	onBlobDamage func(error)
}

func newFailStopFS(files vfs.FS) *failStopFS {
	return &failStopFS{FS: files, stopped: make(chan struct{}), onBlobDamage: func(error) {}}
}

// stop blocks all further writes. Only the first reason is kept.
func (g *failStopFS) stop(reason error) {
	g.once.Do(func() {
		g.err = reason
		close(g.stopped)
	})
}

func (g *failStopFS) isStopped() bool {
	select {
	case <-g.stopped:
		return true
	default:
		return false
	}
}

// drain waits for the writes in progress.
func (g *failStopFS) drain() {
	g.writing.Lock()
	g.writing.Unlock() //nolint:staticcheck // The critical section is empty: acquiring the lock is the wait.
}

// abandon closes the files that are still open. The file system must be stopped and drained, and no
// caller may be reading: from now on reads block forever too, so that Pebble does not keep retrying.
func (g *failStopFS) abandon() {
	g.isAbandoned.Store(true)
	for f := range g.openFiles.Range {
		// If Pebble is reading a file in the background, that read closes it when it ends.
		if file := f.(*failStopFile); file.reading.TryLock() {
			_ = file.closeOnce() // nothing more is expected of its contents
			file.reading.Unlock()
		}
	}
}

func (g *failStopFS) blockIfAbandoned() {
	if g.isAbandoned.Load() {
		g.abandon() // the caller may have just opened or read a file
		select {}
	}
}

func (g *failStopFS) track(file vfs.File) *failStopFile {
	f := &failStopFile{File: file, fs: g}
	g.openFiles.Store(f, nil)
	g.blockIfAbandoned()
	return f
}

// pass runs the given change and returns its error. It blocks forever if the file system is
// stopped.
func (g *failStopFS) pass(change func() error) error {
	g.writing.RLock()
	if g.isStopped() {
		g.writing.RUnlock()
		select {}
	}
	defer g.writing.RUnlock()
	return change()
}

// write is like pass, but an error stops the file system and blocks forever.
func (g *failStopFS) write(change func() error) {
	if err := g.pass(change); err != nil {
		g.stop(err)
		select {}
	}
}

// Create, OpenReadWrite and ReuseForWrite open a file for writing.
func (g *failStopFS) Create(name string, use vfs.DiskWriteCategory) (vfs.File, error) {
	return g.open(func() (vfs.File, error) {
		f, err := g.FS.Create(name, use)
		switch filepath.Ext(name) {
		case logSuffix:
			f = &preallocatedWAL{File: f}
		case blobSuffix:
			f = queueFile{f}
		}
		if err == nil && mustBeNamedFirst(name) {
			err = syncDir(g.FS, filepath.Dir(name))
		}
		return f, err
	})
}

// mustBeNamedFirst reports whether a new file's name has to be durable before Pebble continues.
// Pebble creates a manifest, creates a marker file that points to it and removes the old marker,
// and only then syncs the directory. A power cut may keep any of these changes without the earlier
// ones.
func mustBeNamedFirst(name string) bool {
	name = filepath.Base(name)
	return strings.HasPrefix(name, "MANIFEST-") || strings.HasPrefix(name, "marker.")
}

func (g *failStopFS) OpenReadWrite(name string, use vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return g.open(func() (vfs.File, error) { return g.FS.OpenReadWrite(name, use, o...) })
}

func (g *failStopFS) ReuseForWrite(old, name string, use vfs.DiskWriteCategory) (vfs.File, error) {
	return g.open(func() (vfs.File, error) {
		f, err := g.FS.ReuseForWrite(old, name, use)
		if errors.Is(err, fs.ErrNotExist) { // the reclaimer has removed the old log
			f, err = g.FS.Create(name, use)
			f = &preallocatedWAL{File: f}
		}
		return f, err
	})
}

// OpenDir opens a directory, so that it can be synced.
func (g *failStopFS) OpenDir(name string) (vfs.File, error) {
	f, err := g.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return g.track(f), nil
}

// openReadOnly opens a file for reading, which works even if the file system is stopped.
func (g *failStopFS) openReadOnly(name string, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := g.FS.Open(name, o...)
	if err != nil {
		g.blockIfAbandoned()
		return nil, err
	}
	return readOnlyFile{g.track(f)}, nil
}

func (g *failStopFS) open(open func() (vfs.File, error)) (vfs.File, error) {
	var f vfs.File
	g.write(func() (err error) {
		f, err = open()
		return err
	})
	return g.track(f), nil
}

// Rename, Link, Remove, RemoveAll and MkdirAll change directories. Only a failed Rename stops the
// file system; a file to be removed may be gone already.
func (g *failStopFS) Rename(old, name string) error {
	g.write(func() error { return g.FS.Rename(old, name) })
	return nil
}

func (g *failStopFS) Link(old, name string) error {
	return g.pass(func() error { return g.FS.Link(old, name) })
}

func (g *failStopFS) Remove(name string) error {
	return g.pass(func() error { return g.FS.Remove(name) })
}

func (g *failStopFS) RemoveAll(name string) error {
	return g.pass(func() error { return g.FS.RemoveAll(name) })
}

func (g *failStopFS) MkdirAll(name string, mode fs.FileMode) error {
	return g.pass(func() error { return g.FS.MkdirAll(name, mode) })
}

// Lock does nothing: Open has locked the directory already.
func (g *failStopFS) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

// Unwrap returns the underlying file system.
func (g *failStopFS) Unwrap() vfs.FS { return g.FS }

// failStopFile is a file or directory whose writes go through a failStopFS.
type failStopFile struct {
	vfs.File

	fs *failStopFS
	// reading is read-locked by each read in progress.
	reading sync.RWMutex
}

func (f *failStopFile) Write(p []byte) (n int, err error) {
	f.fs.write(func() error {
		n, err = f.File.Write(p)
		return err
	})
	return n, nil
}

func (f *failStopFile) WriteAt(p []byte, at int64) (n int, err error) {
	f.fs.write(func() error {
		n, err = f.File.WriteAt(p, at)
		return err
	})
	return n, nil
}

func (f *failStopFile) Sync() error {
	f.fs.write(f.File.Sync)
	return nil
}

func (f *failStopFile) SyncData() error {
	f.fs.write(f.File.SyncData)
	return nil
}

func (f *failStopFile) SyncTo(length int64) (full bool, err error) {
	f.fs.write(func() error {
		full, err = f.File.SyncTo(length)
		return err
	})
	return full, nil
}

// Preallocate may fail harmlessly: the file then grows as it is written.
func (f *failStopFile) Preallocate(at, length int64) error {
	return f.fs.pass(func() error { return f.File.Preallocate(at, length) })
}

func (f *failStopFile) Close() error {
	f.fs.write(f.closeOnce)
	return nil
}

func (f *failStopFile) closeOnce() error {
	if _, isOpen := f.fs.openFiles.LoadAndDelete(f); isOpen {
		return f.File.Close()
	}
	return nil
}

// readOnlyFile is a file that can be read and closed on a stopped failStopFS.
type readOnlyFile struct{ *failStopFile }

// read keeps the file open during an operation. It blocks forever if the file system is abandoned.
func (f readOnlyFile) read(operation func()) {
	f.reading.RLock()
	if !f.fs.isAbandoned.Load() {
		operation()
	}
	f.reading.RUnlock()
	f.fs.blockIfAbandoned()
}

func (f readOnlyFile) ReadAt(p []byte, at int64) (n int, err error) {
	f.read(func() { n, err = f.File.ReadAt(p, at) })
	return n, err
}

func (f readOnlyFile) Stat() (info vfs.FileInfo, err error) {
	f.read(func() { info, err = f.File.Stat() })
	return info, err
}

func (f readOnlyFile) Close() error { return f.closeOnce() }
