package disk_test

import (
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// faultyFS is a file system whose writes can be made to fail or to hang.
type faultyFS struct {
	vfs.FS

	// fault is asked before each write: "write 000004.log", "create FORMAT.new", and so on.
	fault atomic.Pointer[func(what string) error]
	free  atomic.Uint64
}

func newFaultyFS() *faultyFS {
	f := &faultyFS{FS: vfs.Default}
	f.free.Store(1 << 40)
	return f
}

// fail makes writes fail that begin and end with these words, until it is called with nil.
func (f *faultyFS) fail(verb, ending string, err error) {
	f.set(func(what string) error {
		name, _, _ := strings.Cut(what, "-")
		if strings.HasPrefix(name, verb) && strings.HasSuffix(name, ending) {
			return err
		}
		return nil
	})
}

func (f *faultyFS) set(fault func(what string) error) { f.fault.Store(&fault) }

func (f *faultyFS) ask(verb, name string) error {
	if fault := f.fault.Load(); fault != nil {
		return (*fault)(verb + " " + filepath.Base(name))
	}
	return nil
}

func (f *faultyFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: f.free.Load()}, nil
}

func (f *faultyFS) Create(name string, use vfs.DiskWriteCategory) (vfs.File, error) {
	return f.open(name, func() (vfs.File, error) { return f.FS.Create(name, use) })
}

func (f *faultyFS) ReuseForWrite(old, name string, use vfs.DiskWriteCategory) (vfs.File, error) {
	return f.open(name, func() (vfs.File, error) { return f.FS.ReuseForWrite(old, name, use) })
}

func (f *faultyFS) open(name string, open func() (vfs.File, error)) (vfs.File, error) {
	if err := f.ask("create", name); err != nil {
		return nil, err
	}
	file, err := open()
	if err != nil {
		return nil, err
	}
	return &faultyFile{File: file, fs: f, name: name}, nil
}

type faultyFile struct {
	vfs.File

	fs   *faultyFS
	name string
}

func (f *faultyFile) Write(p []byte) (int, error) {
	if err := f.fs.ask("write", f.name); err != nil {
		return 0, err
	}
	return f.File.Write(p)
}

func (f *faultyFile) Sync() error {
	if err := f.fs.ask("sync", f.name); err != nil {
		return err
	}
	return f.File.Sync()
}

func (f *faultyFile) SyncData() error {
	if err := f.fs.ask("sync", f.name); err != nil {
		return err
	}
	return f.File.SyncData()
}
