package history

import "sync"

const (
	// maxAttemptBytes is the unscaled bound. The cache then has at least the last 50,000 entries.
	maxAttemptBytes = 12 << 20
	// attemptBytes is what an entry takes in a map that has just grown.
	attemptBytes = 120
)

// entryName identifies an entry at a node.
type entryName struct {
	key keyPrefix
	id  ID
}

// loggedAttempt is what members compare when they follow each other's logs.
type loggedAttempt struct {
	attempt

	// isRebased says that the entry has Details.Sent.
	isRebased bool
}

// changedAttempt is what a batch has done to an entry.
type changedAttempt struct {
	name      entryName
	now       loggedAttempt
	isRemoved bool
}

// attemptCache describes the latest entries. Each member looks at every item of every other's log a second after it was
// written, and nearly always has its entry already. With three members, that would take eight lookups for each edit at each.
//
// Invariant: a cached attempt equals that on disk. Any may be missing. It is safe for concurrent use.
type attemptCache struct {
	mu sync.Mutex
	// When newer is full, it replaces older. Neither has pointers, so they cost the garbage collector nothing.
	newer, older map[entryName]loggedAttempt
}

// get finds nothing if c is nil.
func (c *attemptCache) get(name entryName) (loggedAttempt, bool) {
	if c == nil {
		return loggedAttempt{}, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	a, found := c.newer[name]
	if !found {
		a, found = c.older[name]
	}
	return a, found
}

// note follows a batch that has been written.
func (c *attemptCache) note(changes []changedAttempt, maxBytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, change := range changes {
		if change.isRemoved {
			delete(c.newer, change.name)
			delete(c.older, change.name)
			continue
		}
		if c.newer == nil || int64(len(c.newer)+1)*attemptBytes > maxBytes/2 {
			c.older, c.newer = c.newer, map[entryName]loggedAttempt{}
		}
		c.newer[change.name] = change.now
	}
}

func (c *attemptCache) bytes() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return int64(len(c.newer)+len(c.older)) * attemptBytes
}

// attemptOf describes the entry that this node has for a log item. The batch must have no changes.
func (b *batch) attemptOf(table TableID, it logItem) (_ loggedAttempt, found bool) {
	key := table.prefixOfKey(string(it.Key))
	if cached, found := b.attempts.get(entryName{key, it.ID}); found {
		return cached, true
	}
	a, found := get[attempt](b, key.row(idTag, it.ID[:]))
	if !found {
		return loggedAttempt{}, false
	}
	e, _ := get[entryHead](b, key.row(entryTag, a.position(it.ID).encode()))
	return loggedAttempt{attempt: a, isRebased: e.Sent != nil}, true
}
