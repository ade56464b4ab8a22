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

	"github.com/kvnode/kvnode/engine/internal/busykeys"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/kv"
)

// Engine runs one incarnation of a node: the API, and the goroutines around a Core. Safe for
// concurrent use.
//
// It owns the event loop, the goroutines that run handlers and shadows for the merger, one that
// maintains indexes, one that writes to disk, and short-lived ones that load modules and pass on routes. Close
// stops and awaits them all.
type Engine struct {
	shared *sharedState
	loop   *eventLoop
	peers  Peers
	inputs chan Input
	jobs   chan Job  // the merger's jobs; large enough that sending never blocks
	saves  chan Save // only one is in progress at a time, so sending never blocks
	wake   chan struct{}
	ended  chan Ending
	opened time.Time
	// isDriven is set if a Driver runs the engine, so that nothing happens while a call waits for time.
	isDriven bool
	// largeBytes is redis.LargeBytes, except in simulations.
	largeBytes int
	// isStopping is set by FinishRequests.
	isStopping atomic.Bool

	settling     settling
	busyKeys     busykeys.Tracker
	redisReaders sync.Pool
	batchRunners sync.Pool

	ctx     context.Context //nolint:containedctx // the engine's own lifetime, which its goroutines share
	cancel  context.CancelFunc
	looping sync.WaitGroup
	work    sync.WaitGroup

	// routes holds addresses not yet passed to the network. routesMu serializes passing them.
	routes   atomic.Pointer[[]string]
	routesMu sync.Mutex

	moving sync.Mutex // held while the keys of a renamed table are moved

	writers     atomic.Int64  // number of writers waiting for acks
	resuming    atomic.Int64  // those that are answered but have yet to run; see write_wait.go
	failedBatch atomic.Uint64 // number of the last disk batch that failed

	untrackMemory func()

	savesOnce sync.Once
	readyOnce sync.Once
	ready     chan struct{}
}

// Ending says why an engine must be closed: for a restart, or permanently with an error.
type Ending struct {
	// Restart asks for a new incarnation with this one's carried state.
	Restart bool
	// Exit asks for the process to exit. A peer has all of its data.
	Exit bool
	// Empty asks for the data on disk to be set aside, and for a new incarnation without carried
	// state; see StartEmpty.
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
		direct.ListenDirect(e.loop.arrive)
	} else {
		peers.Listen(func(from string, _ int, payload []byte) {
			e.shared.loadForFrame(payload)
			e.post(Arrived{From: from, Payload: payload})
		})
	}
	for range maxHandlerRuns {
		e.work.Go(e.merge)
	}
	e.work.Go(e.maintainIndexes)
	e.work.Go(e.keepJournal)
	e.work.Go(e.saveAll)
	e.looping.Go(e.loop.run)
	return e, nil
}

// newEngine builds an incarnation without starting it. The error names the invalid field of cfg.
func newEngine(cfg Config, resolver Resolver) (*Engine, error) {
	cfg = cfg.withDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	e := &Engine{
		inputs: make(chan Input, inputBacklog),
		jobs:   make(chan Job, maxHandlerRuns),
		saves:  make(chan Save, 1),
		wake:   make(chan struct{}, 1),
		ended:  make(chan Ending, 1),
		opened: cfg.Now(),
		ready:  make(chan struct{}),
	}
	e.largeBytes = redis.LargeBytes
	e.ctx, e.cancel = context.WithCancel(context.Background())
	e.loop, e.shared = newEventLoop(e, cfg, resolver)
	e.untrackMemory = e.shared.trackMemory()
	return e, nil
}

// Ended delivers at most one Ending. The engine keeps running until Close is called.
func (e *Engine) Ended() <-chan Ending { return e.ended }

// Done returns a channel that is closed when Close begins.
func (e *Engine) Done() <-chan struct{} { return e.ctx.Done() }

