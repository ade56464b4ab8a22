package changes

import (
	"encoding/binary"
	"hash/fnv"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// era is a time in which the same actors are dead, and the node has exactly what counts of them. A
// position names its era in place of these actors, so that it does not grow with every restart.
type era struct {
	id        uint64 // the same at all nodes; never 0
	number    int    // counts the eras of this log from 1
	offset    uint64 // at which it began
	isPrivate bool   // no other log has its name
}

// Turn begins an era, unless it is the current one. Its name stands for the dead actors and what
// counts of them, and is not 0. All replicas must have exactly that.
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

// Withdraw forgets all eras and begins one that no other log has, unless the current one is such. It is for a node that
// may show other versions than others do with the same mutations. Self is its actor.
func (l *Log) Withdraw(self clock.Actor) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.eras); n > 0 && l.eras[n-1].isPrivate {
		return
	}
	id, name := self.Bytes(), fnv.New64a()
	_, _ = name.Write(binary.BigEndian.AppendUint64(id[:], l.next)) // it never fails
	l.eras = nil
	l.beginLocked(era{id: name.Sum64() | 1, isPrivate: true})
}

func (l *Log) beginLocked(e era) {
	l.numEras++
	l.next++ // an era ages as a change does
	e.number, e.offset = l.numEras, l.next
	l.eras = append(l.eras, e)
	l.wakeLocked()
}

// forgetErasLocked forgets the eras that were over at a place, and the actors that only these knew.
func (l *Log) forgetErasLocked(offset uint64) {
	for len(l.eras) > 1 && l.eras[1].offset <= offset {
		l.eras = l.eras[1:]
	}
	if len(l.eras) > 0 {
		l.actors = slices.DeleteFunc(l.actors, func(state *actorState) bool { return state.isFinalIn(l.eras[0].number) })
	}
}

// eraLocked returns the latest era that had begun at a place, or has at least a number. It is the
// zero era when that one is forgotten.
func (l *Log) eraLocked(offset uint64, number int) era {
	for _, e := range slices.Backward(l.eras) {
		if e.offset <= offset || e.number == number {
			return e
		}
	}
	return era{}
}
