package engine

import (
	"slices"
	"time"
)

// To wake a process costs more than an idle tick does. So a node at which nothing happens rests: it
// ticks with its heartbeats alone.
const (
	// idleAfter is how long nothing but heartbeats must have come and gone.
	idleAfter = 3 * time.Second
	// maxIdleTicks is for how many ticks one stands at most.
	maxIdleTicks = 5
)

// noteActivity notes that something has happened.
func (en *env) noteActivity() { en.lastActivity = en.now }

func (en *env) isIdle() bool { return en.now.Sub(en.lastActivity) >= idleAfter }

// noteStepActivity stirs unless the step has taken and made nothing but ticks and heartbeats.
func (c *Core) noteStepActivity(events []Input) {
	if slices.ContainsFunc(events, isActivity) || slices.ContainsFunc(c.out, isActivity) {
		c.noteActivity()
	}
}

func isActivity[T any](inputOrEffect T) bool {
	switch e := any(inputOrEffect).(type) {
	case Tick, Flush:
		return false
	case Arrived:
		return !isHeartbeat(e.Payload)
	case Transmit:
		return !isHeartbeat(e.Payload)
	}
	return true
}

func isHeartbeat(frame []byte) bool {
	return len(frame) > 1 && (frameKind(frame[1]) == frameBeat || frameKind(frame[1]) == frameHello)
}

// idleFor is for how long ticks have no effect; not above zero while the node is at work.
func (c *Core) idleFor() time.Duration {
	if !c.isIdle() || c.needsTicks() {
		return 0
	}
	longest := min(maxIdleTicks*TickInterval, c.cfg.SuspectAfter/4) // or it would seem to have stood still
	return min(c.nextHello.Sub(c.now), c.lastTick.Add(longest).Sub(c.now))
}

// needsTicks says whether a deadline runs, or work is left that is done a little with each tick.
func (c *Core) needsTicks() bool {
	isQuiet := func(p *peer) bool { return c.now.Sub(p.heard) > c.cfg.SuspectAfter/2 }
	return !c.boot.ready || c.stopped || c.leaving != nil || !c.persister.since.IsZero() || !c.audit.pace.allowsIdle() ||
		len(c.ackTracker.waiters)+len(c.forwarder.requests)+len(c.forwarder.parked)+len(c.conflicts.pending)+len(c.localsToPrune) > 0 ||
		slices.ContainsFunc(c.members.sorted, isQuiet)
}
