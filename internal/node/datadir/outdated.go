package datadir

import (
	"context"
	"os"
	"path/filepath"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/durable"
)

// A member whose store has failed serves from memory. If the operator then stops it and enlarges the disk, the
// store looks healthy, but lacks those writes. The next process has to know that if it starts alone, or it
// could apply a repeated edit again. So outdatedFile exists from the first missed write until the node has
// caught up, and has written everything to its store.
const outdatedFile = "store.outdated"

func (d *Dir) outdatedPath() string { return filepath.Join(d.cfg.Path, outdatedFile) }

// MayLackWrites reports whether the store may lack writes that the node has had.
func (d *Dir) MayLackWrites() bool {
	d.mu.Lock()
	defer d.unlock()
	return d.isMarkedOutdated
}

// loadOutdatedMark reads the mark of an earlier process. It also marks a damaged store, and the empty one of a node with
// peers, which may stop during its first sync.
func (d *Dir) loadOutdatedMark(isEmpty bool) {
	d.mu.Lock()
	defer d.unlock()
	d.isMarkedOutdated = !isAbsent(d.outdatedPath())
	if d.loss.err != nil || isEmpty && d.hasPeers {
		d.markOutdatedLocked()
	}
}

// setUpToDateLocked says whether the store has all writes of the running engine.
func (d *Dir) setUpToDateLocked(is bool) {
	d.isUpToDate = is
	if !is {
		d.markOutdatedLocked()
	}
}

func (d *Dir) markOutdatedLocked() {
	if !d.isMarkedOutdated {
		d.isMarkedOutdated = true
		d.writeOutdatedMark()
	}
}

// writeOutdatedMark writes an empty file, which usually fits on a full disk. If not, updateOutdatedMark tries again.
func (d *Dir) writeOutdatedMark() { _ = durable.WriteFile(d.outdatedPath(), nil) }

// updateOutdatedMark restores a missing file, and removes the mark if the node catches up before the next check of the disk.
func (d *Dir) updateOutdatedMark(ctx context.Context, e *engine.Engine) {
	d.mu.Lock()
	if d.isMarkedOutdated && isAbsent(d.outdatedPath()) { // the write has failed, or the directory was removed
		d.writeOutdatedMark()
	}
	isRemovable := d.isMarkedOutdated && d.isUpToDate
	d.unlock()
	if !isRemovable {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, watchInterval)
	defer cancel()
	if e.AwaitSynced(ctx) != nil {
		return
	}
	d.mu.Lock()
	defer d.unlock()
	if d.isUpToDate { // a write may have failed during the wait
		_ = os.Remove(d.outdatedPath()) // at worst the next process is too careful
		d.isMarkedOutdated = false
	}
}
