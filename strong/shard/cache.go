package shard

import "sync"

// cachedBytes is what an entry in a cache takes beside its key and value.
const cachedBytes = 128

// cache has the keys that were lately read or changed, each as it is now. So it serves the state, and
// all views since the key's last change. It is safe for concurrent use.
//
// Invariant: a key that has changed after forgotten is in young or old.
type cache struct {
	room int

	mu sync.Mutex // guards what follows
	// An entry that is not Stored says that its key has been absent since its version, if not longer.
	// When young takes half of the room it replaces old.
	young, old map[Key]Entry
	bytes      int
	// The version of the latest change now, when young began, and when old began.
	latest, aged, forgotten Version
}

func newCache(room int) *cache {
	return &cache{room: room, young: map[Key]Entry{}, old: map[Key]Entry{}}
}

// get returns a key as it was at a version, if that is known.
func (c *cache) get(k Key, at Version) (Entry, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.young[k]
	if !ok {
		if e, ok = c.old[k]; ok {
			c.addLocked(e)
		}
	}
	if ok = ok && e.Version <= at; !ok || e.Fate != Stored {
		return Entry{Key: k}, ok
	}
	return e, true
}

// offer takes what was read from the store at a version, unless it may have changed since.
func (c *cache) offer(e Entry, at Version) {
	if e.Version == 0 {
		e.Fate, e.Version = Deleted, at
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	_, isYoung := c.young[e.Key]
	if _, isOld := c.old[e.Key]; !isYoung && !isOld && at >= c.forgotten {
		c.addLocked(e)
	}
}

// change is told every change, before any view has it.
func (c *cache) change(e Entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if before, ok := c.young[e.Key]; ok {
		c.bytes -= before.size() + cachedBytes
	}
	c.latest = e.Version
	c.addLocked(e)
}

func (c *cache) addLocked(e Entry) {
	c.young[e.Key] = e
	if c.bytes += e.size() + cachedBytes; c.bytes > c.room/2 {
		clear(c.old)
		c.young, c.old, c.bytes = c.old, c.young, 0
		c.forgotten, c.aged = c.aged, c.latest
	}
}
