// Package stopwatch measures elapsed time, including the time for which the machine sleeps. Go's monotonic
// clock stops meanwhile on Linux and macOS, so a laptop that was shut for a night would be a night behind.
package stopwatch

import (
	"sync/atomic"
	"time"
)

// minSleep is the shortest sleep that is noticed at once. Shorter ones are noticed when they add up to it.
const minSleep = 100 * time.Millisecond

// Stopwatch never goes back, and ignores changes of the wall clock. It is safe for concurrent use.
//
// It adds the machine's sleep to Go's monotonic clock. Asking the system for that takes two calls, which would
// slow down every read of a replica. So it asks only when the wall clock has moved against the monotonic one, as
// every sleep makes it do. In a synctest bubble that never happens, and the stopwatch follows the bubble's time.
type Stopwatch struct {
	start time.Time
	// totalSleep returns the time for which the machine has slept since it booted.
	totalSleep  func() time.Duration
	sleptBefore time.Duration
	// slept is the sleep since the start. drift is how far the wall clock had moved when that was measured.
	slept, drift atomic.Int64
}

// Start returns a stopwatch that reads zero now.
func Start() *Stopwatch { return start(totalSleep) }

func start(totalSleep func() time.Duration) *Stopwatch {
	return &Stopwatch{start: time.Now(), totalSleep: totalSleep, sleptBefore: totalSleep()}
}

// Elapsed returns the time since the start.
func (s *Stopwatch) Elapsed() time.Duration {
	now := time.Now()
	return s.elapsed(now.Sub(s.start), now.Round(0).Sub(s.start))
}

// Uptime returns how long the machine has been awake since the start, and how long asleep. It is slower than Elapsed.
func (s *Stopwatch) Uptime() (awake, asleep time.Duration) {
	awake = time.Since(s.start)
	if hasWallMoved := (time.Since(s.start.Round(0)) - awake).Abs() >= minSleep; hasWallMoved {
		s.measureSleep()
	}
	return awake, time.Duration(s.slept.Load())
}

// elapsed is Elapsed, given the time since the start by the monotonic clock and by the wall clock.
func (s *Stopwatch) elapsed(awake, byWall time.Duration) time.Duration {
	if drift := byWall - awake; (drift - time.Duration(s.drift.Load())).Abs() >= minSleep {
		s.measureSleep()
		s.drift.Store(int64(drift))
	}
	return awake + time.Duration(s.slept.Load())
}

func (s *Stopwatch) measureSleep() {
	measured := int64(s.totalSleep() - s.sleptBefore)
	for known := s.slept.Load(); measured > known; known = s.slept.Load() {
		s.slept.CompareAndSwap(known, measured)
	}
}
