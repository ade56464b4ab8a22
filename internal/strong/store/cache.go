package store

import "sync"

// Cache holds the current value of recently read or changed rows of a versioned map. Each value is
// tagged with the version since which it has been valid, so the cache serves both the live map and
// every snapshot taken since the row last changed. Eviction uses two generations, young and old. A
// Cache is safe for concurrent use.
//
// Invariant: a row that has changed after version evictedUpTo is in young or old.
type Cache struct {
	mu       sync.Mutex // guards the fields below
	capacity int
	// When young reaches half the capacity, it replaces old.
	young, old map[string]Cached
	// bytes is the size of young, and oldBytes was that of old when it was replaced.
	bytes, oldBytes int
	// These are the version of the latest change: now, when young was started, and when old was
	// started.
	latest, youngSince, evictedUpTo uint64
}

// Cached is a row, or nil for an absent one, and a version since which it has been unchanged.
type Cached struct {
	Row   []byte
	Since uint64
}

// NewCache returns a cache that uses about capacity bytes.
func NewCache(capacity int) *Cache {
	return &Cache{capacity: capacity, young: map[string]Cached{}, old: map[string]Cached{}}
}

// Get returns the row as of a version, if the cache knows it.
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

// Offer caches a row that was read at a version, unless it may have changed since.
func (c *Cache) Offer(key string, read Cached, at uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.fitsLocked(read) {
		return
	}
	_, isYoung := c.young[key]
	if _, isOld := c.old[key]; !isYoung && !isOld && at >= c.evictedUpTo {
		c.addLocked(key, read)
	}
}

// Change records a change. It must be called for every change, in order, and before anybody reads
// at the change's version.
func (c *Cache) Change(key string, next Cached) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if before, ok := c.young[key]; ok {
		c.bytes -= len(key) + len(before.Row) + opBytes
	}
	delete(c.old, key) // frees the value of a deleted key
	if c.latest = next.Since; c.fitsLocked(next) {
		c.addLocked(key, next)
	} else {
		delete(c.young, key)
		c.evictedUpTo = c.latest
	}
}

// Bytes estimates the cache's memory.
func (c *Cache) Bytes() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes + c.oldBytes
}

// fitsLocked is false for a row that alone would take the cache over its capacity. A host with many
// replicas has many small caches, each of which would otherwise keep such a row.
func (c *Cache) fitsLocked(row Cached) bool { return len(row.Row) <= c.capacity/2 }

// Resize changes the capacity. If it shrinks, the cache evicts what may no longer fit.
func (c *Cache) Resize(capacity int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if capacity < c.capacity {
		c.old, c.oldBytes, c.evictedUpTo = map[string]Cached{}, 0, max(c.evictedUpTo, c.youngSince)
	}
	if c.capacity = capacity; c.bytes > capacity/2 {
		c.young, c.bytes, c.evictedUpTo, c.youngSince = map[string]Cached{}, 0, c.latest, c.latest
	}
}

func (c *Cache) addLocked(key string, row Cached) {
	c.young[key] = row
	if c.bytes += len(key) + len(row.Row) + opBytes; c.bytes > c.capacity/2 {
		clear(c.old)
		c.young, c.old, c.bytes, c.oldBytes = c.old, c.young, 0, c.bytes
		c.evictedUpTo, c.youngSince = max(c.evictedUpTo, c.youngSince), c.latest
	}
}
