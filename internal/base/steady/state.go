package steady

import (
	"math"
	"slices"
	"time"
)

const (
	// Tolerance is the smallest change of the clock that counts as a jump.
	Tolerance = time.Minute
	// SettleTime is how long a jump must last before a running node follows it.
	SettleTime = 10 * time.Minute
	// maxFormerClocks bounds a State to about 3 KB.
	maxFormerClocks = 64
)

// State is what a node knows of its clock. The zero State knows nothing. All numbers are milliseconds, since a wrong clock
// can be further off than a time.Duration holds.
type State struct {
	// Time is the node's Unix time.
	Time int64 `json:"time"`
	// LastJump is the latest jump that the node has followed, or 0 if that was a correction.
	LastJump int64 `json:"last_jump,omitempty"`
	// Former has the clocks that the node has followed before, and that are behind Time. Copies of a State share it.
	//
	// Invariant: it is sorted by Behind and by Age, both descending.
	Former []formerClock `json:"former,omitempty"`

	// ignored is how far the system's clock is ahead of Time, and ignoredFor how long the node has not followed it.
	ignored, ignoredFor int64
}

type formerClock struct {
	Behind int64 `json:"behind"`
	// Age is how long the node has run since it left this clock.
	Age int64 `json:"age"`
}

// started returns the state of a process that starts at a time of the system's clock.
func (s State) started(system int64) State {
	if s.Time == 0 {
		return State{Time: system}
	}
	return s.following(system)
}

// advanced returns the state after the node has run for some time, at the end of which the system's clock was read.
func (s State) advanced(elapsed, system int64) State {
	s.Time += elapsed
	s.Former = slices.Clone(s.Former)
	for i := range s.Former {
		s.Former[i].Age += elapsed
	}
	if s.ignored != 0 {
		s.ignoredFor += elapsed
	}
	change := system - s.Time
	isNewJump := isJump(change) && !s.isCorrection(change)
	if isNewJump && s.ignoredFor < SettleTime.Milliseconds() {
		s.ignored = change
		return s
	}
	return s.following(system)
}

// isCorrection reports whether a jump leads closer to the clock before the last jump.
func (s State) isCorrection(jump int64) bool { return abs(s.LastJump+jump) < abs(s.LastJump) }

// following returns the state in which the node's time is the system's.
func (s State) following(system int64) State {
	change := system - s.Time
	if !isJump(change) {
		return State{Time: system, LastJump: s.LastJump, Former: s.Former}
	}
	next := State{Time: system}
	if !s.isCorrection(change) {
		next.LastJump = change
	}
	present := formerClock{}
	for _, c := range append(slices.Clone(s.Former), present) {
		c.Behind += change
		if c.Behind >= Tolerance.Milliseconds() {
			next.Former = append(next.Former, c)
		}
	}
	if len(next.Former) > maxFormerClocks {
		next.Former = mergeClosest(next.Former)
	}
	return next
}

// mergeClosest replaces two neighbors by the earlier clock with the lower age, which can only delay a removal. It chooses
// those that span the least time for their age. If it took the oldest, a node that restarts every day would renew its first
// clock forever, and remove nothing.
func mergeClosest(clocks []formerClock) []formerClock {
	best, least := 1, math.Inf(1)
	for i := 1; i < len(clocks)-1; i++ {
		older, newer := clocks[i-1].Age, clocks[i+1].Age
		if span := float64(older-newer) / float64(newer+SettleTime.Milliseconds()); span < least {
			best, least = i, span
		}
	}
	clocks[best].Age = clocks[best+1].Age
	return slices.Delete(clocks, best+1, best+2)
}

// lag returns how far the earliest clock that the node has followed within a period is behind its time.
func (s State) lag(period time.Duration) int64 {
	for _, c := range s.Former {
		if c.Age < period.Milliseconds() {
			return c.Behind
		}
	}
	return 0
}

func isJump(change int64) bool { return abs(change) >= Tolerance.Milliseconds() }

func abs(n int64) int64 { return max(n, -n) }
