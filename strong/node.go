package strong

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
)

const (
	// maxInputs is how many inputs wait for the step, and how many frames for each lane.
	maxInputs = 1024
	// handOverTime is how long Close waits for others to take over.
	handOverTime = time.Second
	// stepPatience is how long a caller whose time is up waits for the step, which may hang in a read.
	stepPatience = 500 * time.Millisecond
)

// Disc is a store that is safe for concurrent use, and can be written.
type Disc interface {
	store.Store
	Write(b store.Batch) error
}

// Port carries frames between the nodes, by their names. It may lose them.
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

	inputs chan Input
	writes chan store.Batch
	lanes  [2]chan Frame
	lastID atomic.Uint64
	// waiting has a chan Reply for each call's ID. Whoever removes one decides how the call ends.
	waiting sync.Map

	leave   sync.Once
	ended   chan struct{}
	working sync.WaitGroup
}

var _ Caller = (*Node)(nil)

// Start starts a node. Report is told its events; it must return soon, and not call the node.
func Start(cfg Config, disc Disc, port Port, report func(shard.Event)) (*Node, error) {
	core, err := NewCore(cfg, disc)
	if err != nil {
		return nil, err
	}
	n := &Node{
		core: core, began: time.Now(), report: report,
		inputs: make(chan Input, maxInputs), writes: make(chan store.Batch, 1), ended: make(chan struct{}),
	}
	for lane := range n.lanes {
		n.lanes[lane] = make(chan Frame, maxInputs)
		n.working.Go(func() {
			for f := range n.lanes[lane] {
				_ = port.Send(f.To, f.Lane, f.Payload) // what is lost is sent again
			}
		})
	}
	n.working.Go(func() {
		for b := range n.writes {
			n.tell(Written{disc.Write(b)}, nil)
		}
	})
	n.working.Go(n.run)
	port.Listen(func(from string, _ int, payload []byte) { n.tell(Arrived{from, payload}, nil) })
	return n, nil
}

// Now implements Caller.
func (n *Node) Now() time.Duration { return time.Since(n.began) }

// Call implements Caller. When the context is cancelled, its error is added to the reply's.
func (n *Node) Call(ctx context.Context, call Call) Reply {
	if call.Timeout == 0 {
		call.Timeout = timeoutOf(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, call.Timeout)
	defer cancel()
	call.ID = n.lastID.Add(1)
	replied := make(chan Reply, 1)
	n.waiting.Store(call.ID, replied)
	if ctx.Err() != nil || !n.tell(call, ctx.Done()) {
		n.waiting.Delete(call.ID)
		return Reply{Err: cmp.Or(ctx.Err(), kv.ErrClosed)}
	}
	select {
	case r := <-replied:
		return r
	case <-n.ended: // the step has answered all calls that it has seen
		n.reply(Reply{ID: call.ID, Err: kv.ErrClosed})
		return <-replied
	case <-ctx.Done():
		return n.cancel(ctx, call, replied)
	}
}

// Status returns where the node stands.
func (n *Node) Status(ctx context.Context) (Status, error) {
	answer := make(inquiry, 1)
	n.tell(answer, ctx.Done())
	select {
	case s := <-answer:
		return s, nil
	case <-n.ended:
		return Status{}, kv.ErrClosed
	case <-ctx.Done():
		return Status{}, ctx.Err()
	}
}

type inquiry chan Status

func (q inquiry) enter(c *Core) { q <- c.Status() }

// Close hands the node's leaderships over, and ends it. It waits for a write that is under way: close
// a disc that hangs first.
func (n *Node) Close() {
	n.leave.Do(func() { n.tell(Leave{}, nil) })
	n.working.Wait()
}

// cancel asks the step whether a call whose context has ended was proposed.
func (n *Node) cancel(ctx context.Context, call Call, replied chan Reply) (r Reply) {
	patience, stop := context.WithTimeout(context.WithoutCancel(ctx), stepPatience)
	defer stop()
	n.tell(Cancel{call.ID}, patience.Done())
	select {
	case r = <-replied:
	case <-patience.Done():
		r = Reply{ID: call.ID, Err: kv.ErrNotReady}
		if call.Request != nil {
			r.Err = &OutcomeUnknownError{}
		}
		n.reply(r)
		r = <-replied
	}
	if r.Err != nil && errors.Is(ctx.Err(), context.Canceled) {
		r.Err = errors.Join(r.Err, ctx.Err())
	}
	return r
}

func (n *Node) tell(in Input, giveUp <-chan struct{}) bool {
	select {
	case n.inputs <- in:
		return true
	case <-n.ended:
	case <-giveUp:
	}
	return false
}

func (n *Node) run() {
	ticker := time.NewTicker(shard.TickInterval)
	defer ticker.Stop()
	var inputs []Input
	for stayed := n.Now(); ; inputs = n.gather(inputs[:0], ticker.C) {
		n.do(n.core.Step(shard.Now{Wall: shard.Time(time.Now().UnixNano()), Mono: n.Now()}, inputs...))
		clear(inputs)
		if !n.core.host.IsLeaving {
			stayed = n.Now()
		} else if !n.core.IsNeeded() || n.Now()-stayed > handOverTime {
			break
		}
	}
	n.do(Effects{Replies: n.core.Close()})
	close(n.ended)
	close(n.writes)
	for _, lane := range n.lanes {
		close(lane)
	}
}

// gather waits for an input, and takes all others that are there.
func (n *Node) gather(inputs []Input, ticks <-chan time.Time) []Input {
	select {
	case <-ticks:
		inputs = append(inputs, Tick{})
	case in := <-n.inputs:
		inputs = append(inputs, in)
	}
	for range len(n.inputs) {
		inputs = append(inputs, <-n.inputs)
	}
	return inputs
}

func (n *Node) do(e Effects) {
	if e.Write != nil {
		n.writes <- *e.Write
	}
	for _, f := range e.Frames {
		select {
		case n.lanes[f.Lane] <- f:
		default: // lost, as in a network that is full
		}
	}
	for _, r := range e.Replies {
		n.reply(r)
	}
	for _, event := range e.Events {
		n.report(event)
	}
}

func (n *Node) reply(r Reply) {
	if replied, ok := n.waiting.LoadAndDelete(r.ID); ok {
		replied.(chan Reply) <- r
	} else if r.View != nil {
		r.View.Close()
	}
}
