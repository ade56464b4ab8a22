package strong

import (
	"context"
	"sync"
	"time"
)

// readBatchTimeout is how long reads wait together. After that each asks by itself, and gets its own error.
const readBatchTimeout = time.Second

// readBatch is linearizable reads of the data that have come before the step has seen the first of them. That one makes
// the call, and the others are its guests: they cost the step nothing.
type readBatch struct {
	batcher *readBatcher
	// The door guards guests, which does not change any more once isFinished.
	numWaiters int
	isFinished bool
	// done is closed once reply is set. If that has a view, each guest has a share in it.
	done  chan struct{}
	reply Reply
}

// readBatcher leads to the party that still takes guests. It is safe for concurrent use.
type readBatcher struct {
	mu   sync.Mutex // guards open
	open *readBatch
}

// isBatchable reports whether a call asks what all of a party ask, and has the time.
func (call Call) isBatchable() bool {
	return call.Timeout > 2*readBatchTimeout && call == Call{Shard: Data, Timeout: call.Timeout}
}

// join returns the open party, which is a new one if the caller is to be its host.
func (d *readBatcher) join() (p *readBatch, isFirst bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.open == nil {
		d.open = &readBatch{batcher: d, done: make(chan struct{})}
		return d.open, true
	}
	d.open.numWaiters++
	return d.open, false
}

// closeToNewReads lets no more guests in.
func (p *readBatch) closeToNewReads() {
	p.batcher.mu.Lock()
	defer p.batcher.mu.Unlock()
	if p.batcher.open == p {
		p.batcher.open = nil
	}
}

// batchCall is the call of a host.
type batchCall struct {
	Call
	batch *readBatch
}

// applyTo shuts the party first: who comes once the leader is asked may know of a write that the answer lacks.
func (x batchCall) applyTo(c *Core) {
	x.batch.closeToNewReads()
	x.Call.applyTo(c)
}

// finish gives the host's reply to the guests, who count as resuming from then on.
func (p *readBatch) finish(r Reply, cs *callers) {
	p.closeToNewReads()
	p.batcher.mu.Lock()
	p.isFinished = true
	p.batcher.mu.Unlock()
	for i := 0; i < p.numWaiters && r.View != nil; i++ {
		r.View.Share()
	}
	cs.resuming.Add(int64(p.numWaiters))
	p.reply = r
	close(p.done)
}

// await is what a guest does. The reply has no view if the host has failed, or the context has ended.
func (p *readBatch) await(ctx context.Context, cs *callers) Reply {
	select {
	case <-p.done:
	case <-ctx.Done():
		if p.leave() {
			return Reply{}
		}
		<-p.done
	}
	cs.resume()
	return p.reply
}

// leave takes a guest off the list, unless it has its share already.
func (p *readBatch) leave() bool {
	p.batcher.mu.Lock()
	defer p.batcher.mu.Unlock()
	if !p.isFinished {
		p.numWaiters--
	}
	return !p.isFinished
}
