package replica

import "github.com/kvnode/kvnode/clock"

// maxShift is how many intervals of the clock, or records of the log, may be moved to make room for one.
const maxShift = 128

// deferredDots is mutations of the delta being taken that are not in the clock yet. A full transfer brings
// them in no order, and to put each between thousands of gaps takes time in the square of their number.
// They wait only while the clock's bases are the same without them, and its gaps many with them.
type deferredDots struct {
	clock.Clock

	count int
}

// newDot returns the next dot of this replica, for a mutation of the key.
func (r *Replica) newDot(key string) clock.Dot {
	d := r.nextDot()
	r.log.add(d, key)
	return d
}

// nextDot is mint without the log.
func (r *Replica) nextDot() clock.Dot {
	d := clock.Dot{Actor: r.self, Counter: r.clock.Base(r.self) + 1}
	r.clock.Add(d)
	r.noteLearned(d)
	return d
}

// has reports whether a mutation is known, also while a delta is being taken.
func (r *Replica) has(d clock.Dot) bool {
	return r.clock.Has(d) || r.deferred.count > 0 && r.deferred.Has(d)
}

// learn puts the mutation d of the key into the clock and the log, unless the clock has it already: then it is in the log, or was and is
// known to be everywhere. settle must follow the last one.
func (r *Replica) learn(d clock.Dot, key string) {
	if r.has(d) {
		return
	}
	e := r.clock.Entry(d.Actor)
	if d.Counter > e.Base+1 && len(e.Ext) > maxShift+r.deferred.count {
		r.deferred.Add(d)
		r.deferred.count++
	} else {
		if r.deferred.count > 0 && !r.deferred.Entry(d.Actor).IsEmpty() {
			r.flushDeferred()
		}
		r.clock.Add(d)
	}
	r.log.add(d, key)
	r.noteLearned(d)
}

func (r *Replica) noteLearned(d clock.Dot) {
	r.clockChanged()
	r.notifier.learn(d, r.clock)
}

// flushDeferred puts what was learnt out of order in its place.
func (r *Replica) flushDeferred() {
	if r.deferred.count > 0 {
		r.clock.Join(r.deferred.Clock)
		r.deferred = deferredDots{}
	}
	r.log.flushDeferred()
}
