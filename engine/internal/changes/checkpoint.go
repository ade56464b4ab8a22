package changes

import (
	"slices"
	"sort"
)

// checkpointSlots is the approximate number of slots between checkpoints, and the most that a
// reader skips during one hold of the lock.
const checkpointSlots = 1024

// checkpoint records each actor's highest counters at an offset of the log. A watcher that has
// already been given all mutations up to those counters can resume from that offset. So the cost of
// resuming depends on what has changed since its position, and not on the length of the log.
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

// thinCheckpointsLocked drops each checkpoint that has few slots left between it and the previous
// one.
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

// candidatesLocked returns the suffix of the log that may have records which the reader lacks.
func (r *Reader) candidatesLocked() []slot {
	l := r.log
	// Tops only grow, so the predicate is monotonic and binary search applies.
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

// seekLocked moves a new reader to the first record that it lacks. If that is far away, it at least
// moves it past the oldest records, which may be dropped at any time.
func (r *Reader) seekLocked() {
	for i, s := range r.candidatesLocked() {
		if i == 2*checkpointSlots || !s.isOutdated() && r.lacks(s.record) {
			r.offset = s.offset
			break
		}
	}
	r.passed = r.offset
}
