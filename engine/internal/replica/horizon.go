package replica

// The horizon.
//
// Values that merge by their own metadata need to know when no version from before some time can
// arrive any more. The horizon is such a time: every write made before it has reached all known
// members, and whatever they wrote before they had all of those has arrived here.
//
// It advances in rounds. A round notes the time and the replica's clock, and ends when that clock is
// causally stable by reports that have arrived since. The replica then has everything that was written
// before the round began. The next round shows that all members have it too, so the horizon becomes the
// beginning of the first. If nothing has arrived meanwhile, one round shows both.
//
// No round ends while a known member is unreachable. The horizon is not stored, and starts at zero.

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

type horizon struct {
	time clock.Timestamp
	// ended is the last round that has ended, and running the one in progress. Either may be nil.
	ended, running *horizonRound
}

type horizonRound struct {
	began clock.Timestamp
	clock clock.Clock
	// reports has each member's first reported clock that covers clock.
	reports map[clock.Actor]clock.Clock
}

// AdvanceHorizon ends the current round if it can, and begins another if the clock has changed. It
// reports whether a round is waiting for the members' clocks; see Witness. known need not include this
// replica.
func (r *Replica) AdvanceHorizon(now clock.Timestamp, known []clock.Actor) (isWaiting bool) {
	h := &r.horizon
	if round := h.running; round != nil && r.hasCaughtUpWith(round.reports, known) {
		if h.ended != nil {
			h.time = h.ended.began
		}
		if round.clock.Equal(r.clock) {
			h.time = round.began
		}
		h.ended, h.running, round.reports = round, nil, nil
	}
	needsNewRound := h.running == nil && (h.ended == nil || !h.ended.clock.Equal(r.clock))
	if needsNewRound {
		h.running = &horizonRound{began: now, clock: r.clock.Clone(), reports: map[clock.Actor]clock.Clock{}}
	}
	return h.running != nil
}

// Horizon returns the horizon, which only AdvanceHorizon raises.
func (r *Replica) Horizon() clock.Timestamp { return r.horizon.time }

// AreStable reports whether the rounds of AdvanceHorizon have shown the versions to be causally stable.
func (r *Replica) AreStable(versions []Version) bool {
	ended := r.horizon.ended
	return ended != nil && !slices.ContainsFunc(versions, func(v Version) bool { return !ended.clock.Has(v.Dot) })
}

func (r *Replica) hasCaughtUpWith(reports map[clock.Actor]clock.Clock, members []clock.Actor) bool {
	return !slices.ContainsFunc(members, func(m clock.Actor) bool {
		reported, hasReported := reports[m]
		return m != r.self && (!hasReported || !r.clock.Covers(reported))
	})
}

func (h *horizon) observe(member clock.Actor, c clock.Clock) {
	if round := h.running; round != nil {
		if _, hasReported := round.reports[member]; !hasReported && c.Covers(round.clock) {
			round.reports[member] = c.Clone()
		}
	}
}

func (h *horizon) forget(member clock.Actor) {
	if h.running != nil {
		delete(h.running.reports, member)
	}
}
