package strong

import (
	"sync"
	"sync/atomic"
	"time"
)

// caller holds what a goroutine needs to wait for a reply. Callers are pooled and reused.
type caller struct {
	replied chan Reply
	timer   *time.Timer
	// batch is the read batch on whose behalf the call is made, or nil.
	batch *readBatch
}

// callers routes the event loop's replies to the goroutines that wait for them. It is safe for
// concurrent use.
type callers struct {
	idle sync.Pool
	// resuming counts the goroutines that have been sent a reply but have not run yet. resumed is
	// signalled when the count drops to zero; see Node.awaitResumed.
	resuming atomic.Int64
	resumed  chan struct{}

	mu     sync.Mutex // guards the fields below
	lastID uint64
	// waiting is keyed by call ID. Whoever removes an entry decides which reply the call gets.
	waiting map[uint64]*caller
}

// register returns a new call ID and a caller that will be sent exactly one reply.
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

// recycle returns a caller to the pool after its reply has been received.
func (cs *callers) recycle(c *caller) {
	c.timer.Stop()
	c.batch = nil
	cs.idle.Put(c)
	cs.resume()
}

// resume records that a goroutine that was sent a reply is running again.
func (cs *callers) resume() {
	if cs.resuming.Add(-1) == 0 {
		select {
		case cs.resumed <- struct{}{}:
		default:
		}
	}
}

// reply delivers r to its caller. If the call already has a reply, r is discarded.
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
