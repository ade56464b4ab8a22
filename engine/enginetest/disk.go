package enginetest

import (
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/kvnode/kvnode/engine"
)

// Disk is an in-memory engine.Disk that survives restarts of its node. The zero value is empty and
// ready to use. It is safe for concurrent use.
type Disk struct {
	mu      sync.Mutex
	records engine.Records
	full    bool
	delay   time.Duration
}

var _ engine.Disk = (*Disk)(nil)

var errIncomplete = errors.New("the data on the disk is incomplete")

// ErrDiskFull is returned by writes to a full Disk.
var ErrDiskFull = errors.New("disk is full")

// SetFull sets whether writes fail with ErrDiskFull.
func (d *Disk) SetFull(full bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.full = full
}

// SetSlow sets how long each write takes.
func (d *Disk) SetSlow(delay time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.delay = delay
}

// Len returns the number of records.
func (d *Disk) Len() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.records)
}

// Use configures a node to use this disk, and to load its contents unless the node has carried its
// data over in memory.
func (d *Disk) Use(cfg *engine.Config) {
	d.mu.Lock()
	cfg.Disk, cfg.DiskFails = d, d.full
	d.mu.Unlock()
	if cfg.Legacy == nil {
		var damage, err error
		if cfg.Legacy, damage, err = engine.Reopen(d); errors.Join(damage, err) != nil {
			panic(errors.Join(damage, err)) // this disk is never corrupted
		}
	}
}

// Write implements engine.Disk.
func (d *Disk) Write(changes []engine.DiskChange) error {
	d.mu.Lock()
	if d.records == nil {
		d.records = engine.Records{}
	}
	on := d.records
	d.mu.Unlock()
	return d.write(on, changes)
}

func (d *Disk) write(on engine.Records, changes []engine.DiskChange) error {
	d.mu.Lock()
	delay := d.delay
	d.mu.Unlock()
	if delay > 0 { // under synctest, timers with no delay can crash the race detector
		<-time.After(delay)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.full {
		return ErrDiskFull
	}
	return on.Write(changes)
}

// Scan implements engine.Disk.
func (d *Disk) Scan(from, until []byte, yield func(key, value []byte) bool) error {
	d.mu.Lock()
	records := maps.Clone(d.records)
	d.mu.Unlock()
	return records.Scan(from, until, yield)
}

// spare is a replacement for the contents of a Disk.
type spare struct {
	*Disk

	records engine.Records
}

// Spare returns an empty disk that can replace this one. It is full or slow whenever this one is.
func (d *Disk) Spare() engine.Spare { return &spare{Disk: d, records: engine.Records{}} }

// Write implements engine.Disk.
func (s *spare) Write(changes []engine.DiskChange) error { return s.write(s.records, changes) }

// Install implements engine.Spare. It fails unless the contents are a consistent snapshot.
func (s *spare) Install() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if carried, damage, err := engine.Reopen(s.records); carried == nil || damage != nil || err != nil {
		return fmt.Errorf("%w: read %v: %w", errIncomplete, carried, errors.Join(damage, err))
	}
	s.Disk.records = s.records
	return nil
}
