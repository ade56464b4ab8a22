package engine

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/steady"
)

const (
	// clockSlack is how far a node's wall clock may jump or drift before its hellos report the
	// change.
	clockSlack = 20 * time.Millisecond
	// clockDrift bounds the drift between two machines' clocks, as one part in this many.
	clockDrift = 1000
	// minReliableClocks is the number of clocks whose median tolerates one wrong clock.
	minReliableClocks = 3
)

// clusterClock computes the cluster time, by which keys expire. It is the lower median of the known
// members' wall clocks. The clock of a disconnected member is extrapolated from its last hello, so
// a wrong clock gains no influence when either it or a correct one is cut off. A node that has
// heard too few clocks since its start adopts the time of a member that has heard enough. A node
// that has heard enough, and is then left with too few because members are forgotten, counts the
// extrapolated cluster time in place of each missing clock.
type clusterClock struct {
	// heard holds the other members' clocks, by name.
	heard map[string]peerClock
	// last is where the cluster time is published.
	last *atomic.Pointer[clockReading]
	// steady is this node's own clock without its jumps forward.
	steady peerClock
	// lastMedian is the latest median of enough clocks, if there has been one.
	lastMedian peerClock
	// own is Config.clock.
	own *steady.Clock
}

// peerClock is a member's wall clock. It showed began, in Unix milliseconds, at the local time
// since. at is when the member's last hello arrived.
type peerClock struct {
	began     int64
	since, at time.Time
	// ahead is the offset that its node adds to get the cluster time, if isReliable.
	ahead      int64
	isReliable bool
}

// clockReading is the cluster time, in milliseconds, at one local time. The time elapsed since then
// is measured by the monotonic clock, which cannot be set.
type clockReading struct {
	time       int64
	at         time.Time
	isReliable bool
	// hasOtherClocks is set if the time depends on the clock of another member.
	hasOtherClocks bool
	// isUnsettled is set for a while after a jump forward, or after downtime.
	isUnsettled bool
}

// ahead returns how many milliseconds the cluster time is ahead of this node's wall clock.
func (c *clusterClock) ahead() (millis int64, isReliable bool) {
	last := c.last.Load()
	return last.time - last.at.UnixMilli(), last.isReliable
}

func (h peerClock) timeAt(now time.Time) int64 { return h.began + now.Sub(h.since).Milliseconds() }

// observe records the clock in a peer's hello. Of several hellos, the one with the lowest latency
// is the best estimate, and is kept.
func (c *clusterClock) observe(p *peer, now time.Time) {
	next := peerClock{began: p.hello.Began, since: p.since, at: now, ahead: p.hello.ClusterTimeAhead, isReliable: p.hello.HasReliableTime}
	if last, known := c.heard[p.hello.Name]; known && last.began == next.began {
		if latest := last.since.Add(now.Sub(last.at) / clockDrift); latest.Before(next.since) {
			next.since = latest
		}
	}
	c.heard[p.hello.Name] = next
}

// update recomputes the cluster time, and forgets the clocks of former members.
func (c *clusterClock) update(v *clusterView, now, wall time.Time) {
	if len(c.heard) > len(v.peers) {
		maps.DeleteFunc(c.heard, func(name string, _ peerClock) bool { return !v.hasName(name) })
	}
	if c.steady.since.IsZero() || wall.UnixMilli() < c.steady.timeAt(now) {
		c.steady = peerClock{began: wall.UnixMilli(), since: now}
	}
	everyone := func(catalogue.Member) bool { return true }
	all, n := c.median(v, now, wall, everyone)
	switch {
	case n >= minReliableClocks:
		c.lastMedian = peerClock{began: all, since: now}
	case !c.lastMedian.since.IsZero():
		all, n = c.median(v, now, wall, everyone, slices.Repeat([]int64{c.lastMedian.timeAt(now)}, minReliableClocks-n)...)
	default:
		for _, m := range v.known {
			if h := c.heard[m.Name]; h.isReliable {
				all = h.timeAt(now) + h.ahead
			}
		}
	}
	c.last.Store(&clockReading{
		time: all, at: wall, isReliable: n >= minReliableClocks, hasOtherClocks: n > 1,
		isUnsettled: c.isUnsettled(replica.InstantOf(all), now),
	})
}

// agreed returns the cluster time or, if that is earlier, the median of the connected members'
// clocks. ok is false unless those members are a majority of the known ones.
func (c *clusterClock) agreed(v *clusterView, now, wall time.Time) (at replica.Instant, ok bool) {
	connected, n := c.median(v, now, wall, v.isConnected)
	return replica.InstantOf(min(connected, c.last.Load().time)), n >= quorum(len(v.known))
}

// safeTime returns a time up to which keys may be deleted, because one wrong clock cannot have made it
// too late. Without a majority, that is the cluster time if it depends on another member's clock, which
// has been extrapolated with the monotonic clock since that member was last heard.
//
// If this node has heard no other clock, isConfirmed is false. The time then applies only to the expiry
// times that the node has derived from its own clock.
func (c *clusterClock) safeTime(v *clusterView, now, wall time.Time) (at replica.Instant, isConfirmed bool) {
	if at, ok := c.agreed(v, now, wall); ok {
		return at, true
	}
	last := c.last.Load()
	if last.hasOtherClocks {
		return replica.InstantOf(last.time), true
	}
	return c.withoutJumps(replica.InstantOf(last.time), now), false
}

// median returns the lower median of this node's clock, those of the members that counts selects
// and the extra times, and the number of all these.
func (c *clusterClock) median(v *clusterView, now, wall time.Time, counts func(catalogue.Member) bool, extra ...int64) (unixMilli int64, n int) {
	times := append(append(make([]int64, 0, 8), wall.UnixMilli()), extra...)
	for _, m := range v.known {
		if h, heard := c.heard[m.Name]; heard && counts(m) {
			times = append(times, h.timeAt(now))
		}
	}
	slices.Sort(times)
	return times[(len(times)-1)/2], len(times)
}

// The median of the members' clocks does not protect a lone node, nor members whose clocks jump together. So whatever is
// removed for its age must also be old enough by the node's steady clock; see package steady.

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
