package engine

// The median of the members' clocks does not protect a lone node, nor members whose clocks jump together. So whatever is
// removed for its age must also be old enough by the node's steady clock; see package steady.

import (
	"time"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/steady"
)

// SetClock sets Config.Now, and the clock that limits removals. Without it, the engine believes every jump.
func (c *Config) SetClock(steadyClock *steady.Clock) {
	c.Now = steadyClock.Now
	c.clock = steadyClock
}

// retentionTime limits the time by which to measure the age of something that is kept for a period.
func (sh *sharedState) retentionTime(now time.Time, period time.Duration) time.Time {
	if sh.cfg.clock == nil {
		return now
	}
	if earliest := sh.cfg.clock.Earliest(period); earliest.Before(now) {
		return earliest
	}
	return now
}

// cutoff returns the time before which something that is kept for a period may be removed.
func (sh *sharedState) cutoff(now time.Time, period time.Duration) time.Time {
	return sh.retentionTime(now, period).Add(-period)
}

// settled limits a time up to which expired keys are to be deleted: some member's clock must have lasted for
// steady.SettleTime, and have reached it. So a member that returns to a running cluster deletes without delay.
func (c *clusterClock) settled(at replica.Instant, now time.Time) replica.Instant {
	if c.own == nil {
		return at
	}
	limit := c.own.Earliest(steady.SettleTime).UnixMilli()
	for _, h := range c.heard {
		if uptime := h.at.Sub(h.since); uptime >= steady.SettleTime {
			limit = max(limit, h.timeAt(now))
		}
	}
	return replica.InstantOf(min(at.UnixMilli(), limit))
}

// isUnsettled reports whether settled holds a cluster time back by as much as a jump.
func (c *clusterClock) isUnsettled(at replica.Instant, now time.Time) bool {
	return at.UnixMilli()-c.settled(at, now).UnixMilli() >= steady.Tolerance.Milliseconds()
}

// withoutJumps limits a time to this node's clock without its jumps forward.
func (c *clusterClock) withoutJumps(at replica.Instant, now time.Time) replica.Instant {
	return replica.InstantOf(min(at.UnixMilli(), c.steady.timeAt(now)))
}
