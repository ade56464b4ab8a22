package replica

import "github.com/kvnode/kvnode/clock"

// maxShift is the number of clock intervals or log records that may be shifted to insert a single
// one. Beyond it, insertions are deferred and done in bulk.
const maxShift = 128

// deferredDots holds dots of the delta being merged that have not been added to the clock yet. A
// full transfer delivers dots in random order, and inserting each among thousands of gaps would
// take quadratic time. A dot is deferred only if it does not advance a base and its entry has many
// gaps.
type deferredDots struct {
	clock.Clock

	count int
}

// newDot issues this replica's next dot and logs it for the key.
func (r *Replica) newDot(key string) clock.Dot {
	d := r.nextDot()
	r.log.add(d, key)
	return d
}

// nextDot issues this replica's next dot without logging it.
func (r *Replica) nextDot() clock.Dot {
	d := clock.Dot{Actor: r.self, Counter: r.clock.Base(r.self) + 1}
	r.clock.Add(d)
	r.noteLearned(d)
	return d
}

// has reports whether a mutation is known, including deferred dots.
func (r *Replica) has(d clock.Dot) bool {
	return r.clock.Has(d) || r.deferred.count > 0 && r.deferred.Has(d)
}

// learn adds a peer's mutation of the key to the clock and the dot log. A dot that the clock
// already has is skipped: it is in the log, or has left it. The caller must call flushDeferred
// after the last one.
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

// flushDeferred adds the deferred dots to the clock and the dot log.
func (r *Replica) flushDeferred() {
	if r.deferred.count > 0 {
		r.clock.Join(r.deferred.Clock)
		r.deferred = deferredDots{}
	}
	r.log.flushDeferred()
}
