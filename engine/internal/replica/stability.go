package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Metadata can be discarded only when no member needs it any more. The replica tracks two levels of
// certainty about a mutation:
//
//   - It is fully replicated when every known member's watermark contains it. It can then leave the
//     dot log, and ancestors older than it are obsolete.
//   - It is causally stable when, in addition, everything that those members had written before
//     they received it has arrived here, so that no concurrent version is still in flight. Only
//     then can a tombstone be reaped or an ancestry be forgotten.

// Witness raises the member's watermark, the set of mutations that it is known to have, by c. c
// must be the member's complete clock at some point in time, because it is also used to decide
// causal stability. Watermarks belong to actors, so one says nothing about the next incarnation of
// the same node.
func (r *Replica) Witness(member clock.Actor, c clock.Clock) {
	if member != r.self {
		if r.threeWay.edits.IsUnsynced() && r.clock.Covers(c) {
			r.threeWay.edits.SetUnsynced(false)
		}
		r.watermark(member).Join(c)
		r.observe(member, c)
		r.horizon.observe(member, c)
	}
}

// WitnessEqual records that the member has the same clock as this replica.
func (r *Replica) WitnessEqual(member clock.Actor) { r.Witness(member, r.clock) }

// WitnessDots adds individual mutations to the member's watermark.
func (r *Replica) WitnessDots(member clock.Actor, dots []clock.Dot) {
	if member == r.self {
		return
	}
	watermark := r.watermark(member)
	for len(dots) > 0 {
		first, n := dots[0], 1
		for n < len(dots) && dots[n] == (clock.Dot{Actor: first.Actor, Counter: first.Counter + uint64(n)}) {
			n++
		}
		watermark.AddRange(first.Actor, first.Counter, dots[n-1].Counter)
		dots = dots[n:]
	}
}

// Knows reports whether the member is known to have the mutation d. Every member has the zero Dot.
// For this replica, the clock decides.
func (r *Replica) Knows(member clock.Actor, d clock.Dot) bool {
	switch watermark := r.watermarks[member]; {
	case d.IsZero():
		return true
	case member == r.self:
		return r.clock.Has(d)
	default:
		return watermark != nil && watermark.Has(d)
	}
}

// KnowsKey reports whether the member is known to have the key's versions and its latest logged
// mutations. It returns false for a key that has neither.
func (r *Replica) KnowsKey(member clock.Actor, key string) bool {
	dots := r.log.latest(key)
	for _, v := range r.Get(key) {
		dots = append(dots, v.Dot)
	}
	return len(dots) > 0 && !slices.ContainsFunc(dots, func(d clock.Dot) bool { return !r.Knows(member, d) })
}

// Covers reports whether the member is known to have every mutation of c.
func (r *Replica) Covers(member clock.Actor, c clock.Clock) bool {
	if member == r.self {
		return r.clock.Covers(c)
	}
	watermark := r.watermarks[member]
	if watermark == nil {
		watermark = &clock.Clock{}
	}
	return watermark.Covers(c)
}

// Named returns the actors in the member's watermark.
func (r *Replica) Named(member clock.Actor) []clock.Actor {
	if watermark := r.watermarks[member]; watermark != nil {
		return watermark.Actors()
	}
	return nil
}

// ForgetMember discards the member's watermark.
func (r *Replica) ForgetMember(member clock.Actor) {
	delete(r.watermarks, member)
	delete(r.stable, member)
	r.horizon.forget(member)
}

// ForgetMembers discards all watermarks.
func (r *Replica) ForgetMembers() {
	clear(r.watermarks)
	clear(r.stable)
	r.horizon = horizon{}
}

// Collect drops the mutations that all known members have from the dot log, and returns their
// number. known need not include this replica. Nothing is dropped while any member has no
// watermark. The cost is proportional to the number of actors and of dropped records.
func (r *Replica) Collect(known []clock.Actor) int {
	r.setMembers(known)
	watermarks := make([]*clock.Clock, 0, smallCap)
	for _, member := range known {
		if member == r.self {
			continue
		}
		watermark := r.watermarks[member]
		if watermark == nil {
			return 0
		}
		watermarks = append(watermarks, watermark)
	}
	dropped := 0
	for _, run := range slices.Backward(r.log.runs) { // backwards, because dropping a run's last record deletes the run
		a := run.actor
		stable := r.fullyReplicated(a, watermarks)
		dropped += r.log.drop(a, clock.Interval{Lo: 1, Hi: stable.Base})
		for _, iv := range stable.Ext {
			dropped += r.log.drop(a, iv)
		}
	}
	return dropped
}