// NetworkLost tells the engine that payloads may have been lost, which triggers repair at once.
func (e *Engine) NetworkLost() { e.post(Lost{}) }

// Heard tells the engine that part of a payload has arrived from a node. This shows that the node
// is alive while its heartbeats are queued behind a large payload.
func (e *Engine) Heard(from string, lane int) { e.post(Heard{From: from, Lane: lane}) }

// Close notifies the peers, stops all goroutines, and closes the loaded modules. It returns the
// state for the next incarnation in this process.
func (e *Engine) Close() (*CarriedState, error) {
	if e.isStopping.Load() {
		e.sayBye()
	}
	e.post(Leave{})
	e.cancel()
	e.looping.Wait()
	e.savesOnce.Do(func() { close(e.saves) })
	e.work.Wait()
	for _, t := range e.shared.store.sortedTables() {
		t.log.Close()
	}
	e.shared.flushJournal()
	e.untrackMemory()
	carried, err := e.loop.finish()
	return carried, errors.Join(err, e.shared.loader.close())
}

func (e *Engine) perform(effect Effect) {
	switch f := effect.(type) {
	case Transmit:
		e.transmit(f)
	case RunHandler:
		e.jobs <- f.Job
	case ShadowConflict:
		e.work.Go(func() { e.shadow(f) })
	case *runBatches:
		e.work.Go(func() { e.runJobs(f.jobs) })
	case reduceHistory:
		e.work.Go(func() { e.reduceHistory(f) })
	case moveValues:
		e.work.Go(e.shared.moveValues)
	case settleQuiet:
		e.work.Go(e.settleQuiet)
	case *transferLoad:
		e.work.Go(func() { e.post(f.perform()) })
	case purgeErased:
		e.work.Go(e.shared.purge)
	case PrepareHandlers:
		e.work.Go(e.prepare)
	case SetRoutes:
		e.routes.Store(&f.Addrs)
		e.work.Go(e.setRoutes)
	case Save:
		e.saves <- f
	case Restart:
		e.end(Ending{Restart: !f.Exit, Exit: f.Exit, Reason: f.Reason})
	case StartEmpty:
		e.end(Ending{Empty: true, Reason: f.Reason})
	case Stop:
		e.end(Ending{Err: f.Err})
	}
}

// saveAll writes the batches until the loop has stopped.
func (e *Engine) saveAll() {
	for f := range e.saves {
		e.save(f)
	}
}

func (e *Engine) save(f Save) {
	e.shared.journal.log.Sync() // the batch may overwrite the only other copy of what lost a merge
	if store := e.shared.cfg.Reports; store != nil {
		store.Sync()
	}
	err := f.Write()
	if err != nil {
		e.failedBatch.Store(f.Number) // for Close, since the loop may have exited
	}
	e.enqueue(Saved{Number: f.Number, Err: err})
	if e.writers.Load() > 1 { // the loop lets more of them join the next batch
		e.wakeLoop()
		return
	}
	e.loop.stepIfFree()
}

func (e *Engine) transmit(f Transmit) {
	if f.To == "" {
		e.check("broadcast", e.peers.Broadcast(f.Lane, f.Payload))
		e.recycle(f.Payload) // not after Send, where several effects may share the payload
		return
	}
	e.check("send", e.peers.Send(f.To, f.Lane, f.Payload))
}

// recycle lets the network reuse the memory of a mutation frame that has been broadcast or applied.
// Replicas copy what they keep of it. Other kinds of frame may be referred to after their step.
func (e *Engine) recycle(frame []byte) {
	if r, ok := e.peers.(recyclingPeers); ok && len(frame) > 1 && frameKind(frame[1]) == frameMutations {
		r.Recycle(frame)
	}
}

// check reports the failure of an effect as an event. Repair makes up for frames that were not
// sent.
func (e *Engine) check(op string, err error) {
	if err != nil && e.ctx.Err() == nil {
		e.shared.cfg.Events(Event{Kind: EventError, Err: fmt.Errorf("%s: %w", op, err)})
	}
}

