package strong

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong/shard"
)

// Caller is a node as its clients see it.
type Caller interface {
	// Call waits for the reply. It chooses the ID.
	Call(ctx context.Context, call Call) Reply
	// Now reads a monotonic clock.
	Now() time.Duration
}

// Client asks one shard at one node. Its methods end with their context, and after DefaultTimeout if
// that has no deadline. They are safe for concurrent use if the Caller is.
type Client struct {
	Node  Caller
	Shard shard.ID
}

// View returns the shard at one version, to be closed, and how stale that is at most.
func (c Client) View(ctx context.Context, r Read) (*shard.View, time.Duration, error) {
	timeout := timeoutOf(ctx)
	if timeout <= 0 {
		return nil, 0, context.DeadlineExceeded
	}
	reply := c.Node.Call(ctx, Call{Shard: c.Shard, Timeout: timeout, Read: r})
	return reply.View, reply.Staleness, reply.Err
}

// Write applies writes, which are in the order of their keys, and returns their version. The error is
// kv.ErrConflict unless all conditions hold. It waits for marks that are in its way.
func (c Client) Write(ctx context.Context, conditions []shard.Read, writes ...shard.Write) (shard.Version, error) {
	return c.newOperation(ctx).write(ctx, conditions, writes)
}

// WriteByGuess is Write for one write and one condition, which a function makes of this node's copy as it is; see
// [TxOptions]. It is not done, and has written nothing, if that copy is old, the function declines, or the condition fails.
func (c Client) WriteByGuess(ctx context.Context, prepare func(*shard.View) (shard.Read, shard.Write, bool)) (_ shard.Version, isDone bool, _ error) {
	e := c.newOperation(ctx)
	view, _ := e.recentView(ctx) // the transaction that follows meets the error too, if it matters
	if view == nil {
		return 0, false, nil
	}
	condition, w, ok := prepare(view)
	view.Close()
	if isValid := ok && w.Validate() == nil; !isValid {
		return 0, false, nil
	}
	version, err := e.write(ctx, []shard.Read{condition}, []shard.Write{w})
	return version, e.last.Verdict != shard.Stale, err
}

func (e *operation) write(ctx context.Context, conditions []shard.Read, writes []shard.Write) (shard.Version, error) {
	for {
		err := e.request(ctx, shard.Request{Reads: conditions, Writes: writes})
		if err == nil {
			return e.last.Version, nil
		}
		if e.last.Verdict != shard.Blocked {
			return 0, err
		}
		if err := e.awaitUnlock(ctx); err != nil {
			return 0, err
		}
	}
}

// Changes waits until this node's copy is beyond a version, visits what has changed since, and returns
// the version to go on from, here or at any other node. If nothing changes in time that is the same.
// The error is a *shard.CompactedError when the change log begins later.
func (c Client) Changes(ctx context.Context, after shard.Version, visit func(shard.Entry)) (shard.Version, error) {
	view, _, err := c.View(ctx, Read{Local: true, AtLeast: after + 1})
	if errors.Is(err, kv.ErrNoQuorum) {
		return after, ctx.Err()
	}
	if err != nil {
		return after, err
	}
	defer view.Close()
	err = view.Changes(after, func(e shard.Entry) bool {
		visit(e)
		return true
	})
	if err != nil {
		return after, err
	}
	return view.Version(), nil
}

// Reseat says who the members are to be, and leaves it to the leader to get there. The error is
// kv.ErrConflict if the roster has another epoch by now.
func (c Client) Reseat(ctx context.Context, s shard.Seating) error {
	return c.newOperation(ctx).request(ctx, shard.Request{Verb: shard.Reseat, Seating: s})
}

// Discard lets the replicas remove a table's values from the change log, no sooner than 15 seconds from
// now. The table must never be written again. It needs a group whose views report AllowsDiscard.
func (c Client) Discard(ctx context.Context, t shard.Table) error {
	return c.newOperation(ctx).request(ctx, shard.Request{Verb: shard.Discard, Table: t})
}

// operation is the calls that one method of a client makes. They share a deadline and an age.
type operation struct {
	Client
	deadline time.Duration
	owner    shard.Age
	// last is the answer to the last request; the zero value if it got none.
	last shard.Answer
	// time is about the shard's when the last view was taken.
	time shard.Time
}

// maxTimeout bounds an errand, and with that its marks.
const maxTimeout = 24 * time.Hour

func (c Client) newOperation(ctx context.Context) *operation {
	return &operation{Client: c, deadline: c.Node.Now() + timeoutOf(ctx)}
}

func timeoutOf(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(time.Until(deadline), maxTimeout)
	}
	return DefaultTimeout
}

func (e *operation) remaining() time.Duration { return e.deadline - e.Node.Now() }

func (e *operation) call(ctx context.Context, call Call) Reply {
	if call.Shard, call.Timeout = e.Shard, e.remaining(); call.Timeout <= 0 {
		return Reply{Err: context.DeadlineExceeded}
	}
	reply := e.Node.Call(ctx, call)
	if reply.View != nil {
		e.time = reply.Time
	}
	return reply
}

// request returns nil if the verdict is Done.
func (e *operation) request(ctx context.Context, r shard.Request) error {
	r.Owner = e.owner
	reply := e.call(ctx, Call{Request: &r})
	e.last, e.owner = reply.Answer, max(e.owner, reply.Answer.Owner)
	switch reply.Answer.Verdict {
	case shard.Stale:
		return kv.ErrConflict
	case shard.Blocked, shard.LocksLost:
		return ErrLocked
	case shard.Misplaced:
		return fmt.Errorf("%w: a key does not belong to shard %d", shard.ErrBadRequest, e.Shard)
	case shard.Done:
	}
	return reply.Err
}

// awaitUnlock waits until the marks are gone that blocked the last request, if any did.
func (e *operation) awaitUnlock(ctx context.Context) error {
	if e.last.Blocker == 0 {
		return nil
	}
	reply := e.call(ctx, Call{Read: Read{Local: true, Unmarked: e.last.Blocker}})
	switch {
	case reply.Err == nil:
		reply.View.Close()
	case errors.Is(reply.Err, kv.ErrNoQuorum): // the time is up
		return errors.Join(ErrLocked, ctx.Err())
	}
	return reply.Err
}
