package torture

import (
	"sync"
	"time"
)

// Takeovers are times from a kill of the leader to the success of a write that began after it.
type Takeovers struct {
	Count   int
	Longest time.Duration
}

func (t *Takeovers) add(took time.Duration) { t.Count, t.Longest = t.Count+1, max(t.Longest, took) }

// stopwatch measures takeovers. Other troubles may leave no majority for seconds, so it keeps those
// apart that had none beside them. It is safe for concurrent use.
type stopwatch struct {
	mu         sync.Mutex // guards what follows
	troubles   int        // under way
	killed     time.Time  // zero while it does not run
	isAlone    bool
	all, alone Takeovers
}

// trouble notes that one begins, and end that it is over.
func (s *stopwatch) trouble() (end func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.troubles, s.isAlone = s.troubles+1, false
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.troubles--
	}
}

// start is called within the trouble that kills a leader.
func (s *stopwatch) start(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.killed.IsZero() {
		s.killed, s.isAlone = now, s.troubles == 1
	}
}

func (s *stopwatch) wrote(began, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.killed.IsZero() || began.Before(s.killed) {
		return
	}
	if s.all.add(now.Sub(s.killed)); s.isAlone {
		s.alone.add(now.Sub(s.killed))
	}
	s.killed = time.Time{}
}
