package script

import (
	"crypto/sha1"
	"sync"
	"sync/atomic"

	"github.com/kvnode/kvnode/internal/base/lru"
)

const maxCacheBytes = 16 << 20

// cache holds compiled scripts, and evicts the least recently used. The zero value is ready to use.
type cache struct {
	bytes atomic.Int64 // may be read without the lock

	mu       sync.Mutex
	bySHA    lru.Cache[hexSHA, *program]
	bySource map[string]hexSHA
}

// hexSHA is a SHA-1 in lower case. It is an array, so that a lookup allocates nothing.
type hexSHA [2 * sha1.Size]byte

func (c *cache) findSource(source []byte) *program {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, _ := c.bySHA.Get(c.bySource[string(source)]) // no program has the zero value
	return p
}

func (c *cache) findSHA(sha []byte) *program {
	var lower hexSHA
	if len(sha) != len(lower) {
		return nil
	}
	for i, digit := range sha {
		lower[i] = toLower(digit)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	p, _ := c.bySHA.Get(lower)
	return p
}

// add keeps the program even if it exceeds the budget alone.
func (c *cache) add(p *program, budget int64) {
	sha := hexSHA([]byte(p.sha))
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, isCached := c.bySHA.Peek(sha); isCached {
		return
	}
	if c.bySource == nil {
		c.bySource = map[string]hexSHA{}
	}
	c.bySource[string(p.source)] = sha
	c.bySHA.Put(sha, p, int64(p.bytes))
	for c.bySHA.Bytes() > budget && c.bySHA.Len() > 1 {
		delete(c.bySource, string(c.bySHA.RemoveOldest().source))
	}
	c.bytes.Store(c.bySHA.Bytes())
}

func (c *cache) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bySHA.Len()
}

func (c *cache) flush() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bySHA, c.bySource = lru.Cache[hexSHA, *program]{}, nil
	c.bytes.Store(0)
}
