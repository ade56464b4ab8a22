package datadir

import (
	"context"
	"errors"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/disk"
)

// The tests run whole nodes, so they are in package datadir_test. These hooks let them inject faults.

const (
	ReserveBytes = reserveBytes
	MinFreeBytes = minFreeBytes
)

func (d *Dir) Path() string      { return d.cfg.Path }
func (d *Dir) StorePath() string { return d.storePath }

func (d *Dir) CheckSpace()                                    { d.checkSpace() }
func (d *Dir) MakeRoom(ctx context.Context, e *engine.Engine) { d.makeRoom(ctx, e) }

// FakeFree overrides the disk's free space.
func (d *Dir) FakeFree(bytes uint64) { d.fakeFree.Store(&bytes) }

// FailScans makes all scans of the store fail. It must precede Open.
func (d *Dir) FailScans(err error) { d.fakeScanErr = err }

// MaybeStartRebuild returns the replacement store, or nil if no rebuild was started.
func (d *Dir) MaybeStartRebuild() engine.Spare {
	if next := d.maybeStartRebuild(); next != nil {
		return next
	}
	return nil
}

// OpenNext creates a replacement store unconditionally.
func (d *Dir) OpenNext() (engine.Spare, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	err := d.openNextLocked()
	return d.next, err
}

// Current returns the current store. Closing it makes the next write fail.
func (d *Dir) Current() (_ *disk.Store, isUpToDate bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current == nil {
		return nil, false
	}
	return d.current.Store, d.isUpToDate
}

func (d *Dir) CloseCurrent() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.closeCurrentLocked()
}

// InjectDamage acts as if the store had reported an unreadable block.
func (d *Dir) InjectDamage() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.current.damage = &disk.Damage{Dir: d.storePath, Err: errors.New("a block is damaged")}
}

// SkipBackoff lets the next rebuild start at once.
func (d *Dir) SkipBackoff() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.backoff = 0
}

// MissWrite acts as if the store had refused a write, but leaves it readable.
func (d *Dir) MissWrite() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.setUpToDateLocked(false)
}
