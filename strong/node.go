package strong

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
)

const (
	// maxInputs is how many inputs wait for the step, and how many frames for each lane.
	maxInputs = 1024
	// transferTimeout is how long Close waits for others to take over.
	transferTimeout = time.Second
	// resumeTimeout is how long the step gives way to callers that it has answered.
	resumeTimeout = 2 * time.Millisecond
	// stepTimeout is how long a caller whose time is up waits for the step, which may hang in a read.
	stepTimeout = 500 * time.Millisecond
)

// Disk is a store that is safe for concurrent use, and can be written.
type Disk interface {
	store.Store
	Write(b store.Batch) error
}

// Port carries frames between the nodes, by their names. It may lose them. Send does not keep the payload.
type Port interface {
	Send(to string, lane int, payload []byte) error
	Listen(receive func(from string, lane int, payload []byte))
}

// Node is a Core at work. One goroutine steps, one writes, and one for each lane sends; Close ends
// them. It is safe for concurrent use.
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

	leave   sync.Once
	ended   chan struct{}
	working sync.WaitGroup
}

var _ Caller = (*Node)(nil)

// Start starts a node. Report is told its events; it must return soon, and not call the node.
func Start(cfg Config, disk Disk, port Port, report func(shard.Event)) (*Node, error) {
	core, err := NewCore(cfg, disk)
	if err != nil {
		return nil, err
	}
	n := &Node{
		core: core, began: time.Now(), report: report, wakeTimer: newWakeTimer(),
		inputs: make(chan Input, maxInputs), writes: make(chan store.Batch, 1), ended: make(chan struct{}),
		callers: callers{waiting: map[uint64]*caller{}, resumed: make(chan struct{}, 1)},
	}
	for lane := range n.lanes {
		n.lanes[lane] = make(chan Frame, maxInputs)
		n.working.Go(func() {
			for f := range n.lanes[lane] {
				_ = port.Send(f.To, f.Lane, f.Payload) // what is lost is sent again
				core.outbox.pool.put(f)
			}
		})
	}
	n.working.Go(func() {
		for b := range n.writes {
			n.enqueue(Written{disk.Write(b)}, nil)
		}
	})
	n.working.Go(n.run)
	port.Listen(func(from string, _ int, payload []byte) { n.enqueue(Arrived{from, payload}, nil) })
	return n, nil
}

// Now implements Caller.
func (n *Node) Now() time.Duration { return time.Since(n.began) }

// Call implements Caller. When the context is cancelled, its error is added to the reply's.
func (n *Node) Call(ctx context.Context, call Call) Reply {
	if call.Timeout == 0 {
		call.Timeout = timeoutOf(ctx)
	}
	if err := ctx.Err(); err != nil || call.Timeout < 0 {
		return Reply{Err: cmp.Or(err, context.DeadlineExceeded)}
	}
	if call.IsGuess && call.Shard == Data {
		if r, ok := n.lastView.get(n.Now()); ok {
			return r
		}
	}
	if call.isBatchable() {
		began := n.Now()
		if r := n.readInBatch(ctx); r.View != nil {
			return r
		}
		call.Timeout = max(call.Timeout-(n.Now()-began), 1)
	}
	return n.call(ctx, call, nil)
}

// readInBatch returns a view for a linearizable read of the data, unless anything goes wrong.
func (n *Node) readInBatch(ctx context.Context) Reply {
	p, isFirst := n.batcher.join()
	if isFirst {
		return n.call(ctx, Call{Shard: Data, Timeout: readBatchTimeout}, p)
	}
	return p.await(ctx, &n.callers)
}

// call takes a call to the step, for a party if one is given.
func (n *Node) call(ctx context.Context, call Call, p *readBatch) Reply {
	var c *caller
	call.ID, c = n.callers.register(call.Timeout, p)
	defer n.callers.recycle(c)
	var in Input
	if p != nil {
		in = batchCall{call, p}
	} else {
		in = call
	}
	if err := n.submit(ctx, in, c); err != nil {
		return n.finish(c, Reply{ID: call.ID, Err: err})
	}
	select {
	case r := <-c.replied:
		return r
	case <-n.ended: // the step has answered all calls that it has seen
		return n.finish(c, Reply{ID: call.ID, Err: kv.ErrClosed})
	case <-ctx.Done():
	case <-c.timer.C:
	}
	return n.cancel(ctx, call, c)
}

// Status returns where the node stands.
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

// Close hands the node's leaderships over, and ends it. It waits for a write that is under way: close
// a disc that hangs first.
func (n *Node) Close() {
	n.leave.Do(func() { n.enqueue(Leave{}, nil) })
	n.working.Wait()
}

func (n *Node) submit(ctx context.Context, call Input, c *caller) error {
	select {
	case n.inputs <- call: // much cheaper than the choice below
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

// finish ends a call with a reply, unless the step was quicker.
func (n *Node) finish(c *caller, r Reply) Reply {
	n.callers.reply(r)
	return <-c.replied
}

// cancel asks the step whether a call whose time is up was proposed.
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

func (n *Node) run() {
	ticker := time.NewTicker(shard.TickInterval)
	defer ticker.Stop()
	defer n.wakeTimer.timer.Stop()
	var inputs []Input
	var e Effects
	for leavingSince := n.Now(); ; inputs = n.nextInputs(inputs[:0], &e, ticker.C) {
		e = n.core.Step(shard.Now{Wall: shard.Time(time.Now().UnixNano()), Mono: n.Now()}, inputs...)
		n.perform(e)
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

// nextInputs waits for an input, unless the last step wants the next at once, and takes all that are there.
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

// awaitResumed lets those who were answered run, so that the next step has their next calls too.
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
		default: // lost, as in a network that is full
		}
	}
	n.updateCachedView(e.Replies)
	for _, r := range e.Replies {
		n.callers.reply(r)
	}
	for _, event := range e.Events {
		n.report(event)
	}
}

// updateCachedView comes before the replies of a step: who is answered must find its own write in the showcase.
func (n *Node) updateCachedView(replies []Reply) {
	data, now := n.core.group(Data), n.core.host.Now.Mono
	if slices.ContainsFunc(replies, func(r Reply) bool { return r.Answer.Verdict != 0 }) {
		n.lastView.set(data.localReply(), now)
	} else if n.lastView.isOutdated(data.version(), now) {
		n.lastView.set(Reply{}, now)
	}
}
