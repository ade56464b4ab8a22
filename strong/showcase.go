package strong

import (
	"sync"
	"time"

	"github.com/kvnode/kvnode/strong/shard"
)

// viewCache holds the view of the data shard after the latest write that this node answered, so
// that the next optimistic read does not have to wait for the event loop. It is safe for concurrent
// use.
type viewCache struct {
	mu sync.RWMutex // guards the fields below
	// reply is what a local read returned at the time since. It has no view if the cache is empty.
	reply Reply
	since time.Duration
}

// set replaces the cached reply and closes the previous view.
func (s *viewCache) set(r Reply, now time.Duration) {
	s.mu.Lock()
	before := s.reply.View
	s.reply, s.since = r, now
	s.mu.Unlock()
	if before != nil {
		before.Close()
	}
}

// isOutdated reports whether a view is cached that is not at version v, or is at least a tick old.
func (s *viewCache) isOutdated(v shard.Version, now time.Duration) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.reply.View != nil && (s.reply.View.Version() != v || now-s.since >= shard.TickInterval)
}

// get returns a reply for an optimistic read, if the cached one is recent enough.
func (s *viewCache) get(now time.Duration) (Reply, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	r, age := s.reply, max(now-s.since, 0)
	if r.View == nil || age >= shard.TickInterval || r.Staleness == NeverConfirmed {
		return Reply{}, false
	}
	return Reply{View: r.View.Share(), Staleness: r.Staleness + age, Time: r.Time + shard.Time(age)}, true
}
