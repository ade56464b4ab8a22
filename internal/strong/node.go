package strong

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

const (
	// maxInputs is the capacity of the input queue, and of each lane's queue of outgoing frames.
	maxInputs = 1024
	// transferTimeout is how long Close waits for leadership to move to other nodes.
	transferTimeout = time.Second
	// resumeTimeout is how long the event loop yields to callers that it has just answered.
	resumeTimeout = 2 * time.Millisecond
	// stepTimeout is how long a timed-out caller waits for the event loop to say what became of its
	// call. The loop may be blocked in a disk read.
	stepTimeout = 500 * time.Millisecond
)

// Disk is a writable store that is safe for concurrent use.
type Disk interface {
	store.Store
	Write(b store.Batch) error
}

// Port carries frames between nodes, which are addressed by name. It may lose frames. Send must not
// retain the payload.
type Port interface {
	Send(to string, lane int, payload []byte) error
	Listen(receive func(from string, lane int, payload []byte))
}

// Node runs a Core in real time. One goroutine runs the event loop, one writes to the disk, and one
// per lane sends frames; Close stops them all. A Node is safe for concurrent use.
type Node struct {
	core   *Core
	began  time.Time
	report func(shard.Event)

	inputs    chan Input
	writes    chan store.Batch
	lanes     [2]chan Frame
	wakeTimer wakeTimer
	callers   callers
	batcher   readBatcher
	lastView  viewCache

	throttle *store.Throttle
	// coreBytes is what the core kept in memory at measuredTick.
	coreBytes    atomic.Int64
	measuredTick int
	// frameBytes is the size of the frames in lanes.
	frameBytes atomic.Int64

	leave   sync.Once
	ended   chan struct{}
	working sync.WaitGroup
}

var _ Caller = (*Node)(nil)

// Start starts a node. The event loop calls report for each event, so report must return quickly
// and must not call the node.
func Start(cfg Config, disk Disk, port Port, report func(shard.Event)) (*Node, error) {
	core, err := NewCore(cfg, disk)
	if err != nil {
		return nil, err
	}
	n := &Node{
		core: core, began: time.Now(), report: report, wakeTimer: newWakeTimer(),
		inputs: make(chan Input, maxInputs), writes: make(chan store.Batch, 1), ended: make(chan struct{}),
		callers:  callers{waiting: map[uint64]*caller{}, resumed: make(chan struct{}, 1)},
		throttle: cfg.Throttle,
	}
	for lane := range n.lanes {
		n.lanes[lane] = make(chan Frame, maxInputs)
		n.working.Go(func() {
			for f := range n.lanes[lane] {
				_ = port.Send(f.To, f.Lane, f.Payload) // the protocols resend what is lost
				n.frameBytes.Add(-int64(len(f.Payload)))
				core.outbox.pool.put(f)
			}
		})
	}
	n.working.Go(func() {
		for b := range n.writes {
			n.enqueue(Written{disk.Write(b)}, nil)
		}
	})
	n.working.Go(func() {
		defer cfg.Memory.Track(memlimit.Storage, n.coreBytes.Load)()
		defer cfg.Memory.Track(memlimit.Network, n.frameBytes.Load)()
		n.run()
	})
	port.Listen(func(from string, _ int, payload []byte) { n.enqueue(Arrived{from, payload}, nil) })
	return n, nil
}

// Now implements Caller.
func (n *Node) Now() time.Duration { return time.Since(n.began) }

// Call implements Caller. If the context is cancelled, its error is joined to that of the reply.
func (n *Node) Call(ctx context.Context, call Call) (r Reply) {
	if call.Timeout == 0 {
		call.Timeout = timeoutOf(ctx)
	}
	switch err := ctx.Err(); {
	case err != nil || call.Timeout < 0:
		return Reply{Err: cmp.Or(err, context.DeadlineExceeded)}
	case call.IsGuess && call.Shard == Data:
		r = n.lastView.get(n.Now())
	case call.isBatchable():
		began := n.Now()
		if r = n.readInBatch(ctx); r.View == nil {
			call.Timeout = max(call.Timeout-(n.Now()-began), 1)
		}
	}
	if r.View == nil {
		r = n.call(ctx, call)
	}
	if r.View != nil && r.remote == nil && n.throttle.IsActive() {
		r.View = r.View.Throttled(n.throttle)
	}
	return r
}

// readInBatch performs a linearizable read of the data shard as part of a read batch. The reply has
// no view if anything went wrong.
func (n *Node) readInBatch(ctx context.Context) Reply {
	p, isFirst := n.batcher.join()
	if isFirst {
		return n.call(ctx, Call{Shard: Data, Timeout: readBatchTimeout, batch: p})
	}
	return p.await(ctx, &n.callers)
}

