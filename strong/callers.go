package strong

import (
	"sync"
	"sync/atomic"
	"time"
)

// caller is what a goroutine needs to wait for a reply. It serves one call after the other.
type caller struct {
	replied chan Reply
	timer   *time.Timer
	// batch is the one whose host the caller is, or nil.
	batch *readBatch
}

// callers are those who wait for a node's replies. It is safe for concurrent use.
type callers struct {
	idle sync.Pool
	// resuming counts those who have a reply and have not run since; resumed is told when none is left.
	resuming atomic.Int64
	resumed  chan struct{}

	mu     sync.Mutex // guards what follows
	lastID uint64
	// waiting is by the ID of the call. Whoever removes one decides how the call ends.
	waiting map[uint64]*caller
}

// register returns the ID for a call, and a caller that is sent exactly one reply.
func (cs *callers) register(timeout time.Duration, p *readBatch) (uint64, *caller) {
	c, ok := cs.idle.Get().(*caller)
	if ok {
		c.timer.Reset(timeout)
	} else {
		c = &caller{replied: make(chan Reply, 1), timer: time.NewTimer(timeout)}
	}
	c.batch = p
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.lastID++
	cs.waiting[cs.lastID] = c
	return cs.lastID, c
}

// recycle takes a caller back whose reply was received.
func (cs *callers) recycle(c *caller) {
	c.timer.Stop()
	c.batch = nil
	cs.idle.Put(c)
	cs.resume()
}

// resume is told that somebody runs who has a reply.
func (cs *callers) resume() {
	if cs.resuming.Add(-1) == 0 {
		select {
		case cs.resumed <- struct{}{}:
		default:
		}
	}
}

// reply ends a call, unless another reply has.
func (cs *callers) reply(r Reply) {
	cs.mu.Lock()
	c := cs.waiting[r.ID]
	delete(cs.waiting, r.ID)
	cs.mu.Unlock()
	if c != nil {
		cs.resuming.Add(1)
		if c.batch != nil {
			c.batch.finish(r, cs)
		}
		c.replied <- r
	} else if r.View != nil {
		r.View.Close()
	}
}
