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

// filling is how far a spare disc is.
type filling struct {
	disc Spare
	// isLast says that the piece under way is the last one.
	isLast bool
}

// errUnfilled is why a node still has no disc.
var errUnfilled = errors.New("the disc has failed again before it had everything")

// moveTo asks for everything to be written on another disc.
type moveTo struct{ disc Spare }

func (m moveTo) apply(c *Core) {
	if !c.stopped && !c.keeper.closes {
		c.keeper.beginFilling(m.disc)
	}
}

// MoveTo writes everything on another disc, and uses that from then on. Until it is installed the node goes on as one without a disc; one that has a disc becomes another
// incarnation for that, which is to be told that its disc fails, and to be asked again. A Spare that has refused a write is not used any more.
func (e *Engine) MoveTo(disc Spare) { e.post(moveTo{disc}) }

func (k *keeper) beginFilling(disc Spare) {
	if k.space.hasDisc() { // until this incarnation has ended in order its writes go there
		k.closing.reincarnate("the disc is replaced by another one")
		return
	}
	k.filling = &filling{disc: disc}
	k.space.fillShelf()
	k.saving, k.anew, k.rest, k.node = false, true, nil, nil
	for _, l := range k.boot.luggage {
		l.isKept = false
	}
}

// fill returns the next piece for a disc that lacks something, unless one is under way.
func (k *keeper) fill() []Effect {
	f := k.filling
	if f == nil || k.saving || k.closes {
		return nil
	}
	changes := k.nextPiece()
	changes = append(changes, k.gather()...)
	// What a loner brings may be on the disc before, and nowhere else.
	f.isLast = k.space.shelf.Load().next() == nil && len(k.boot.luggage) == 0
	if !f.isLast && len(changes) == 0 {
		return nil
	}
	k.number++
	k.saving = true
	return []Effect{Save{Number: k.number, Changes: changes, disc: f.disc, install: f.isLast}}
}

// onFilled goes on after a piece.
func (k *keeper) onFilled(failed error) {
	if failed != nil {
		k.report(Event{Kind: EventAlarm, Err: fmt.Errorf("%w: %w", errUnfilled, failed)})
	}
	if failed == nil && !k.filling.isLast {
		return
	}
	k.endFilling(failed == nil)
	k.members.publish()
	k.nextHello = k.now
	if failed == nil {
		k.afterwards(func(failed error) { // what this node has confirmed since the last piece is there, too
			if failed == nil {
				k.members.enlistDisc()
			}
		})
	}
}

// endFilling ends it: the disc has everything, or is not used any more.
func (k *keeper) endFilling(hasAll bool) {
	if hasAll {
		k.disc = k.filling.disc
		k.space.shelf.Load().fills.Store(false)
	} else {
		k.space.keepOnDisc(false)
	}
	k.filling = nil
}
