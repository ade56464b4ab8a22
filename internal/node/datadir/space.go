package datadir

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/kv"
)

const (
	// Three thresholds of free space apply. Below reserveBytes the engine refuses new values, and
	// below exhaustedBytes it refuses all writes. The store itself refuses writes a little later,
	// below minFreeBytes, which leaves it room to flush and to open again.
	reserveBytes   = disk.DefaultReserve
	exhaustedBytes = minFreeBytes + 4<<20
	minFreeBytes   = 16 << 20
	// graceBytes lets the node write its own records on a disk that other programs have filled.
	graceBytes = 256 << 10
	// keyOverheadBytes is roughly what a key takes in the store besides its name and value.
	keyOverheadBytes = 64
)

func (d *Dir) space() (isLow, isExhausted bool) {
	free := d.free.Load()
	return free != nil && *free < reserveBytes, free != nil && *free < exhaustedBytes
}

// checkSpace measures the free space, and raises an alarm when it falls below the reserve.
func (d *Dir) checkSpace() {
	d.mu.Lock()
	defer d.unlock()
	if d.current != nil {
		d.current.measureSpace()
	}
	problem := d.spaceProblem()
	if problem != nil && !d.wasLow {
		d.alarmLocked(problem)
	}
	d.wasLow = problem != nil
}

// spaceProblem is nil while the free space is at least the reserve.
func (d *Dir) spaceProblem() error {
	if isLow, _ := d.space(); !isLow {
		return nil
	}
	return fmt.Errorf("%w: %d MiB are free where %s is, and the last %d MiB are reserved for deletes: delete keys, drop a table, or free space there",
		disk.ErrFull, *d.free.Load()>>20, d.storePath, reserveBytes>>20)
}

// checkRoomLocked returns an error if there is no room for a second store beside the current one.
func (d *Dir) checkRoomLocked() error {
	if d.current == nil {
		return nil
	}
	size, free := d.current.Stats().Bytes, d.current.freeBytes()
	if free >= size+reserveBytes || d.liveBytes > 0 && free >= d.liveBytes+2*minFreeBytes && d.fitsAloneLocked() {
		return nil
	}
	return fmt.Errorf("%w: the store has to be written again beside the old one, which takes about %d MiB, and %d MiB are free: free space, or restart the node",
		disk.ErrFull, (size+reserveBytes)>>20, free>>20)
}

// fitsAloneLocked reports whether a new store would have some room to grow once the old one is gone.
func (d *Dir) fitsAloneLocked() bool {
	return d.current.freeBytes()+d.current.Stats().Bytes >= d.liveBytes+d.liveBytes/8+4*minFreeBytes
}

// makeRoom lets a node return to a disk that filled up, after data has been deleted. The outdated store
// still contains the deleted data, so it is removed if a new store fits only in its place and other
// members have everything on their disks.
func (d *Dir) makeRoom(ctx context.Context, e *engine.Engine) {
	if !d.isOutdated() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, minBackoff)
	defer cancel()
	tables, err := e.Tables(ctx)
	if err == nil && d.blocksRebuild(estimateStoreBytes(tables)) && e.IsOnOtherDisks(ctx) {
		d.removeOutdated()
	}
}

// estimateStoreBytes estimates the size of a new store. It never returns 0.
func estimateStoreBytes(tables []kv.TableInfo) uint64 {
	size := uint64(1 << 20)
	for _, t := range tables {
		if t.Options.Storage == kv.OnDisk {
			size += uint64(t.Bytes) + keyOverheadBytes*uint64(t.Keys)
		}
	}
	return size
}

// isOutdated reports whether the store has missed writes and no rebuild is in progress.
func (d *Dir) isOutdated() bool {
	d.mu.Lock()
	defer d.unlock()
	return !d.isUpToDate && d.current != nil && d.next == nil
}

// blocksRebuild records the estimated size of a new store, and reports whether the old store is in
// its way: the new one fits only once the old one is removed. It returns false for a damaged store,
// which may hold the last copy of something.
func (d *Dir) blocksRebuild(liveBytes uint64) bool {
	d.mu.Lock()
	defer d.unlock()
	d.liveBytes = liveBytes
	return d.current != nil && d.current.damage == nil && d.checkRoomLocked() != nil && d.fitsAloneLocked()
}

// removeOutdated replaces the store by an empty folder, as a new node has.
func (d *Dir) removeOutdated() {
	d.mu.Lock()
	defer d.unlock()
	if d.isUpToDate || d.next != nil {
		return
	}
	_ = d.closeCurrentLocked() // other members have its data on disk
	current, next, _ := d.paths()
	// Rename first: that is atomic, and after a crash Open deletes whatever is left under the new name.
	if err := errors.Join(d.removeNext(), disk.Rename(current, next), os.MkdirAll(current, 0o700), d.removeNext()); err != nil {
		d.alarmLocked(fmt.Errorf("remove the outdated store: %w", err))
		return
	}
	d.alarmLocked(errors.New("the outdated store was removed to make room for a new one; other members have its data on their disks"))
}
