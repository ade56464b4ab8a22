package disk

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// failStopFS is the file system that Pebble uses. The first failed write stops it, and nothing is
// written afterwards. The disk then looks as if the process had been killed at that point, a case
// that recovery handles.
//
// Writes to a stopped failStopFS block forever. Returning an error would be worse: if Pebble cannot
// rotate its WAL, it panics without holding a lock that a deferred call then releases, which kills
// the process. So the database on a stopped failStopFS is abandoned and never closed.
type gate struct {
	vfs.FS

	// writing is read-locked by each write in progress.
	writing sync.RWMutex
	once    sync.Once
	// stopped is closed once err is set.
	shut chan struct{}
	err  error
}

func newGate(files vfs.FS) *gate { return &gate{FS: files, shut: make(chan struct{})} }

// stop blocks all further writes. Only the first reason is kept.
func (g *gate) close(reason error) {
	g.once.Do(func() {
		g.err = reason
		close(g.shut)
	})
}

func (g *gate) isShut() bool {
	select {
	case <-g.shut:
		return true
	default:
		return false
	}
}

// drain waits for the writes in progress.
func (g *gate) settle() {
	g.writing.Lock()
	g.writing.Unlock() //nolint:staticcheck // The critical section is empty: acquiring the lock is the wait.
}

// pass runs change and returns its error. It blocks forever if the file system is stopped.
func (g *gate) pass(change func() error) error {
	g.writing.RLock()
	if g.isShut() {
		g.writing.RUnlock()
		select {}
	}
	defer g.writing.RUnlock()
	return change()
}

// write is like pass, but an error stops the file system and blocks forever.
func (g *gate) write(change func() error) {
	if err := g.pass(change); err != nil {
		g.close(err)
		select {}
	}
}

// Create, OpenReadWrite and ReuseForWrite open a file for writing.
func (g *gate) Create(name string, use vfs.DiskWriteCategory) (vfs.File, error) {
	return g.open(func() (vfs.File, error) {
		f, err := g.FS.Create(name, use)
		switch filepath.Ext(name) {
		case logSuffix:
			f = &runway{File: f}
		case queueSuffix:
			f = queueFile{f}
		}
		if err == nil && mustBeNamedFirst(name) {
			err = syncDir(g.FS, filepath.Dir(name))
		}
		return f, err
	})
}

// mustBeNamedFirst reports whether a new file's name has to be durable before Pebble continues. It
// creates a manifest, creates a marker file that points to it and removes the old marker, and only
// then syncs the directory. A power cut may keep any of these changes without the earlier ones.
func mustBeNamedFirst(name string) bool {
	name = filepath.Base(name)
	return strings.HasPrefix(name, "MANIFEST-") || strings.HasPrefix(name, "marker.")
}

func (g *gate) OpenReadWrite(name string, use vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return g.open(func() (vfs.File, error) { return g.FS.OpenReadWrite(name, use, o...) })
}

func (g *gate) ReuseForWrite(old, name string, use vfs.DiskWriteCategory) (vfs.File, error) {
	return g.open(func() (vfs.File, error) {
		f, err := g.FS.ReuseForWrite(old, name, use)
		if errors.Is(err, fs.ErrNotExist) { // the reclaimer has removed the old log
			f, err = g.FS.Create(name, use)
			f = &runway{File: f}
		}
		return f, err
	})
}

// OpenDir opens a directory, so that it can be synced.
func (g *gate) OpenDir(name string) (vfs.File, error) {
	f, err := g.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return &gatedFile{File: f, gate: g}, nil
}

func (g *gate) open(open func() (vfs.File, error)) (vfs.File, error) {
	var f vfs.File
	g.write(func() (err error) {
		f, err = open()
		return err
	})
	return &gatedFile{File: f, gate: g}, nil
}

// Rename, Link, Remove, RemoveAll and MkdirAll change directories. Only a failed Rename stops the
// file system; a file to be removed may be gone already.
func (g *gate) Rename(old, name string) error {
	g.write(func() error { return g.FS.Rename(old, name) })
	return nil
}

func (g *gate) Link(old, name string) error {
	return g.pass(func() error { return g.FS.Link(old, name) })
}

func (g *gate) Remove(name string) error {
	return g.pass(func() error { return g.FS.Remove(name) })
}

func (g *gate) RemoveAll(name string) error {
	return g.pass(func() error { return g.FS.RemoveAll(name) })
}

func (g *gate) MkdirAll(name string, mode fs.FileMode) error {
	return g.pass(func() error { return g.FS.MkdirAll(name, mode) })
}

// Lock does nothing: Open has locked the directory already.
func (g *gate) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

// Unwrap returns the underlying file system.
func (g *gate) Unwrap() vfs.FS { return g.FS }

// failStopFile is a file or directory whose writes go through a failStopFS.
type gatedFile struct {
	vfs.File

	gate *gate
}

func (f *gatedFile) Write(p []byte) (n int, err error) {
	f.gate.write(func() error {
		n, err = f.File.Write(p)
		return err
	})
	return n, nil
}

func (f *gatedFile) WriteAt(p []byte, at int64) (n int, err error) {
	f.gate.write(func() error {
		n, err = f.File.WriteAt(p, at)
		return err
	})
	return n, nil
}

func (f *gatedFile) Sync() error {
	f.gate.write(f.File.Sync)
	return nil
}

func (f *gatedFile) SyncData() error {
	f.gate.write(f.File.SyncData)
	return nil
}

func (f *gatedFile) SyncTo(length int64) (full bool, err error) {
	f.gate.write(func() error {
		full, err = f.File.SyncTo(length)
		return err
	})
	return full, nil
}

// Preallocate may fail harmlessly: the file then grows as it is written.
func (f *gatedFile) Preallocate(at, length int64) error {
	return f.gate.pass(func() error { return f.File.Preallocate(at, length) })
}

func (f *gatedFile) Close() error {
	f.gate.write(f.File.Close)
	return nil
}
