package replica

import "github.com/kvnode/kvnode/clock"

// farBack is how many intervals of the clock, or records of the log, may be moved to make room for one.
const farBack = 128

// strays is mutations of the delta being taken that are not in the clock yet. A full transfer brings
// them in no order, and to put each between thousands of gaps takes time in the square of their number.
// They wait only while the clock's bases are the same without them, and its gaps many with them.
type strays struct {
	clock.Clock

	count int
}

// mint returns the next dot of this replica, for a mutation of the key.
func (r *Replica) mint(key string) clock.Dot {
	d := r.nextDot()
	r.dots.add(d, key)
	return d
}

// nextDot is mint without the log.
func (r *Replica) nextDot() clock.Dot {
	d := clock.Dot{Actor: r.self, Counter: r.clock.Base(r.self) + 1}
	r.clock.Add(d)
	r.learnt(d)
	return d
}

// has reports whether a mutation is known, also while a delta is being taken.
func (r *Replica) has(d clock.Dot) bool {
	return r.clock.Has(d) || r.strays.count > 0 && r.strays.Has(d)
}

// learn puts the mutation d of the key into the clock and the log, unless the clock has it already: then it is in the log, or was and is
// known to be everywhere. settle must follow the last one.
func (r *Replica) learn(d clock.Dot, key string) {
	if r.has(d) {
		return
	}
	e := r.clock.Entry(d.Actor)
	if d.Counter > e.Base+1 && len(e.Ext) > farBack+r.strays.count {
		r.strays.Add(d)
		r.strays.count++
	} else {
		if r.strays.count > 0 && !r.strays.Entry(d.Actor).IsEmpty() {
			r.settle()
		}
		r.clock.Add(d)
	}
	r.dots.add(d, key)
	r.learnt(d)
}

func (r *Replica) learnt(d clock.Dot) {
	r.clockChanged()
	r.telling.learn(d, r.clock)
}

// settle puts what was learnt out of order in its place.
func (r *Replica) settle() {
	if r.strays.count > 0 {
		r.clock.Join(r.strays.Clock)
		r.strays = strays{}
	}
	r.dots.settle()
}
