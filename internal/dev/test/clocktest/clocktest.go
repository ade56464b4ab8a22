// Package clocktest simulates a machine whose wall clock can be set.
package clocktest

import (
	"reflect"
	"sync"
	"time"
)

// System implements steady.System. Its clocks run like the real ones. It is safe for concurrent use.
type System struct {
	start time.Time

	mu                     sync.Mutex // guards what follows
	ahead, skipped, asleep time.Duration
}

// New returns a machine with the right time.
func New() *System { return &System{start: time.Now()} }

// SetAhead sets the error of the wall clock.
func (s *System) SetAhead(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ahead = d
}

// Skip lets time pass on all clocks.
func (s *System) Skip(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.skipped += d
}

// Suspend lets time pass while the monotonic clock stands still.
func (s *System) Suspend(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asleep += d
}

// Uptime implements steady.System.
func (s *System) Uptime() (awake, asleep time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.start) + s.skipped, s.asleep
}

// Now implements steady.System.
func (s *System) Now() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return addToWall(time.Now().Add(s.skipped), s.ahead+s.asleep)
}

// addToWall is Time.Add, but keeps the monotonic reading, as setting the clock does. Package time offers no way to do that.
func addToWall(t time.Time, d time.Duration) time.Time {
	moved := t.Add(d)
	if hasMonotonic := moved != moved.Round(0); hasMonotonic { //nolint:staticcheck,revive,nolintlint // Equal ignores the difference
		monotonic := reflect.ValueOf(&moved).Elem().FieldByName("ext")
		*(*int64)(monotonic.Addr().UnsafePointer()) -= int64(d)
	}
	return moved
}
