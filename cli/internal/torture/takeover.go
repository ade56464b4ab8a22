package torture

import (
	"sync"
	"time"
)

// Takeovers summarises failover times: from killing the leader to the success of a write that began
// afterwards.
type Takeovers struct {
	Count   int
	Longest time.Duration
}

func (t *Takeovers) add(took time.Duration) { t.Count, t.Longest = t.Count+1, max(t.Longest, took) }

// stopwatch measures takeovers. Other faults may leave no majority for seconds, so it counts
// separately the takeovers during which none was active. It is safe for concurrent use.
type stopwatch struct {
	mu         sync.Mutex // guards what follows
	faults     int        // faults in progress
	killed     time.Time  // zero if no takeover is being measured
	isAlone    bool
	all, alone Takeovers
}

// beginFault records the start of a fault, and returns a function that records its end.
func (s *stopwatch) beginFault() (end func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults, s.isAlone = s.faults+1, false
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.faults--
	}
}

// start is called during the fault that kills a leader.
func (s *stopwatch) start(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.killed.IsZero() {
		s.killed, s.isAlone = now, s.faults == 1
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
