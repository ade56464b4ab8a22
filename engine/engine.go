package engine

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Engine runs one incarnation of a node: the goroutines around a Core. Safe for concurrent use.
//
// The engine owns three kinds of goroutines: one that steps, those that run handlers for the merger and its shadow, one for each loading of modules. Close ends
// and awaits them all.
type Engine struct {
	core   *Core
	peers  Peers
	inputs chan Input
	jobs   chan Job // of the merger, with room for all that it has under way
	wake   chan struct{}
	ended  chan Ending
	opened time.Time

	stepState stepState
	settling  settling

	ctx    context.Context //nolint:containedctx // the engine's own lifetime, which its goroutines share
	cancel context.CancelFunc
	loop   sync.WaitGroup
	work   sync.WaitGroup

	// routes are addresses that are not passed on yet; routesMu makes their passing one at a time.
	routes   atomic.Pointer[[]string]
	routesMu sync.Mutex

	moving sync.Mutex // held while the keys of a displaced table are moved

	writers     atomic.Int64  // that wait for acknowledgements
	failedBatch atomic.Uint64 // the last batch that has failed

	readyOnce sync.Once
	ready     chan struct{}
}

// Ending says why an engine must be closed: for a restart, or for good with an error.
type Ending struct {
	// Restart asks for the next incarnation with this one's Legacy.
	Restart bool
	// Exit asks for the end of the process; its replicas are safe at a peer.
	Exit bool
	// Empty asks for what is on disc to be set aside, and for the next incarnation to begin without a Legacy: see StartEmpty.
	Empty  bool
	Reason string
	Err    error
}

// Open starts an incarnation on a network. The caller keeps peers open until Close has returned.
func Open(cfg Config, peers Peers, resolver Resolver) (*Engine, error) {
	e, err := newEngine(cfg, resolver)
	if err != nil {
		return nil, err
	}
	e.peers = peers
	if direct, is := peers.(DirectPeers); is {
		direct.ListenDirect(e.arrive)
	} else {
		peers.Listen(func(from string, _ int, payload []byte) { e.post(Arrived{From: from, Payload: payload}) })
	}
	for range maxHandlerRuns {
		e.work.Go(e.merge)
	}
	e.loop.Go(e.run)
	return e, nil
}

// newEngine builds an incarnation that does not run yet. The error names the field of a bad Config.
func newEngine(cfg Config, resolver Resolver) (*Engine, error) {
	cfg = cfg.withDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	e := &Engine{
		core:   NewCore(cfg, resolver),
		inputs: make(chan Input, inputBacklog),
		jobs:   make(chan Job, maxHandlerRuns),
		wake:   make(chan struct{}, 1),
		ended:  make(chan Ending, 1),
		opened: cfg.Now(),
		ready:  make(chan struct{}),
	}
	e.ctx, e.cancel = context.WithCancel(context.Background())
	return e, nil
}

// Ended delivers at most one Ending; the engine goes on until Close.
func (e *Engine) Ended() <-chan Ending { return e.ended }

// Done is closed when Close begins.
func (e *Engine) Done() <-chan struct{} { return e.ctx.Done() }

// NetworkLost tells the engine that payloads may have been lost: it repairs at once.
func (e *Engine) NetworkLost() { e.post(Lost{}) }

// Heard tells the engine that a part of a payload has come from a node: it lives, though its heartbeats wait behind the rest.
func (e *Engine) Heard(from string, lane int) { e.post(Heard{From: from, Lane: lane}) }

// Close says goodbye, ends all goroutines and closes the loaded modules. It returns the state for a next incarnation in this process.
func (e *Engine) Close() (*CarriedState, error) {
	e.post(Leave{})
	e.cancel()
	e.loop.Wait()
	e.work.Wait()
	for _, t := range e.core.store.sortedTables() {
		t.log.Close()
	}
	err := errors.Join(e.core.persister.flushOnClose(e.failedBatch.Load()), e.core.loader.close())
	return e.core.carryOver(), err
}

