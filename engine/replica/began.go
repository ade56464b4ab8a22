package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// lastRemoval returns the mutation that a delete waits for which finds nothing: the last one of the key that some member may lack, the zero Dot for none. known is
// false when that cannot be told. A replica that was restored has no log: who deleted the key may be gone, and nobody else have heard of it. Until all known
// members have what was there at the start, such a delete has to be a mutation of its own.
func (r *Replica) lastRemoval(key string) (d clock.Dot, known bool) {
	d = r.dots.newest(key)
	return d, d.Actor == r.self || r.isBegunEverywhere()
}

// Newest returns the last mutation of a key that some member may lack, as far as the log knows; the zero Dot for none.
func (r *Replica) Newest(key string) clock.Dot { return r.dots.newest(key) }

// Logs reports whether the log still knows the key of a mutation.
func (r *Replica) Logs(d clock.Dot) bool {
	return len(r.dots.within(d.Actor, clock.Interval{Lo: d.Counter, Hi: d.Counter})) > 0
}

// isBegunEverywhere reports whether the members that were known at the last collection have all that this replica had when it was restored. Once that is so it stays
// so: whoever joins later takes that with everything else.
func (r *Replica) isBegunEverywhere() bool {
	switch {
	case r.began == nil:
		return true
	case r.known == nil || slices.ContainsFunc(r.known, r.lacksBeginning):
		return false
	}
	r.began = nil
	return true
}

// lacksBeginning reports whether a member is not known to have all that this replica had when it was restored, and that still counts.
func (r *Replica) lacksBeginning(member clock.Actor) bool {
	mark := r.marks[member]
	if member == r.self || mark == nil {
		return member != r.self
	}
	for a, e := range r.began.All() {
		if !mark.Entry(a).Covers(e.Intersect(r.clock.Entry(a))) {
			return true
		}
	}
	return false
}