// call submits a call to the event loop and waits for its reply.
func (n *Node) call(ctx context.Context, call Call) Reply {
	var c *caller
	call.ID, c = n.callers.register(call.Timeout, call.batch)
	defer n.callers.recycle(c)
	if err := n.submit(ctx, call, c); err != nil {
		return n.finish(c, Reply{ID: call.ID, Err: err})
	}
	select {
	case r := <-c.replied:
		return r
	case <-n.ended: // the event loop has answered every call that it saw
		return n.finish(c, Reply{ID: call.ID, Err: kv.ErrClosed})
	case <-ctx.Done():
	case <-c.timer.C:
	}
	return n.cancel(ctx, call, c)
}

// Status returns the node's current status.
func (n *Node) Status(ctx context.Context) (Status, error) {
	answer := make(statusQuery, 1)
	n.enqueue(answer, ctx.Done())
	select {
	case s := <-answer:
		return s, nil
	case <-n.ended:
		return Status{}, kv.ErrClosed
	case <-ctx.Done():
		return Status{}, ctx.Err()
	}
}

type statusQuery chan Status

func (q statusQuery) applyTo(c *Core) { q <- c.Status() }

// Close transfers the node's leaderships to other nodes and stops it. It waits for a disk write in
// flight, so close a hung disk first.
func (n *Node) Close() {
	n.leave.Do(func() { n.enqueue(Leave{}, nil) })
	n.working.Wait()
}

func (n *Node) submit(ctx context.Context, call Input, c *caller) error {
	select {
	case n.inputs <- call: // much cheaper than the full select below
		return nil
	default:
	}
	select {
	case n.inputs <- call:
		return nil
	case <-n.ended:
		return kv.ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	case <-c.timer.C:
		return context.DeadlineExceeded
	}
}

// finish completes a call with r, unless the event loop has replied first, and returns the reply
// that won.
func (n *Node) finish(c *caller, r Reply) Reply {
	n.callers.reply(r)
	return <-c.replied
}

// cancel gives up on a call whose context or timeout has expired. It asks the event loop for the
// final reply, because only the loop knows whether a write was already proposed.
func (n *Node) cancel(ctx context.Context, call Call, c *caller) (r Reply) {
	grace, stop := context.WithTimeout(context.WithoutCancel(ctx), stepTimeout)
	defer stop()
	n.enqueue(Cancel{call.ID}, grace.Done())
	select {
	case r = <-c.replied:
	case <-grace.Done():
		r = Reply{ID: call.ID, Err: kv.ErrNotReady}
		if call.Request != nil {
			r.Err = &OutcomeUnknownError{}
		}
		r = n.finish(c, r)
	}
	if r.Err != nil && errors.Is(ctx.Err(), context.Canceled) {
		r.Err = errors.Join(r.Err, ctx.Err())
	}
	return r
}

func (n *Node) enqueue(in Input, giveUp <-chan struct{}) {
	select {
	case n.inputs <- in:
	case <-n.ended:
	case <-giveUp:
	}
}

// run is the event loop.
func (n *Node) run() {
	ticker := time.NewTicker(shard.TickInterval)
	defer ticker.Stop()
	defer n.wakeTimer.timer.Stop()
	var inputs []Input
	var e Effects
	for leavingSince := n.Now(); ; inputs = n.nextInputs(inputs[:0], &e, ticker.C) {
		e = n.core.Step(shard.Now{Wall: shard.Time(time.Now().UnixNano()), Mono: n.Now()}, inputs...)
		n.perform(e)
		n.measure()
		clear(inputs)
		if !n.core.host.IsLeaving {
			leavingSince = n.Now()
		} else if !n.core.IsNeeded() || n.Now()-leavingSince > transferTimeout {
			break
		}
	}
	n.perform(Effects{Replies: n.core.Close()})
	n.lastView.set(Reply{}, 0)
	close(n.ended)
	close(n.writes)
	for _, lane := range n.lanes {
		close(lane)
	}
}

