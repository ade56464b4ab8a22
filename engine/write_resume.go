package engine

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/kvnode/kvnode/kv"
)

// Blocking and resuming the writers that wait for acknowledgements.
//
// One ack usually answers many writers, and most of them write again at once. If the first to do so
// woke the event loop, they would be spread over several small frames, and a frame costs as much as
// about ten writes. So while answered writers have yet to run, a new write does not wake the loop:
// the last of them does. This waits only for goroutines that are already runnable, never for the
// network or a timer, and any step that runs meanwhile sends the write anyway.

// blockedWriter is a goroutine that waits for the outcome of a waiter.
type blockedWriter struct {
	engine *Engine
	// answered is closed once acked and err are set.
	answered chan struct{}
	acked    int
	err      error
	// isHalfDone is set by the first of the two calls of finish.
	isHalfDone atomic.Bool
}

// awaitWaiter hands w to the step, and blocks until it is complete.
func (e *Engine) awaitWaiter(ctx context.Context, w *waiter) (int, error) {
	b := &blockedWriter{engine: e, answered: make(chan struct{})}
	w.done = b.answer
	e.writers.Add(1)
	defer e.writers.Add(-1)
	defer b.finish()
	e.enqueue(await{w})
	if e.resuming.Load() == 0 {
		e.wakeLoop()
	}
	select {
	case <-b.answered:
		return b.acked, b.err
	case <-ctx.Done():
		return 1, fmt.Errorf("%w: %w", kv.ErrNotAcknowledged, e.interruption(ctx))
	case <-e.ctx.Done():
		return 1, fmt.Errorf("%w: %w", kv.ErrNotAcknowledged, kv.ErrClosed)
	}
}

// answer resumes the writer. The step calls it at most once.
func (b *blockedWriter) answer(acked int, err error) {
	b.acked, b.err = acked, err
	b.engine.resuming.Add(1)
	b.finish()
	close(b.answered)
}

// finish is called twice, in either order: by the step when it answers, and by the writer when it
// stops waiting. After the second call, the writer no longer counts as resuming.
func (b *blockedWriter) finish() {
	e := b.engine
	if b.isHalfDone.Swap(true) && e.resuming.Add(-1) == 0 && len(e.inputs) > 0 {
		e.wakeLoop()
	}
}
