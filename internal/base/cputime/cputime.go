// Package cputime measures work for which a user is charged.
//
// Go does not tell the processor time of a goroutine, so the work is timed by a clock. But a clock also runs while the
// process is paused, swapped out or waiting for a disk, and nobody must pay for that. So a result is never more than the
// processor time that the whole process has used meanwhile.
package cputime

import "time"

// Stopwatch times some work. It must come from Start.
type Stopwatch struct {
	began     time.Time
	usedUntil time.Duration
}

// Start returns a running stopwatch.
func Start() Stopwatch { return Stopwatch{began: time.Now(), usedUntil: usedByProcess()} }

// Elapsed returns the time of work that has not been interrupted since Start.
func (s Stopwatch) Elapsed() time.Duration { return s.Limit(time.Since(s.began)) }

// Limit corrects the time of work that was done in parts since Start, and timed by a clock.
func (s Stopwatch) Limit(timed time.Duration) time.Duration {
	return min(timed, usedByProcess()-s.usedUntil)
}
