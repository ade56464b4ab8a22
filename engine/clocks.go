package engine

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

const (
	// clockSlack is how far a node's wall clock may move before it tells the others.
	clockSlack = 20 * time.Millisecond
	// clockDrift is the part of the time by which the clocks of two machines run apart at most.
	clockDrift = 1000
)

// clocks make the cluster's time, by which keys end: the lower median of the wall clocks of the
// known members. Those of members that are away run on as they were heard last, so that a wrong
// clock decides nothing when its node is cut off, or when a right one is.
type clocks struct {
	// heard are the others' clocks, by name; the step owns them.
	heard map[string]heardClock
	last  atomic.Pointer[reading]
}

// heardClock is a wall clock that showed began, in milliseconds, at since.
type heardClock struct {
	began     int64
	since, at time.Time
}

// reading is the cluster's time, in milliseconds, at a time of this node. What has passed since then
// is measured by the monotonic clock, which nobody sets.
type reading struct {
	time int64
	at   time.Time
}

// hear notes what a hello says. Of several hellos the one counts that was fastest.
func (c *clocks) hear(p *peer, now time.Time) {
	if p.hello.release() < releaseFour {
		return // it tells the minute
	}
	next := heardClock{began: p.hello.began(), since: p.since, at: now}
	if last, known := c.heard[p.hello.Name]; known && last.began == next.began {
		if latest := last.since.Add(now.Sub(last.at) / clockDrift); latest.Before(next.since) {
			next.since = latest
		}
	}
	c.heard[p.hello.Name] = next
}

// read finds out the cluster's time anew, and forgets the clocks of those who are no members.
func (c *clocks) read(v *clusterView, now, wall time.Time) {
	if len(c.heard) > len(v.peers) {
		maps.DeleteFunc(c.heard, func(name string, _ heardClock) bool { return !v.hasName(name) })
	}
	all, _ := c.median(v, now, wall, func(catalogue.Member) bool { return true })
	c.last.Store(&reading{time: all, at: wall})
}

// agreed is a time that has come by the clocks of the connected members too. There is none unless
// these are most of the known ones.
func (c *clocks) agreed(v *clusterView, now, wall time.Time) (at replica.Moment, ok bool) {
	connected, n := c.median(v, now, wall, v.isConnected)
	return replica.MomentOf(min(connected, c.last.Load().time)), n >= quorum(len(v.known))
}

// median is the lower median of this node's clock and those of some known members, and their number.
func (c *clocks) median(v *clusterView, now, wall time.Time, counts func(catalogue.Member) bool) (unixMilli int64, n int) {
	times := append(make([]int64, 0, 8), wall.UnixMilli())
	for _, m := range v.known {
		if h, heard := c.heard[m.Name]; heard && counts(m) {
			times = append(times, h.began+now.Sub(h.since).Milliseconds())
		}
	}
	slices.Sort(times)
	return times[(len(times)-1)/2], len(times)
}

// time is the cluster's time now. Safe for concurrent use.
func (g *ground) time() replica.Moment {
	last := g.space.clocks.last.Load()
	return replica.MomentOf(last.time + g.cfg.Now().Sub(last.at).Milliseconds())
}