// fullyReplicated returns the mutations of a that are in the clock and in all the watermarks.
func (r *Replica) fullyReplicated(a clock.Actor, watermarks []*clock.Clock) clock.Entry {
	e := r.clock.Entry(a)
	for _, watermark := range watermarks {
		e = e.Intersect(watermark.Entry(a))
	}
	return e
}

func (r *Replica) watermark(member clock.Actor) *clock.Clock {
	if r.watermarks[member] == nil {
		r.watermarks[member] = &clock.Clock{}
	}
	return r.watermarks[member]
}

// setMembers records the known members.
func (r *Replica) setMembers(known []clock.Actor) {
	if r.members == nil || !slices.Equal(r.members, known) {
		r.members = append([]clock.Actor{}, known...)
		r.sweep.invalidate()
	}
}

// isFullyReplicated reports whether all members, as of the last collection, are known to have d.
// Absence from the dot log does not prove that, because the log is bounded.
func (r *Replica) isFullyReplicated(d clock.Dot) bool {
	return r.members != nil && !slices.ContainsFunc(r.members, func(member clock.Actor) bool { return !r.Knows(member, d) })
}

// stableClock is what a member is known to have seen, for deciding causal stability. It includes a
// clock that the member has reported only once this replica has every mutation in that clock.
type stableClock struct {
	clock   clock.Clock
	pending *clock.Clock // a reported clock that this replica has not caught up with, or nil
	// isOfView is set if clock includes a report from the current view; see Replica.CollectEdits.
	isOfView bool
}

// awaitsStability reports whether there are tombstones, ancestries or records.
func (r *Replica) awaitsStability() bool {
	return len(r.tombstones) > 0 || r.numAncestries > 0 || r.threeWay.edits.Len() > 0
}

// observe records a member's complete clock, but only while something is waiting for stability.
func (r *Replica) observe(member clock.Actor, c clock.Clock) {
	if !r.awaitsStability() {
		return
	}
	s := r.stable[member]
	if s == nil {
		s = &stableClock{}
		r.stable[member] = s
	}
	switch {
	case r.clock.Covers(c):
		s.isOfView = true
		if !s.clock.Covers(c) {
			s.clock.Join(c)
			r.sweep.invalidate()
		}
		r.threeWay.hasProgress = true
	case s.pending == nil:
		// The member may have made a concurrent write that is still on its way. Its first such report is kept, because
		// a replica under load might never catch up with the latest.
		due := c.Clone()
		s.pending = &due
	}
}

// isStable reports whether d is causally stable: every member has reported a clock that contains d
// and that this replica's clock covers.
func (r *Replica) isStable(d clock.Dot, members []clock.Actor) bool {
	return !slices.ContainsFunc(members, func(m clock.Actor) bool {
		s := r.stable[m]
		return m != r.self && (s == nil || !s.clock.Has(d))
	})
}

// promoteReports applies the pending clocks that this replica has caught up with.
func (r *Replica) promoteReports() {
	for _, s := range r.stable {
		if s.pending != nil && r.clock.Covers(*s.pending) {
			s.clock.Join(*s.pending)
			s.pending, s.isOfView, r.threeWay.hasProgress = nil, true, true
			r.sweep.invalidate()
		}
	}
}

// dropReports discards the pending clocks. They may include lost mutations, which this replica
// would never catch up with.
func (r *Replica) dropReports() {
	r.horizon.running = nil
	for _, s := range r.stable {
		s.pending = nil
	}
}

// dropStableClocks frees the members' stable clocks once nothing is waiting for stability.
func (r *Replica) dropStableClocks() {
	if !r.awaitsStability() {
		r.stable = map[clock.Actor]*stableClock{}
	}
}
