package access

import (
	"maps"
	"sync"
)

const (
	// maxCachedBytes bounds the cache of verified tokens, which then holds about 10,000 of a usual size.
	maxCachedBytes = 16 << 20
	// cachedTokenBytes is the memory of an entry apart from its token and grants, and cachedGrantBytes that of a grant's header.
	cachedTokenBytes, cachedGrantBytes = 512, 16
)

// tokenCache holds verified tokens. When it is full, it evicts some at random; they are verified again
// on their next use. The zero tokenCache is ready, and safe for concurrent use.
type tokenCache struct {
	mu      sync.RWMutex // guards the fields below
	entries map[string]cachedToken
	bytes   int
}

type cachedToken struct {
	user  *endUser
	bytes int
}

func (c *tokenCache) get(token string) *endUser {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.entries[token].user
}

func (c *tokenCache) add(u *endUser, granted *account) {
	entry := cachedToken{user: u, bytes: cachedTokenBytes + len(u.token) + len(u.name)}
	for _, role := range []Role{Read, Write} {
		for _, grant := range *granted.Patterns(role) {
			entry.bytes += cachedGrantBytes + len(grant)
		}
	}
	for _, held := range granted.held {
		entry.bytes += 2*cachedGrantBytes + len(held.Prefix)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil {
		c.entries = map[string]cachedToken{}
	}
	c.bytes += entry.bytes - c.entries[u.token].bytes
	c.entries[u.token] = entry
	for token, other := range c.entries {
		if c.bytes <= maxCachedBytes {
			break
		}
		c.bytes -= other.bytes
		delete(c.entries, token)
	}
}

// dropExpired frees the memory of the tokens that have expired.
func (c *tokenCache) dropExpired() {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.entries, func(_ string, entry cachedToken) bool {
		hasExpired := entry.user.hasExpired()
		if hasExpired {
			c.bytes -= entry.bytes
		}
		return hasExpired
	})
	if len(c.entries) == 0 {
		c.entries = nil // a map does not shrink
	}
}
