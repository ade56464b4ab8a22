// Package scratch stores the values that a node has moved out of memory.
//
// A scratch file is like swap space. It is never synced, has no format, and means nothing to the next process, which
// removes it. Only the caller knows what lies where, and it checks what it reads against its own hashes.
//
// A [Folder] has one [File] for each table. A file is divided into units, and a bitmap says which are taken. A place
// that is freed is first cleared, so that an erased value leaves the disk, and is then used again. On Linux clearing
// punches a hole, which returns the space to the file system.
//
// A file is removed when the garbage collector finds it unreachable. It cannot be closed earlier, since a scan may still
// be reading a table that has been dropped.
package scratch

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/kvnode/kvnode/internal/base/memlimit"
)

// ErrNoRoom refuses a write that would use the disk's reserve.
var ErrNoRoom = errors.New("the disk has reached its reserve")

// Config configures a Folder.
type Config struct {
	// Dir is the folder. If it is empty, the files are in memory, for simulations.
	Dir string
	// Room returns a recent measurement of the bytes that are free above the disk's reserve. Nil means no limit.
	Room func() int64
	// Memory is the node's memory limit, which decides when values move.
	Memory *memlimit.Limit
	// TakesAll makes the engine move every value that it can, of any size and at any limit. It is for simulations.
	TakesAll bool
	// Stop is called if a value is lost, and must not return. By default the process crashes.
	Stop func(error)
}

// Folder has the scratch files of a process. It is safe for concurrent use.
type Folder struct {
	Config

	takenBytes atomic.Int64

	mu sync.Mutex // guards what follows
	// room is the last result of Room, and written is what has been written since that changed.
	room, written int64
}

// New returns a folder. It does no I/O.
func New(cfg Config) *Folder {
	if cfg.Stop == nil {
		cfg.Stop = crash
	}
	return &Folder{Config: cfg}
}

// crash panics on a goroutine of its own. An HTTP server would recover, and continue with a half-changed replica.
func crash(err error) {
	go func() { panic(err) }()
	select {}
}

// Remove removes all files. Those that are open remain readable.
func (d *Folder) Remove() error {
	if err := os.RemoveAll(d.Dir); err != nil {
		return fmt.Errorf("remove the scratch files: %w", err)
	}
	return nil
}

// Bytes returns the size of the places that are taken in all files.
func (d *Folder) Bytes() int64 { return d.takenBytes.Load() }

// NewFile returns an empty file, which its first write creates.
func (d *Folder) NewFile() *File { return &File{contents: &contents{folder: d}} }

// takeRoom reports whether so many bytes may be written.
func (d *Folder) takeRoom(bytes int64) bool {
	if d.Room == nil {
		return true
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if room := d.Room(); room != d.room {
		d.room, d.written = room, 0
	}
	if d.written+bytes > d.room {
		return false
	}
	d.written += bytes
	return true
}

// returnRoom undoes takeRoom. A measurement would not change if as much was cleared as written.
func (d *Folder) returnRoom(bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.written = max(d.written-bytes, 0)
}

// create returns the medium of a file, which is removed when f is unreachable.
func (d *Folder) create(f *File) (medium, error) {
	if d.Dir == "" {
		return &memoryMedium{}, nil
	}
	if err := os.MkdirAll(d.Dir, 0o700); err != nil {
		return nil, err
	}
	created, err := os.CreateTemp(d.Dir, "values-*")
	if err != nil {
		return nil, err
	}
	runtime.AddCleanup(f, func(c *contents) {
		_ = errors.Join(created.Close(), os.Remove(created.Name())) // the next process tries again
		d.takenBytes.Add(-c.bytes())
	}, f.contents)
	return created, nil
}
