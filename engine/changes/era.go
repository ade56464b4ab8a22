package changes

import (
	"encoding/binary"
	"hash/fnv"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// era is a period during which the set of finalized actors is constant and the node has exactly
// their accepted mutations. A position names its era instead of listing those actors, so that it
// does not grow with every restart.
type era struct {
	id        uint64 // the same on all nodes; never 0
	number    int    // sequence number within this log, from 1
	offset    uint64 // where it began
	isPrivate bool   // no other log has this ID
}

// Turn starts a new era, unless it is already the current one. name is a non-zero ID derived from
// the dead actors and their accepted mutations. Every partition of the table must have exactly
// those mutations.
func (l *Log) Turn(name uint64, isDead func(clock.Actor) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.eras); n > 0 && l.eras[n-1].id == name {
		return
	}
	l.beginLocked(era{id: name})
	for _, state := range l.actors {
		if state.finalizedIn == 0 && isDead(state.actor) {
			state.finalizedIn = l.numEras
		}
	}
}

// Withdraw discards all eras and starts a private one, unless the current one is private already.
// Positions then cannot move between this node and others. It is for a node whose data may differ
// from that of peers with the same mutations. self is the node's actor.
func (l *Log) Withdraw(self clock.Actor) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.eras); n > 0 && l.eras[n-1].isPrivate {
		return
	}
	id, name := self.Bytes(), fnv.New64a()
	_, _ = name.Write(binary.BigEndian.AppendUint64(id[:], l.next)) // never fails
	l.eras = nil
	l.beginLocked(era{id: name.Sum64() | 1, isPrivate: true})
}

func (l *Log) beginLocked(e era) {
	l.numEras++
	l.next++ // an era takes an offset, so that it ages like a change
	e.number, e.offset = l.numEras, l.next
	l.eras = append(l.eras, e)
	l.wakeLocked()
}

// forgetErasLocked drops the eras that had ended by offset, and the actors that only those eras
// needed.
func (l *Log) forgetErasLocked(offset uint64) {
	for len(l.eras) > 1 && l.eras[1].offset <= offset {
		l.eras = l.eras[1:]
	}
	if len(l.eras) > 0 {
		l.actors = slices.DeleteFunc(l.actors, func(state *actorState) bool { return state.isFinalIn(l.eras[0].number) })
	}
}

// eraLocked returns the latest era that had begun by offset, but none older than the era with the
// given number. It returns the zero era if that has been dropped.
func (l *Log) eraLocked(offset uint64, number int) era {
	for _, e := range slices.Backward(l.eras) {
		if e.offset <= offset || e.number == number {
			return e
		}
	}
	return era{}
}
