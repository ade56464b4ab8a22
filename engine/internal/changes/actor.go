package changes

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// counters holds an actor's counter for each partition.
type counters [Partitions]uint64

func (c *counters) raise(partition uint8, to uint64) { c[partition] = max(c[partition], to) }

func (c *counters) join(other *counters) {
	for i, n := range other {
		c[i] = max(c[i], n)
	}
}

func (c *counters) covers(other *counters) bool {
	for i, n := range other {
		if c[i] < n {
			return false
		}
	}
	return true
}

// actorState is what a log knows about one actor. base, top and floor each hold a counter for every
// partition. The node has all of the actor's mutations up to base, and none above top. The log has
// the keys of those above floor.
type actorState struct {
	actor            clock.Actor
	base, top, floor counters
	gaps             gaps
	// finalizedIn is the number of the first era in which the actor is dead, or 0 while it is
	// alive.
	finalizedIn int
}

// isFinalIn reports whether the era already accounts for all of the actor's mutations.
func (l *actorState) isFinalIn(era int) bool { return l.finalizedIn != 0 && l.finalizedIn <= era }

func (l *Log) findLocked(a clock.Actor) *actorState {
	for _, state := range slices.Backward(l.actors) {
		if state.actor == a {
			return state
		}
	}
	return nil
}

func (l *Log) actorLocked(a clock.Actor) *actorState {
	found := l.findLocked(a)
	if found == nil {
		found = &actorState{actor: a}
		l.actors = append(l.actors, found)
	}
	return found
}

// Listener returns the listener through which a partition's replica feeds the log.
func (l *Log) Listener(partition int) replica.Listener { return listener{l, uint8(partition)} }

type listener struct {
	*Log

	partition uint8
}

// Changed implements replica.Listener.
func (l listener) Changed(key string, n replica.KeyChange) {
	defer l.budget.trim()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unparkForLocked(key)
	if l.bookmarked != nil {
		l.bookmarked.noteChange(key)
	}
	k, hasGaps := kindOf(n), false
	if len(n.Learnt) == 0 {
		l.appendLocked(key, k, nil)
	}
	for _, m := range n.Learnt {
		state := l.actorLocked(m.Dot.Actor)
		state.base.raise(l.partition, m.Base)
		state.top.raise(l.partition, m.Dot.Counter)
		// No reader can resume from below the floor, so only a current one needs a mutation there.
		// Most keys of a large full transfer are below it, since they come in random order.
		if max(m.Dot.Counter, m.Base) > state.floor[l.partition] || len(l.readers) > 0 {
			r := l.appendLocked(key, k, state)
			r.partition, r.counter, r.base = l.partition, max(r.counter, m.Dot.Counter), m.Base
		}
		// Only an actor with mutations above its base has gaps.
		hasGaps = hasGaps || len(state.gaps) > 0 || state.top[l.partition] > m.Base
	}
	if hasGaps {
		for _, m := range n.Learnt {
			l.actorLocked(m.Dot.Actor).gaps.note(l.partition, n.Known.Entry(m.Dot.Actor), l.next)
		}
	}
	l.boundLocked()
	l.wakeLocked()
}

func kindOf(n replica.KeyChange) kind {
	switch {
	case !n.IsShown:
		return invisible
	case len(n.Learnt) > 0:
		return visible
	case n.IsSkipped:
		return skipped
	}
	return unexplained
}

// Skipped implements replica.Listener.
func (l listener) Skipped(a clock.Actor, last uint64, known clock.Entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bookmarked = nil // the partition may have got another replica, whose keys are not reported
	state := l.actorLocked(a)
	state.base.raise(l.partition, known.Base)
	state.top.raise(l.partition, known.Max())
	state.floor.raise(l.partition, last)
	state.gaps.note(l.partition, known, l.next)
	l.wakeLocked()
}

// Missed implements replica.Listener. It discards all eras, so that no earlier position can be
// resumed here.
func (l listener) Missed() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.eras = nil
	l.currentEra.Store(0)
}
