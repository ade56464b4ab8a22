package engine

import (
	"runtime"
	"sync"
	"time"
)

const (
	// inputBacklog bounds the inputs that wait for the step. A network that delivers faster waits; what it then loses is repaired.
	inputBacklog = 1024
	// stepInputs bounds the inputs of one step.
	stepInputs = 256
)

// stepState is what belongs to whoever takes a step: the engine's loop, or the goroutine on which a frame
// has arrived. Inputs leave their queue under its lock, so that they keep their order.
type stepState struct {
	mu sync.Mutex // guards what follows, and the Core
	// ticker is nil before the first step and after the last.
	ticker    *time.Ticker
	idleUntil time.Time // until when; zero while ticks come as usual
	batch     []Input
}

// pace has the next tick come after a rest, or soon if there is none.
func (s *stepState) pace(now time.Time, rest time.Duration) {
	switch {
	case rest > 0 && s.idleUntil.IsZero():
		s.idleUntil = now.Add(rest)
		s.ticker.Reset(rest)
	case rest <= 0 && s.idleUntil.After(now.Add(TickInterval)):
		s.endIdle()
	}
}

func (s *stepState) endIdle() {
	s.idleUntil = time.Time{}
	s.ticker.Reset(TickInterval)
}

// post hands an input to the step; it waits while the backlog is full.
func (e *Engine) post(in Input) {
	e.enqueue(in)
	e.wakeLoop()
}

func (e *Engine) enqueue(in Input) {
	select {
	case e.inputs <- in:
		return
	default:
		e.wakeLoop()
	}
	select {
	case e.inputs <- in:
	case <-e.ctx.Done():
	}
}

// wakeLoop wakes the loop, so that it takes the inputs and sends what local writes have left.
func (e *Engine) wakeLoop() {
	select {
	case e.wake <- struct{}{}:
	default:
	}
}

// arrive takes a frame, and answers it on the network's goroutine unless a step is under way.
func (e *Engine) arrive(from string, lane int, payload []byte, more bool) {
	e.enqueue(Arrived{From: from, Payload: payload})
	switch {
	case more:
	case lane == LaneFast && e.stepState.mu.TryLock():
		e.stepLocked(Flush{})
		e.stepState.mu.Unlock()
	default:
		e.wakeLoop()
	}
}

// run steps until the engine closes: inputs as they come, many at a time.
func (e *Engine) run() {
	s, ticker := &e.stepState, time.NewTicker(TickInterval)
	defer ticker.Stop()
	for in := Input(Tick{}); in != (Leave{}); in = e.next(ticker) {
		s.mu.Lock()
		if s.ticker = ticker; in == (Tick{}) && !s.idleUntil.IsZero() {
			s.endIdle()
		}
		e.stepLocked(in)
		s.mu.Unlock()
	}
	s.mu.Lock()
	e.stepLocked(Leave{})
	e.abandon()
	s.ticker = nil
	s.mu.Unlock()
}

// next waits for a reason to step.
func (e *Engine) next(ticker *time.Ticker) Input {
	select {
	case <-e.wake:
		if e.writers.Load() > 1 {
			runtime.Gosched() // those that can run now share a frame
		}
		return Flush{}
	case <-ticker.C:
		return Tick{}
	case <-e.ctx.Done():
		return Leave{}
	}
}

// stepLocked takes the inputs that wait, and one more.
func (e *Engine) stepLocked(last Input) {
	s := &e.stepState
	if s.ticker == nil {
		return
	}
	for range min(len(e.inputs), stepInputs) {
		s.batch = append(s.batch, <-e.inputs)
	}
	s.batch = append(s.batch, last)
	for _, effect := range e.core.Step(e.core.cfg.Now(), s.batch...) {
		e.perform(effect)
	}
	clear(s.batch)
	s.batch = s.batch[:0]
	s.pace(e.core.now, e.core.idleFor())
	if e.core.unfinished || len(e.inputs) > 0 {
		e.wakeLoop()
	}
	if e.core.published.Load().ready {
		e.readyOnce.Do(func() { close(e.ready) })
	}
}
