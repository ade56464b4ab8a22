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
	// minReliableClocks is of how many clocks the median is right though one is wrong.
	minReliableClocks = 3
	// flagReliableTime is a flag in the digest that tells the release: its sender has heard that many. The bits
	// from aheadShift on say how far the cluster's time is ahead of the sender's clock, in aheadUnit.
	flagReliableTime = 2
	aheadShift       = 8
	aheadUnit        = 250 // milliseconds; a finer one would make each hello news
)

// clusterClock make the cluster's time, by which keys end: the lower median of the wall clocks of the
// known members. Those of members that are away run on as they were heard last, so that a wrong
// clock decides nothing when its node is cut off, or when a right one is. Who has heard too few clocks
// for that since its start takes the time of a member that has heard enough.
type clusterClock struct {
	// heard are the others' clocks, by name; the step owns them.
	heard map[string]peerClock
	last  atomic.Pointer[clockReading]
}

// peerClock is a wall clock that showed began, in milliseconds, at since.
type peerClock struct {
	began     int64
	since, at time.Time
	// ahead is what its node adds to it, if that flagReliableTime.
	ahead      int64
	isReliable bool
}

// clockReading is the cluster's time, in milliseconds, at a time of this node. What has passed since then
// is measured by the monotonic clock, which nobody sets.
type clockReading struct {
	time       int64
	at         time.Time
	isReliable bool
}

// addToHello adds to the digests of a hello what this node knows of the cluster's time.
func (c *clusterClock) addToHello(digests []tableDigest) {
	if last := c.last.Load(); last.isReliable {
		digests[len(digests)-1].Clocks |= flagReliableTime | uint64((last.time-last.at.UnixMilli())/aheadUnit)<<aheadShift
	}
}

func (h peerClock) timeAt(now time.Time) int64 { return h.began + now.Sub(h.since).Milliseconds() }

// observe notes what a hello says. Of several hellos the one counts that was fastest.
func (c *clusterClock) observe(p *peer, now time.Time) {
	if p.hello.release() < releaseFour {
		return // it tells the minute
	}
	flags := p.hello.Tables[len(p.hello.Tables)-1].Clocks
	next := peerClock{began: p.hello.began(), since: p.since, at: now, ahead: int64(flags) >> aheadShift * aheadUnit, isReliable: flags&flagReliableTime != 0}
	if last, known := c.heard[p.hello.Name]; known && last.began == next.began {
		if latest := last.since.Add(now.Sub(last.at) / clockDrift); latest.Before(next.since) {
			next.since = latest
		}
	}
	c.heard[p.hello.Name] = next
}

// update finds out the cluster's time anew, and forgets the clocks of those who are no members.
func (c *clusterClock) update(v *clusterView, now, wall time.Time) {
	if len(c.heard) > len(v.peers) {
		maps.DeleteFunc(c.heard, func(name string, _ peerClock) bool { return !v.hasName(name) })
	}
	all, n := c.median(v, now, wall, func(catalogue.Member) bool { return true })
	if n < minReliableClocks {
		for _, m := range v.known {
			if h := c.heard[m.Name]; h.isReliable {
				all = h.timeAt(now) + h.ahead
			}
		}
	}
	c.last.Store(&clockReading{time: all, at: wall, isReliable: n >= minReliableClocks})
}

// agreed is a time that has come by the clocks of the connected members too. There is none unless
// these are most of the known ones.
func (c *clusterClock) agreed(v *clusterView, now, wall time.Time) (at replica.Instant, ok bool) {
	connected, n := c.median(v, now, wall, v.isConnected)
	return replica.InstantOf(min(connected, c.last.Load().time)), n >= quorum(len(v.known))
}

// median is the lower median of this node's clock and those of some known members, and their number.
func (c *clusterClock) median(v *clusterView, now, wall time.Time, counts func(catalogue.Member) bool) (unixMilli int64, n int) {
	times := append(make([]int64, 0, 8), wall.UnixMilli())
	for _, m := range v.known {
		if h, heard := c.heard[m.Name]; heard && counts(m) {
			times = append(times, h.timeAt(now))
		}
	}
	slices.Sort(times)
	return times[(len(times)-1)/2], len(times)
}
