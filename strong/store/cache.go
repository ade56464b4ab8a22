package store

import "sync"

// Cache has those rows of a map with versions that were lately read or changed, each as it is now. So it
// serves the map itself, and all frozen copies since the row's last change. It is safe for concurrent use.
//
// Invariant: a row that has changed after forgotten is in young or old.
type Cache struct {
	capacity int

	mu sync.Mutex // guards what follows
	// When young takes half of the room it replaces old.
	young, old map[string]Cached
	bytes      int
	// The version of the latest change now, when young began, and when old began.
	latest, youngSince, evictedUpTo uint64
}

// Cached is a row, nil if it is absent, and a version since which it has been so.
type Cached struct {
	Row   []byte
	Since uint64
}

// NewCache returns a cache that takes about so many bytes.
func NewCache(capacity int) *Cache {
	return &Cache{capacity: capacity, young: map[string]Cached{}, old: map[string]Cached{}}
}

// Get returns a row as it was at a version, if that is known.
func (c *Cache) Get(key string, at uint64) ([]byte, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	found, ok := c.young[key]
	if !ok {
		if found, ok = c.old[key]; ok {
			c.addLocked(key, found)
		}
	}
	if !ok || found.Since > at {
		return nil, false
	}
	return found.Row, true
}

// Offer takes what was read at a version, unless it may have changed since.
func (c *Cache) Offer(key string, read Cached, at uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, isYoung := c.young[key]
	if _, isOld := c.old[key]; !isYoung && !isOld && at >= c.evictedUpTo {
		c.addLocked(key, read)
	}
}

// Change must be told every change, in order, and before anybody reads at its version.
func (c *Cache) Change(key string, next Cached) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if before, ok := c.young[key]; ok {
		c.bytes -= len(key) + len(before.Row) + opBytes
	}
	delete(c.old, key) // frees the value of a deleted key
	c.latest = next.Since
	c.addLocked(key, next)
}

func (c *Cache) addLocked(key string, row Cached) {
	c.young[key] = row
	if c.bytes += len(key) + len(row.Row) + opBytes; c.bytes > c.capacity/2 {
		clear(c.old)
		c.young, c.old, c.bytes = c.old, c.young, 0
		c.evictedUpTo, c.youngSince = c.youngSince, c.latest
	}
}