// nextInputs returns all queued inputs. It blocks for the first one unless the last step asked to
// be followed immediately.
func (n *Node) nextInputs(inputs []Input, last *Effects, ticks <-chan time.Time) []Input {
	now := n.Now()
	isDue := last.Wake != 0 && last.Wake <= now
	if isDue || len(last.Replies) > 1 || n.callers.resuming.Load() > 1 {
		inputs = n.awaitResumed(inputs)
	}
	if isDue || len(inputs) > 0 {
		select {
		case <-ticks:
			inputs = append(inputs, Tick{})
		default:
		}
		return n.takeQueued(inputs)
	}
	if last.Wake != 0 {
		n.wakeTimer.set(last.Wake, n.Now())
	}
	select {
	case <-ticks:
		inputs = append(inputs, Tick{})
	case <-n.wakeTimer.timer.C:
		inputs = n.wakeTimer.fired(inputs)
	case in := <-n.inputs:
		inputs = append(inputs, in)
	}
	return n.takeQueued(inputs)
}

// awaitResumed yields to the callers that were just answered, so that their next calls can share
// the next step.
func (n *Node) awaitResumed(inputs []Input) []Input {
	for now := n.Now(); n.callers.resuming.Load() > 0; {
		n.wakeTimer.set(now+resumeTimeout, now)
		select {
		case <-n.callers.resumed:
		case <-n.wakeTimer.timer.C:
			return n.wakeTimer.fired(inputs)
		}
	}
	return inputs
}

func (n *Node) takeQueued(inputs []Input) []Input {
	for range len(n.inputs) {
		inputs = append(inputs, <-n.inputs)
	}
	return inputs
}

func (n *Node) perform(e Effects) {
	if e.Write != nil {
		n.writes <- *e.Write
	}
	for _, f := range e.Frames {
		select {
		case n.lanes[f.Lane] <- f:
			n.frameBytes.Add(int64(len(f.Payload)))
		default: // the queue is full: drop the frame, as a congested network would
		}
	}
	if n.core.multi == nil {
		n.updateCachedView(e.Replies)
	}
	for _, r := range e.Replies {
		n.callers.reply(r)
	}
	for _, event := range e.Events {
		n.report(event)
	}
}

// updateCachedView refreshes or clears lastView. It must run before the replies of a step are
// delivered, so that a caller's next optimistic read sees its own write.
func (n *Node) updateCachedView(replies []Reply) {
	data, now := n.core.group(Data), n.core.host.Now.Mono
	if slices.ContainsFunc(replies, func(r Reply) bool { return r.Answer.Verdict != 0 }) {
		n.lastView.set(data.localReply(), now)
	} else if n.lastView.isOutdated(data.version(), now) {
		n.lastView.set(Reply{}, now)
	}
}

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

// viewCache holds the view of the data shard after the latest write that this node answered, so
// that the next optimistic read does not have to wait for the event loop. It is safe for concurrent
// use.
type viewCache struct {
	mu sync.RWMutex // guards the fields below
	// reply is what a local read returned at the time since. It has no view if the cache is empty.
	reply Reply
	since time.Duration
}

// set replaces the cached reply and closes the previous view.
func (c *viewCache) set(r Reply, now time.Duration) {
	c.mu.Lock()
	before := c.reply.View
	c.reply, c.since = r, now
	c.mu.Unlock()
	if before != nil {
		before.Close()
	}
}

// isOutdated reports whether a view is cached that is not at version v, or is at least a tick old.
func (c *viewCache) isOutdated(v shard.Version, now time.Duration) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.reply.View != nil && (c.reply.View.Version() != v || now-c.since >= shard.TickInterval)
}

// get returns a reply for an optimistic read. It has no view unless the cached one is recent enough.
func (c *viewCache) get(now time.Duration) Reply {
	c.mu.RLock()
	defer c.mu.RUnlock()
	r, age := c.reply, max(now-c.since, 0)
	if r.View == nil || age >= shard.TickInterval || r.Staleness == NeverConfirmed {
		return Reply{}
	}
	return Reply{View: r.View.Share(), Staleness: r.Staleness + age, Time: r.Time + shard.Time(age)}
}

// wakeTimer wakes the event loop. It is only ever moved earlier, never postponed or stopped,
// because an unnecessary step is cheaper than resetting the timer.
type wakeTimer struct {
	timer *time.Timer
	// due is when the timer fires, or 0 if it is not running.
	due time.Duration
}

func newWakeTimer() wakeTimer { return wakeTimer{timer: time.NewTimer(0), due: 1} }

// set makes the timer fire no later than due.
func (a *wakeTimer) set(due, now time.Duration) {
	if a.due == 0 || due < a.due {
		a.due = due
		a.timer.Reset(due - now)
	}
}

// fired records that the timer has fired and appends a Woken to the inputs of the next step.
func (a *wakeTimer) fired(inputs []Input) []Input {
	a.due = 0
	return append(inputs, Woken{})
}
