package engine

import (
	"slices"
	"time"
)

// To wake a process costs more than an idle tick does. So a node at which nothing happens rests: it
// ticks with its heartbeats alone.
const (
	// restAfter is how long nothing but heartbeats must have come and gone.
	restAfter = 3 * time.Second
	// restTicks is for how many ticks one stands at most.
	restTicks = 5
)

// stir notes that something has happened.
func (g *ground) stir() { g.stirred = g.now }

func (g *ground) isCalm() bool { return g.now.Sub(g.stirred) >= restAfter }

// noteStir stirs unless the step has taken and made nothing but ticks and heartbeats.
func (c *Core) noteStir(events []Input) {
	if slices.ContainsFunc(events, stirs) || slices.ContainsFunc(c.out, stirs) {
		c.stir()
	}
}

func stirs[T any](inputOrEffect T) bool {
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

// rest is for how long ticks have no effect; not above zero while the node is at work.
func (c *Core) rest() time.Duration {
	if !c.isCalm() || c.awaitsTicks() {
		return 0
	}
	longest := min(restTicks*TickInterval, c.cfg.SuspectAfter/4) // or it would seem to have stood still
	return min(c.nextHello.Sub(c.now), c.lastTick.Add(longest).Sub(c.now))
}

// awaitsTicks says whether a deadline runs, or work is left that is done a little with each tick.
func (c *Core) awaitsTicks() bool {
	isQuiet := func(p *peer) bool { return c.now.Sub(p.heard) > c.cfg.SuspectAfter/2 }
	return !c.boot.ready || c.stopped || c.leaving != nil || !c.keeper.since.IsZero() || !c.audit.pace.allowsRest() ||
		len(c.waiting.waiters)+len(c.errands.trips)+len(c.errands.parked)+len(c.cases.pending)+len(c.untidied) > 0 ||
		slices.ContainsFunc(c.members.sorted, isQuiet)
}
