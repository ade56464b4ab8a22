package script

import (
	"container/list"
	"crypto/sha1"
	"sync"
	"sync/atomic"
)

const maxCacheBytes = 16 << 20

// cache holds compiled scripts, and evicts the least recently used. The zero value is ready to use.
type cache struct {
	mu              sync.Mutex
	bySHA, bySource map[string]*list.Element
	// recent lists each *program, the most recently used first.
	recent list.List
	bytes  atomic.Int64
}

func (c *cache) findSource(source []byte) *program {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.touchLocked(c.bySource[string(source)])
}

func (c *cache) findSHA(sha []byte) *program {
	var lower [2 * sha1.Size]byte
	if len(sha) != len(lower) {
		return nil
	}
	for i, digit := range sha {
		lower[i] = toLower(digit)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.touchLocked(c.bySHA[string(lower[:])])
}

func (c *cache) touchLocked(e *list.Element) *program {
	if e == nil {
		return nil
	}
	c.recent.MoveToFront(e)
	return e.Value.(*program)
}

// add keeps the program even if it exceeds the budget alone.
func (c *cache) add(p *program, budget int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bySHA[p.sha] != nil {
		return
	}
	if c.bySHA == nil {
		c.bySHA, c.bySource = map[string]*list.Element{}, map[string]*list.Element{}
	}
	e := c.recent.PushFront(p)
	c.bySHA[p.sha], c.bySource[string(p.source)] = e, e
	c.bytes.Add(int64(p.bytes))
	for c.bytes.Load() > budget && c.recent.Len() > 1 {
		oldest := c.recent.Remove(c.recent.Back()).(*program)
		delete(c.bySHA, oldest.sha)
		delete(c.bySource, string(oldest.source))
		c.bytes.Add(-int64(oldest.bytes))
	}
}

func (c *cache) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.bySHA)
}

func (c *cache) flush() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bySHA, c.bySource = nil, nil
	c.bytes.Store(0)
	c.recent.Init()
}
