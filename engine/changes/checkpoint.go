package changes

import (
	"slices"
	"sort"
)

// checkpointSlots is about how many slots lie between two checkpoints, and how many a reader passes under one lock.
const checkpointSlots = 1024

// checkpoint says which mutations the records before a place can have. A reader that was given all of these
// begins there, so resuming costs what has changed since its position, and not what the log has.
type checkpoint struct {
	offset uint64
	tops   []actorTop
}

type actorTop struct {
	state *actorState
	top   counters
}

// checkpointLocked adds a checkpoint at the end of the log, if one is due.
func (l *Log) checkpointLocked() {
	if l.next < l.checkpointDue {
		return
	}
	l.checkpointDue = l.next + checkpointSlots
	c := checkpoint{offset: l.next, tops: make([]actorTop, len(l.actors))}
	for i, state := range l.actors {
		c.tops[i] = actorTop{state, state.top}
	}
	l.checkpoints = append(l.checkpoints, c)
}

// thinCheckpointsLocked drops the checkpoints that have few slots left since the one before.
func (l *Log) thinCheckpointsLocked() {
	behindLast := len(l.slots)
	l.checkpoints = slices.DeleteFunc(l.checkpoints, func(c checkpoint) bool {
		behind := len(l.fromLocked(c.offset))
		if behindLast-behind < checkpointSlots/2 {
			return true
		}
		behindLast = behind
		return false
	})
}

// candidatesLocked returns the slots from which on the reader may lack a record.
func (r *Reader) candidatesLocked() []slot {
	l := r.log
	// Tops only grow, so a reader that lacks something before one checkpoint does so before all later ones.
	i := sort.Search(len(l.checkpoints), func(i int) bool {
		return slices.ContainsFunc(l.checkpoints[i].tops, func(t actorTop) bool {
			return !t.state.isFinalIn(r.fromEra) && !r.from.of(t.state.actor).delivered.covers(&t.top)
		})
	})
	if i == 0 {
		return l.slots
	}
	offset := l.checkpoints[i-1].offset
	if len(l.unexplained) > 0 {
		offset = min(offset, l.unexplained[0])
	}
	return l.fromLocked(offset)
}

// seekLocked puts a new reader at the first record that it lacks, or, if that is far, at least away from the
// oldest ones, which may go at any moment.
func (r *Reader) seekLocked() {
	for i, s := range r.candidatesLocked() {
		if i == 2*checkpointSlots || !s.isOutdated() && r.lacks(s.record) {
			r.offset = s.offset
			break
		}
	}
	r.passed = r.offset
}
