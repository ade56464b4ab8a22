package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// lastRemoval returns the dot that a delete of an absent key must wait for: the key's last mutation
// that some member may lack, or the zero Dot if there is none.
//
// known is false if that cannot be determined. A restored replica has an empty dot log, so it may
// be the only one that knows of an earlier delete without being able to name it. Until every member
// has the restored state, such a delete must be a new mutation.
func (r *Replica) lastRemoval(key string) (d clock.Dot, known bool) {
	d = r.log.newest(key)
	return d, d.Actor == r.self || r.isRestoredStateReplicated()
}

// Newest returns the key's last mutation in the dot log, which some member may still lack, or the
// zero Dot if there is none.
func (r *Replica) Newest(key string) clock.Dot { return r.log.newest(key) }

// Logs reports whether the dot log still has the mutation d.
func (r *Replica) Logs(d clock.Dot) bool {
	return len(r.log.within(d.Actor, clock.Interval{Lo: d.Counter, Hi: d.Counter})) > 0
}

// isRestoredStateReplicated reports whether all members, as of the last collection, have everything
// that this replica had when it was restored. Once true it stays true, because a member that joins
// later receives that state with everything else.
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

// lacksRestoredState reports whether the member may lack some of the restored mutations that are
// still in the clock.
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
