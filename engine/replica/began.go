package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// lastRemoval returns the mutation that a delete waits for which finds nothing: the last one of the key that some member may lack, the zero Dot for none. known is
// false when that cannot be told. A replica that was restored has no log: who deleted the key may be gone, and nobody else have heard of it. Until all known
// members have what was there at the start, such a delete has to be a mutation of its own.
func (r *Replica) lastRemoval(key string) (d clock.Dot, known bool) {
	d = r.log.newest(key)
	return d, d.Actor == r.self || r.isRestoredStateReplicated()
}

// Newest returns the last mutation of a key that some member may lack, as far as the log knows; the zero Dot for none.
func (r *Replica) Newest(key string) clock.Dot { return r.log.newest(key) }

// Logs reports whether the log still knows the key of a mutation.
func (r *Replica) Logs(d clock.Dot) bool {
	return len(r.log.within(d.Actor, clock.Interval{Lo: d.Counter, Hi: d.Counter})) > 0
}

// isRestoredStateReplicated reports whether the members that were known at the last collection have all that this replica had when it was restored. Once that is so it stays
// so: whoever joins later takes that with everything else.
func (r *Replica) isRestoredStateReplicated() bool {
	switch {
	case r.restoredClock == nil:
		return true
	case r.members == nil || slices.ContainsFunc(r.members, r.lacksRestoredState):
		return false
	}
	r.restoredClock = nil
	return true
}

// lacksRestoredState reports whether a member is not known to have all that this replica had when it was restored, and that still counts.
func (r *Replica) lacksRestoredState(member clock.Actor) bool {
	mark := r.watermarks[member]
	if member == r.self || mark == nil {
		return member != r.self
	}
	for a, e := range r.restoredClock.All() {
		if !mark.Entry(a).Covers(e.Intersect(r.clock.Entry(a))) {
			return true
		}
	}
	return false
}