func (e *Engine) perform(effect Effect) {
	switch f := effect.(type) {
	case Transmit:
		e.transmit(f)
	case RunHandler:
		e.jobs <- f.Job
	case ShadowConflict:
		e.work.Go(func() { e.shadow(f) })
	case PrepareHandlers:
		e.work.Go(e.prepare)
	case SetRoutes:
		e.routes.Store(&f.Addrs)
		e.work.Go(e.setRoutes)
	case Save:
		e.work.Go(func() { e.save(f) })
	case Restart:
		e.end(Ending{Restart: !f.Exit, Exit: f.Exit, Reason: f.Reason})
	case StartEmpty:
		e.end(Ending{Empty: true, Reason: f.Reason})
	case Stop:
		e.end(Ending{Err: f.Err})
	}
}

func (e *Engine) save(f Save) {
	err := f.Write()
	if err != nil {
		e.failedBatch.Store(f.Number) // the step may be over
	}
	e.post(Saved{Number: f.Number, Err: err})
}

func (e *Engine) transmit(f Transmit) {
	if f.To == "" {
		e.check("broadcast", e.peers.Broadcast(f.Lane, f.Payload))
		return
	}
	e.check("send", e.peers.Send(f.To, f.Lane, f.Payload))
}

// check reports an effect that the network refused; repair makes up for what did not leave.
func (e *Engine) check(op string, err error) {
	if err != nil && e.ctx.Err() == nil {
		e.core.cfg.Events(Event{Kind: EventError, Err: fmt.Errorf("%s: %w", op, err)})
	}
}

// merge runs the merger's jobs until the engine closes. A goroutine for each would spend more on
// growing its stack than on a small handler.
func (e *Engine) merge() {
	for {
		select {
		case job := <-e.jobs:
			e.runAsMerger(job)
		case <-e.ctx.Done():
			return
		}
	}
}

func (e *Engine) runAsMerger(job Job) {
	v, err := e.core.runCounted(e.ctx, job)
	if err == nil {
		e.core.noteVerdict(job, v)
	}
	e.post(handlerFinished{job: job, view: v, err: err})
}

func (e *Engine) shadow(f ShadowConflict) {
	v, err := e.core.runCounted(e.ctx, f.Job)
	e.post(shadowFinished{job: f.Job, live: f.live, view: v, err: err})
}

func (e *Engine) prepare() {
	e.check("prepare handlers", e.prepareHandlers(e.ctx))
	e.check("renew built-in handlers", e.upgradeBuiltins(e.ctx))
}

// prepareHandlers loads modules, and tells the watchers of conflicts that no handler could judge before, or can any more.
func (e *Engine) prepareHandlers(ctx context.Context) error {
	changed, err := e.core.loader.prepare(ctx)
	for _, t := range e.core.store.sortedTables() {
		if rec, ok := e.core.store.handler(t); ok && slices.Contains(changed, moduleOf(rec)) {
			t.log.Rejudge(t.conflicts()...)
		}
	}
	return err
}

// setRoutes passes the newest addresses on; it may take as long as a disk or a network takes.
func (e *Engine) setRoutes() {
	e.routesMu.Lock()
	defer e.routesMu.Unlock()
	if addrs := e.routes.Swap(nil); addrs != nil {
		e.check("set routes", e.peers.SetRoutes(*addrs))
	}
}

func (e *Engine) end(why Ending) {
	select {
	case e.ended <- why:
	default:
	}
}

// abandon ends the waits of writers that are still there.
func (e *Engine) abandon() {
	for _, p := range sortedPartitions(e.core.ackTracker.waiters) {
		for _, w := range e.core.ackTracker.waiters[p] {
			if !w.over {
				w.end(1, fmt.Errorf("%w: %w", ErrNotAcknowledged, ErrClosed))
			}
		}
	}
}

// AwaitReady waits until this node has caught up with its peers, at most AckTimeout, then answers ErrNotReady.
func (e *Engine) AwaitReady(ctx context.Context) error {
	if e.ctx.Err() != nil {
		return ErrClosed
	}
	if e.Ready() {
		return nil
	}
	timer := time.NewTimer(e.core.cfg.AckTimeout)
	defer timer.Stop()
	select {
	case <-e.ready:
		return nil
	case <-e.ctx.Done():
		return ErrClosed
	case <-timer.C:
		return ErrNotReady
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrNotReady, ctx.Err())
	}
}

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
