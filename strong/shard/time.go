package shard

import (
	"math"
	"slices"
	"time"
)

// Time is a moment, in nanoseconds since 1970.
type Time int64

const never Time = math.MaxInt64

func (t Time) add(d time.Duration) Time { return t + Time(d) }

// Now is what a node's two clocks show.
type Now struct {
	// Wall may be wrong, and may jump.
	Wall Time
	// Mono is how long the node has been running.
	Mono time.Duration
}

// pace is the time of the last entry, and when this node made or applied that.
type pace struct {
	time Time
	at   time.Duration
}

// next returns the time of an entry that is made now: the median of the clocks, but never less than
// the last entry's, and no further from that than the monotonic clock has gone.
func (p *pace) next(clocks []Time, now time.Duration) Time {
	if len(clocks) == 0 {
		return p.time
	}
	slices.Sort(clocks)
	return max(p.time, min(clocks[(len(clocks)-1)/2], p.time.add(now-p.at)))
}
