package engine

import (
	"errors"
	"fmt"
)

// A disc that works again, or another one, lacks what the node has. It gets that piece by piece, while the node goes on as one without a disc: nobody waits for it, and nobody
// counts on it. Each piece has all that has changed before it too, so the last one is small, and makes everything on the disc of one moment. Then the disc counts.

// Spare is an empty disc that is to take the place of a node's disc. Before that has happened no later process finds it.
type Spare interface {
	Disk
	// Install puts it in that place, with everything that was written on it.
	Install() error
}

// rebuild is how far a spare disc is.
type rebuild struct {
	disk Spare
	// isLast says that the piece under way is the last one.
	isLast bool
}

// errRebuildFailed is why a node still has no disc.
var errRebuildFailed = errors.New("the disc has failed again before it had everything")

// moveTo asks for everything to be written on another disc.
type moveTo struct{ disk Spare }

func (m moveTo) apply(c *Core) {
	if !c.stopped && !c.persister.isClosing {
		c.persister.beginRebuild(m.disk)
	}
}

// MoveTo writes everything on another disc, and uses that from then on. Until it is installed the node goes on as one without a disc; one that has a disc becomes another
// incarnation for that, which is to be told that its disc fails, and to be asked again. A Spare that has refused a write is not used any more.
func (e *Engine) MoveTo(disk Spare) { e.post(moveTo{disk}) }

func (ps *persister) beginRebuild(disk Spare) {
	if ps.store.hasDisk() { // until this incarnation has ended in order its writes go there
		ps.retirement.reincarnate("the disc is replaced by another one")
		return
	}
	ps.rebuild = &rebuild{disk: disk}
	ps.store.startRebuild()
	ps.saving, ps.volumesUnsaved, ps.leftover, ps.node = false, true, nil, nil
	for _, l := range ps.boot.toReplay {
		l.isPersistent = false
	}
}

// nextRebuildBatch returns the next piece for a disc that lacks something, unless one is under way.
func (ps *persister) nextRebuildBatch() []Effect {
	f := ps.rebuild
	if f == nil || ps.saving || ps.isClosing {
		return nil
	}
	changes := ps.nextBackfillChunk()
	changes = append(changes, ps.collectChanges()...)
	// What a loner brings may be on the disc before, and nowhere else.
	f.isLast = ps.store.dirtySet.Load().nextBackfill() == nil && len(ps.boot.toReplay) == 0
	if !f.isLast && len(changes) == 0 {
		return nil
	}
	ps.number++
	ps.saving = true
	return []Effect{Save{Number: ps.number, Changes: changes, disk: f.disk, install: f.isLast}}
}

// onRebuildSaved goes on after a piece.
func (ps *persister) onRebuildSaved(failed error) {
	if failed != nil {
		ps.report(Event{Kind: EventAlarm, Err: fmt.Errorf("%w: %w", errRebuildFailed, failed)})
	}
	if failed == nil && !ps.rebuild.isLast {
		return
	}
	ps.endRebuild(failed == nil)
	ps.members.publish()
	ps.nextHello = ps.now
	if failed == nil {
		ps.whenDurable(func(failed error) { // what this node has confirmed since the last piece is there, too
			if failed == nil {
				ps.members.registerDisk()
			}
		})
	}
}

// endRebuild ends it: the disc has everything, or is not used any more.
func (ps *persister) endRebuild(hasAll bool) {
	if hasAll {
		ps.disk = ps.rebuild.disk
		ps.store.dirtySet.Load().rebuilding.Store(false)
	} else {
		ps.store.resetDisk(false)
	}
	ps.rebuild = nil
}
