package engine

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
)

// A replacement disk, or one that works again, lacks the node's data. It is rebuilt by backfills
// while the node runs as one without a disk, so nobody waits for it or counts on it. Each batch
// also includes all changes so far, so the last one is small and leaves a consistent snapshot. Only
// then is the disk installed and announced.

// Spare is an empty disk that will replace a node's disk. A later process does not find it until it
// is installed.
type Spare interface {
	Disk
	// Install makes it the node's disk, with everything that was written to it.
	Install() error
}

// rebuild is the progress of writing to a spare disk.
type rebuild struct {
	disk Spare
	// isLast is set if the batch in progress completes it.
	isLast bool
}

// errRebuildFailed explains why a node still has no disk.
var errRebuildFailed = errors.New("the disk failed again before it was rebuilt")

// moveTo is the input that starts a rebuild.
type moveTo struct{ disk Spare }

func (m moveTo) apply(c *Core) {
	if !c.stopped && !c.persister.isClosing {
		c.persister.beginRebuild(m.disk)
	}
}

// MoveTo writes everything to a spare disk, and uses that from then on. Until it is installed, the
// node runs as one without a disk. A node whose disk still works asks for a restart instead; the
// caller must open the next incarnation with DiskFails and call MoveTo again. A Spare that has
// failed a write is abandoned.
func (e *Engine) MoveTo(disk Spare) { e.post(moveTo{disk}) }

func (ps *persister) beginRebuild(disk Spare) {
	if ps.shared.store.hasDisk() { // its writes go to the old disk until this incarnation has closed
		ps.retirement.reincarnate("the disk is being replaced")
		return
	}
	ps.rebuild = &rebuild{disk: disk}
	ps.shared.store.startRebuild()
	ps.saving, ps.volumesUnsaved, ps.leftover, ps.node = false, true, nil, nil
	for _, l := range ps.boot.toReplay {
		l.isPersistent = false
	}
}

// nextRebuildBatch returns the next batch of a rebuild, unless one is in progress.
func (ps *persister) nextRebuildBatch() []Effect {
	f := ps.rebuild
	if f == nil || ps.saving || ps.isClosing {
		return nil
	}
	changes := ps.shared.store.nextBackfillChunk(volume{number: ps.boot.volumes.Current})
	changes = append(changes, ps.collectChanges(nil, nil)...)
	// A replay set may exist only on the old disk, so the rebuild cannot finish before the replay.
	f.isLast = ps.shared.store.dirtySet.Load().nextBackfill() == nil && len(ps.boot.toReplay) == 0
	if !f.isLast && len(changes) == 0 {
		return nil
	}
	ps.number++
	ps.saving = true
	return []Effect{Save{Number: ps.number, Changes: changes, shared: ps.shared, disk: f.disk, install: f.isLast, old: ps.disk}}
}

// onRebuildSaved handles the outcome of a rebuild batch.
func (ps *persister) onRebuildSaved(failed error) {
	if failed != nil {
		ps.shared.report(Event{Kind: EventAlarm, Err: fmt.Errorf("%w: %w", errRebuildFailed, failed)})
	}
	if failed == nil && !ps.rebuild.isLast {
		return
	}
	ps.endRebuild(failed == nil)
	ps.members.publish()
	ps.nextHello = ps.now
	if failed == nil {
		ps.whenDurable(func(failed error) { // wait for what was acknowledged since the last batch began
			if failed == nil {
				ps.members.registerDisk()
			}
		})
	}
}

// endRebuild adopts the spare disk if it has everything, and otherwise abandons it.
func (ps *persister) endRebuild(hasAll bool) {
	if hasAll {
		ps.disk = ps.rebuild.disk
		ps.shared.store.spill.saved.Store(&volume{ps.disk, ps.boot.volumes.Current})
		ps.shared.history.SetDisk(historyDisk{ps.disk})
		ps.shared.store.dirtySet.Load().rebuilding.Store(false)
	} else {
		ps.shared.store.resetDisk(false)
	}
	ps.rebuild = nil
}

// lossTracker is a Disk that remembers lost data until an operator has dealt with that.
type lossTracker interface {
	// Loss says what is lost, and what to do. It is empty if nothing is.
	Loss() string
	// NoteLostHistory is called on a Spare that could not get the histories, before it is installed.
	NoteLostHistory(cause error) error
}

// CheckNoLoss refuses a backup while data is known to be lost. It would look complete, and replace a good one.
// The error is ErrNotReady, so that a client tries its other nodes.
func (e *Engine) CheckNoLoss() error {
	tracker, ok := e.shared.cfg.Disk.(lossTracker)
	if !ok {
		return nil
	}
	if loss := tracker.Loss(); loss != "" {
		return reword.As("the node makes no backup while it lacks data: "+loss, kv.ErrNotReady)
	}
	return nil
}

// scanRecorder keeps the first error of a disk's scans.
type scanRecorder struct {
	Disk

	err error
}

func (r *scanRecorder) Scan(from, until []byte, yield func(key, value []byte) bool) error {
	err := r.Disk.Scan(from, until, yield)
	r.err = cmp.Or(r.err, err)
	return err
}
