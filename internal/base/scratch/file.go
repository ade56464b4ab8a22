package scratch

import (
	"fmt"
	"io"
	"runtime"
	"sync"
)

// Place is where a value lies in its file.
type Place struct {
	Offset int64
	Size   int
}

// File is the scratch file of one table. It is safe for concurrent use.
type File struct {
	*contents
}

// contents is apart from File so that the cleanup of a File can refer to it.
type contents struct {
	folder *Folder

	// writeMu is held while the medium is changed, and guards units. It is taken before mu.
	writeMu sync.Mutex
	units   bitmap

	mu     sync.Mutex // guards what follows; never held during I/O
	medium medium     // nil before the first write; set under both locks
	freed  []Place    // not cleared yet
}

// medium is an *os.File, except in simulations.
type medium interface {
	io.ReaderAt
	io.WriterAt
}

// Write stores a value, which must not be empty.
func (f *File) Write(value []byte) (Place, error) {
	defer runtime.KeepAlive(f)
	f.writeMu.Lock()
	defer f.writeMu.Unlock()
	n := unitsOf(len(value))
	if !f.folder.takeRoom(n * unitBytes) {
		return Place{}, ErrNoRoom
	}
	if f.medium == nil {
		created, err := f.folder.create(f)
		if err != nil {
			return Place{}, fmt.Errorf("create a scratch file: %w", err)
		}
		f.mu.Lock()
		f.medium = created
		f.mu.Unlock()
	}
	at := Place{f.units.take(n) * unitBytes, len(value)}
	f.folder.takenBytes.Add(n * unitBytes)
	if _, err := f.medium.WriteAt(value, at.Offset); err != nil {
		f.Free(at) // a part may have been written
		return Place{}, fmt.Errorf("write a scratch file: %w", err)
	}
	return at, nil
}

// Read returns the bytes at a place that Write has returned. If that has been freed, they may be anything.
func (f *File) Read(at Place) ([]byte, error) {
	defer runtime.KeepAlive(f)
	f.mu.Lock()
	from := f.medium
	f.mu.Unlock()
	value := make([]byte, at.Size)
	if _, err := from.ReadAt(value, at.Offset); err != nil {
		return nil, fmt.Errorf("read a scratch file: %w", err)
	}
	return value, nil
}

// Free leaves a place to the next call of ClearFreed. It does not wait for the disk.
func (f *File) Free(at Place) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.freed = append(f.freed, at)
}

// ClearFreed clears the freed places, which can then be used again. After an error, the next call continues.
func (f *File) ClearFreed() error {
	defer runtime.KeepAlive(f)
	f.mu.Lock()
	freed := f.freed
	f.freed = nil
	f.mu.Unlock()
	for i, at := range freed {
		if err := f.clear(at); err != nil {
			for _, left := range freed[i:] {
				f.Free(left)
			}
			return fmt.Errorf("clear a place in a scratch file: %w", err)
		}
	}
	return nil
}

func (c *contents) clear(at Place) error {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	first, n := at.Offset/unitBytes, unitsOf(at.Size)
	from, until := c.units.widen(first, first+n)
	if !punchHole(c.medium, from*unitBytes, (until-from)*unitBytes) {
		if _, err := c.medium.WriteAt(make([]byte, at.Size), at.Offset); err != nil {
			return err
		}
	}
	c.units.release(first, n)
	c.folder.takenBytes.Add(-n * unitBytes)
	c.folder.returnRoom(n * unitBytes)
	return nil
}

func (c *contents) bytes() int64 {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	return c.units.numTaken * unitBytes
}

// memoryMedium is a file in memory.
type memoryMedium struct {
	mu    sync.Mutex
	bytes []byte
}

func (m *memoryMedium) ReadAt(b []byte, offset int64) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return copy(b, m.bytes[offset:]), nil
}

func (m *memoryMedium) WriteAt(b []byte, offset int64) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bytes = append(m.bytes, make([]byte, max(int(offset)+len(b)-len(m.bytes), 0))...)
	return copy(m.bytes[offset:], b), nil
}
