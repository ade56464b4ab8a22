package strong

// Read batches.
//
// Reads already share ReadIndex rounds (reads.go), but each call still costs the event loop some
// work. So concurrent linearizable reads are also batched before they reach the loop. The first
// read opens a batch and submits one call. Reads that arrive before the ReadIndex round for that
// call starts join the batch, and then share the view in its reply.
//
// Invariant: a batch is closed to new reads before the first round that may serve it starts. A read
// that arrives after the leader has been asked may know of a write that the answer does not include.
//
// Errors are not shared. If the batch's call fails or takes longer than readBatchTimeout, each read
// retries alone, under its own deadline.

import (
	"context"
	"sync"
	"time"
)

// readBatchTimeout is how long reads wait as a batch. After that each one makes its own call, and
// so gets its own error.
const readBatchTimeout = time.Second

// readBatch groups concurrent linearizable reads so that they share one call to the event loop.
type readBatch struct {
	batcher *readBatcher
	// batcher.mu guards numWaiters and isFinished. numWaiters is constant once isFinished is set.
	numWaiters int
	isFinished bool
	// done is closed once reply is set. If the reply has a view, each waiter holds a reference to
	// it.
	done  chan struct{}
	reply Reply
}

// readBatcher tracks the batch that new reads may still join. It is safe for concurrent use.
type readBatcher struct {
	mu   sync.Mutex // guards open
	open *readBatch
}

// isBatchable reports whether the call is a plain linearizable read of the data shard, with enough
// time left to retry alone if its batch fails.
func (call Call) isBatchable() bool {
	return call.Timeout > 2*readBatchTimeout && call == Call{Shard: Data, Timeout: call.Timeout}
}

// join adds a read to the open batch, or opens a new one. The first read must make the call.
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

// closeToNewReads makes later reads start a new batch.
func (b *readBatch) closeToNewReads() {
	b.batcher.mu.Lock()
	defer b.batcher.mu.Unlock()
	if b.batcher.open == b {
		b.batcher.open = nil
	}
}

// finish passes the reply to the waiters, which count as resuming from then on.
func (b *readBatch) finish(r Reply, cs *callers) {
	b.closeToNewReads()
	b.batcher.mu.Lock()
	b.isFinished = true
	b.batcher.mu.Unlock()
	for i := 0; i < b.numWaiters && r.View != nil; i++ {
		r.View.Share()
	}
	cs.resuming.Add(int64(b.numWaiters))
	b.reply = r
	close(b.done)
}

// await blocks a waiter until the batch is finished. The reply has no view if the batch's call
// failed or the context is done.
func (b *readBatch) await(ctx context.Context, cs *callers) Reply {
	select {
	case <-b.done:
	case <-ctx.Done():
		if b.leave() {
			return Reply{}
		}
		<-b.done
	}
	cs.resume()
	return b.reply
}

// leave removes a waiter from the batch. It returns false if it is too late, and the waiter already
// holds a reference to the view.
func (b *readBatch) leave() bool {
	b.batcher.mu.Lock()
	defer b.batcher.mu.Unlock()
	if !b.isFinished {
		b.numWaiters--
	}
	return !b.isFinished
}
