package strong

import (
	"sync"
	"time"

	"github.com/kvnode/kvnode/strong/shard"
)

// viewCache has the view of the data after the last write that was answered here, so that the guess of the
// next write need not wait for a step. It is safe for concurrent use.
type viewCache struct {
	mu sync.RWMutex // guards what follows
	// reply is what a local read got at that time, or has no view.
	reply Reply
	since time.Duration
}

// set takes the place of what was shown before.
func (s *viewCache) set(r Reply, now time.Duration) {
	s.mu.Lock()
	before := s.reply.View
	s.reply, s.since = r, now
	s.mu.Unlock()
	if before != nil {
		before.Close()
	}
}

// isOutdated reports whether a view is shown that is not of the data's version, or has been there for a tick.
func (s *viewCache) isOutdated(v shard.Version, now time.Duration) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.reply.View != nil && (s.reply.View.Version() != v || now-s.since >= shard.TickInterval)
}

// get returns a reply for a guess, if there is a recent one.
func (s *viewCache) get(now time.Duration) (Reply, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	r, age := s.reply, max(now-s.since, 0)
	if r.View == nil || age >= shard.TickInterval || r.Staleness == NeverConfirmed {
		return Reply{}, false
	}
	return Reply{View: r.View.Share(), Staleness: r.Staleness + age, Time: r.Time + shard.Time(age)}, true
}
