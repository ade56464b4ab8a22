package engine

import (
	"runtime"
	"sync"
	"time"
)

// stepInputs bounds the inputs of one step.
const stepInputs = 256

// eventLoop runs the steps of an Engine, and is the only part of it that holds the Core. A step runs on
// the loop's own goroutine, or on the network goroutine that received a frame. Inputs are dequeued under
// its lock, so they keep their order.
type eventLoop struct {
	engine *Engine

	mu   sync.Mutex // guards what follows
	core *Core
	// ticker is nil before the first step and after the last.
	ticker   *time.Ticker
	nextTick time.Time // the next tick, or zero if it comes at the regular interval
	batch    []Input
}

// newEventLoop builds the Core of an engine, and returns the part of it that the engine may use.
func newEventLoop(e *Engine, cfg Config, resolver Resolver) (*eventLoop, *sharedState) {
	core := NewCore(cfg, resolver)
	core.shared.notify = e.post
	core.runAll = runConcurrently
	return &eventLoop{engine: e, core: core}, core.shared
}

// run steps until the engine closes.
func (l *eventLoop) run() {
	ticker := time.NewTicker(TickInterval)
	defer ticker.Stop()
	for in := Input(Tick{}); in != (Leave{}); in = l.next(ticker) {
		l.mu.Lock()
		if l.ticker = ticker; in == (Tick{}) && !l.nextTick.IsZero() {
			l.resumeTicksLocked()
		}
		l.stepLocked(in)
		l.mu.Unlock()
	}
	l.mu.Lock()
	l.stepLocked(Leave{})
	l.core.ackTracker.abandon()
	l.ticker = nil
	l.mu.Unlock()
}

// next waits for a reason to step.
func (l *eventLoop) next(ticker *time.Ticker) Input {
	select {
	case <-l.engine.wake:
		if l.engine.writers.Load() > 1 {
			runtime.Gosched() // let runnable writers join the same frame
		}
		return Flush{}
	case <-ticker.C:
		return Tick{}
	case <-l.engine.ctx.Done():
		return Leave{}
	}
}

// arrive queues a frame. If no step is running, it handles a fast-lane frame on the network's
// goroutine, which saves a context switch.
func (l *eventLoop) arrive(from string, lane int, payload []byte, more bool) {
	l.engine.shared.loadForFrame(payload)
	l.engine.enqueue(Arrived{From: from, Payload: payload})
	switch {
	case more:
	case lane == LaneFast && l.mu.TryLock():
		l.stepLocked(Flush{})
		l.mu.Unlock()
	default:
		l.engine.wakeLoop()
	}
}

// stepLocked runs one step on the queued inputs followed by last, and performs its effects.
func (l *eventLoop) stepLocked(last Input) {
	if l.ticker == nil {
		return
	}
	for range min(len(l.engine.inputs), stepInputs) {
		l.batch = append(l.batch, <-l.engine.inputs)
	}
	l.batch = append(l.batch, last)
	for _, effect := range l.core.Step(l.core.shared.cfg.Now(), l.batch...) {
		l.engine.perform(effect)
	}
	for _, in := range l.batch {
		if arrived, ok := in.(Arrived); ok {
			l.engine.recycle(arrived.Payload)
		}
	}
	clear(l.batch)
	l.batch = l.batch[:0]
	l.paceLocked(l.core.now, l.core.tickDelay())
	if l.core.unfinished || len(l.engine.inputs) > 0 {
		l.engine.wakeLoop()
	}
	if l.core.shared.published.Load().ready {
		l.engine.readyOnce.Do(func() { close(l.engine.ready) })
	}
}

// paceLocked schedules the next tick after rest, unless an earlier call has scheduled it. If rest is not
// positive, it restores the regular interval.
func (l *eventLoop) paceLocked(now time.Time, rest time.Duration) {
	switch {
	case rest > 0 && l.nextTick.IsZero():
		l.nextTick = now.Add(rest)
		l.ticker.Reset(rest)
	case rest <= 0 && l.nextTick.After(now.Add(TickInterval)):
		l.resumeTicksLocked()
	}
}

func (l *eventLoop) resumeTicksLocked() {
	l.nextTick = time.Time{}
	l.ticker.Reset(TickInterval)
}

// finish writes the last changes to disk, and returns the state for the next incarnation. The loop must have stopped.
func (l *eventLoop) finish() (*CarriedState, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.core.persister.flushOnClose(l.engine.failedBatch.Load())
	return l.core.carryOver(), err
}