// merge runs the merger's jobs until the engine closes. It is a long-lived worker because a new
// goroutine would spend more time growing its stack than running a small handler.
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
	v, err := e.shared.runCounted(e.ctx, job)
	if err == nil {
		e.shared.noteVerdict(job, v)
	}
	e.post(handlerFinished{job: job, view: v, err: err})
}

func (e *Engine) shadow(f ShadowConflict) {
	v, err := e.shared.runCounted(e.ctx, f.Job)
	e.post(shadowFinished{job: f.Job, live: e.shared.loader.liveInShapeOf(e.ctx, f, v), view: v, err: err})
}

func (e *Engine) prepare() {
	e.check("prepare handlers", e.prepareHandlers(e.ctx))
	e.check("renew built-in handlers", e.upgradeBuiltins(e.ctx))
}

// prepareHandlers loads the active modules, and notifies the watchers of conflicts whose handler
// has become available or unavailable.
func (e *Engine) prepareHandlers(ctx context.Context) error {
	changed, err := e.shared.loader.prepare(ctx)
	for _, t := range e.shared.store.tablesWithHandlers() {
		e.shared.noteStamps(t)
		if rec, ok := e.shared.store.handler(t); ok && slices.Contains(changed, moduleOf(rec)) {
			t.log.Rejudge(t.conflicts()...)
		}
	}
	return err
}

// setRoutes passes the latest addresses to the network. It may block on disk or network I/O.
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

// AwaitReady waits until this node has caught up with its peers. It returns ErrNotReady after
// AckTimeout.
func (e *Engine) AwaitReady(ctx context.Context) error {
	if e.ctx.Err() != nil {
		return kv.ErrClosed
	}
	if e.Ready() {
		return nil
	}
	timer := time.NewTimer(e.shared.cfg.AckTimeout)
	defer timer.Stop()
	select {
	case <-e.ready:
		return nil
	case <-e.ctx.Done():
		return kv.ErrClosed
	case <-timer.C:
		return e.shared.errNotReady()
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", e.shared.errNotReady(), ctx.Err())
	}
}

// inputBacklog bounds the inputs queued for the step. When it is full the network blocks, and
// whatever the network then drops is repaired.
const inputBacklog = 1024

// post queues an input for the step, and wakes the loop. It blocks while the queue is full.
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

// interruption returns the error of a call whose ctx is done. If the engine has closed too, a select chooses between
// the two at random. Both cases must then give the same error, or a simulation would not replay.
func (e *Engine) interruption(ctx context.Context) error {
	if e.ctx.Err() != nil {
		return kv.ErrClosed
	}
	return ctx.Err()
}

// awaitStep returns once a step has seen all earlier changes of the store, or ctx is done.
func (e *Engine) awaitStep(ctx context.Context) {
	for range 2 { // the second barrier is reached only after the step of the first has finished
		reached := make(barrier)
		e.post(reached)
		select {
		case <-reached:
		case <-ctx.Done():
		case <-e.ctx.Done():
		}
	}
}

// wakeLoop makes the event loop run a step, which consumes the inputs and sends local writes.
func (e *Engine) wakeLoop() {
	select {
	case e.wake <- struct{}{}:
	default:
	}
}

// stepInputs bounds the inputs of one step.
const stepInputs = 256

// eventLoop runs the steps of an Engine, and is the only part of it that holds the Core. A step runs on
// the loop's own goroutine, or on the one that has received a frame or written a batch. Inputs are dequeued under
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
	case lane == LaneFast:
		l.stepIfFree()
	default:
		l.engine.wakeLoop()
	}
}

// stepIfFree runs a step on the caller's goroutine, or wakes the loop if one is running.
func (l *eventLoop) stepIfFree() {
	if !l.mu.TryLock() {
		l.engine.wakeLoop()
		return
	}
	defer l.mu.Unlock()
	l.stepLocked(Flush{})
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
