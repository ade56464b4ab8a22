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

// stepper is what belongs to whoever takes a step: the engine's loop, or the goroutine on which a frame
// has arrived. Inputs leave their queue under its lock, so that they keep their order.
type stepper struct {
	mu sync.Mutex // guards what follows, and the Core
	// ticker is nil before the first step and after the last.
	ticker *time.Ticker
	rests  time.Time // until when; zero while ticks come as usual
	batch  []Input
}

// pace has the next tick come after a rest, or soon if there is none.
func (s *stepper) pace(now time.Time, rest time.Duration) {
	switch {
	case rest > 0 && s.rests.IsZero():
		s.rests = now.Add(rest)
		s.ticker.Reset(rest)
	case rest <= 0 && s.rests.After(now.Add(TickInterval)):
		s.endRest()
	}
}

func (s *stepper) endRest() {
	s.rests = time.Time{}
	s.ticker.Reset(TickInterval)
}

// post hands an input to the step; it waits while the backlog is full.
func (e *Engine) post(in Input) {
	e.enqueue(in)
	e.poke()
}

func (e *Engine) enqueue(in Input) {
	select {
	case e.inputs <- in:
		return
	default:
		e.poke()
	}
	select {
	case e.inputs <- in:
	case <-e.ctx.Done():
	}
}

// poke wakes the loop, so that it takes the inputs and sends what local writes have left.
func (e *Engine) poke() {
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
	case lane == LaneFast && e.stepper.mu.TryLock():
		e.stepLocked(Flush{})
		e.stepper.mu.Unlock()
	default:
		e.poke()
	}
}

// run steps until the engine closes: inputs as they come, many at a time.
func (e *Engine) run() {
	s, ticker := &e.stepper, time.NewTicker(TickInterval)
	defer ticker.Stop()
	for in := Input(Tick{}); in != (Leave{}); in = e.next(ticker) {
		s.mu.Lock()
		if s.ticker = ticker; in == (Tick{}) && !s.rests.IsZero() {
			s.endRest()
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
	s := &e.stepper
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
	s.pace(e.core.now, e.core.rest())
	if e.core.unfinished || len(e.inputs) > 0 {
		e.poke()
	}
	if e.core.published.Load().ready {
		e.readyOnce.Do(func() { close(e.ready) })
	}
}
