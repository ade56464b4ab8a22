package strong

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// Caller is what a Client needs from a node. [Node] implements it, and so do simulated nodes.
type Caller interface {
	// Call assigns the call an ID, submits it and waits for the reply.
	Call(ctx context.Context, call Call) Reply
	// Now reads a monotonic clock.
	Now() time.Duration
}

// Client reads and writes one shard through one node. Its methods return when their context is
// done, or after DefaultTimeout if the context has no deadline. They are safe for concurrent use if
// the Caller is.
type Client struct {
	Node  Caller
	Shard shard.ID
}

// View returns a snapshot of the shard and an upper bound on its staleness. The caller must close
// the view.
func (c Client) View(ctx context.Context, r Read) (*shard.View, time.Duration, error) {
	timeout := timeoutOf(ctx)
	if timeout <= 0 {
		return nil, 0, context.DeadlineExceeded
	}
	reply := c.Node.Call(ctx, Call{Shard: c.Shard, Timeout: timeout, Read: r})
	return reply.View, reply.Staleness, reply.Err
}

// Write atomically applies writes, which must be sorted by key, and returns their version. It
// returns kv.ErrConflict if any condition is not met. If another transaction has locked a key,
// Write waits for it.
func (c Client) Write(ctx context.Context, conditions []shard.Read, writes ...shard.Write) (shard.Version, error) {
	return c.newOperation(ctx).write(ctx, conditions, writes)
}

// Guess returns a view of the local replica without waiting and without a quorum check, or nil if
// that is too stale. The caller must close it.
func (c Client) Guess(ctx context.Context) *shard.View {
	view, _ := c.newOperation(ctx).recentView(ctx)
	return view
}

// WriteByGuess is the optimistic fast path for a single conditional write; see [TxOptions.Guess].
// prepare derives the condition and the write from the local replica, without a quorum check.
//
// If the replica is too stale, prepare returns false or the condition fails, then nothing has been
// written and isDone is false. The caller should fall back to a transaction.
func (c Client) WriteByGuess(ctx context.Context, prepare func(*shard.View) (shard.Read, shard.Write, bool)) (_ shard.Version, isDone bool, _ error) {
	e := c.newOperation(ctx)
	view, _ := e.recentView(ctx) // if the error matters, the fallback will report it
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

func (o *operation) write(ctx context.Context, conditions []shard.Read, writes []shard.Write) (shard.Version, error) {
	for {
		err := o.request(ctx, shard.Request{Reads: conditions, Writes: writes})
		if err == nil {
			return o.last.Version, nil
		}
		if o.last.Verdict != shard.Blocked {
			return 0, err
		}
		if err := o.awaitUnlock(ctx); err != nil {
			return 0, err
		}
	}
}

// Changes waits until the local replica is past the version after, visits the changes since then,
// and returns the version to resume from, on this or any other node. If nothing changes before the
// timeout, it returns after. The error is a *shard.CompactedError if the change log no longer
// reaches back that far.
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

// Reseat sets the desired membership of the group. The leader then makes the necessary Raft
// configuration changes in the background. The error is kv.ErrConflict if the configuration's epoch
// is no longer s.Epoch.
func (c Client) Reseat(ctx context.Context, s shard.Seating) error {
	return c.newOperation(ctx).request(ctx, shard.Request{Verb: shard.Reseat, Seating: s})
}

// Discard lets the replicas remove a table's values from the change log, at the earliest 15 seconds
// from now. The table must never be written again, unless nobody reads its changes. The group's views
// must report AllowsDiscard.
func (c Client) Discard(ctx context.Context, t shard.Table) error {
	return c.newOperation(ctx).request(ctx, shard.Request{Verb: shard.Discard, Table: t})
}

// Control submits a request of that verb, for the protocols of sharded tables. The error is
// kv.ErrConflict if the shard has refused it.
func (c Client) Control(ctx context.Context, conditions []shard.Read, a *shard.Adjustment, writes ...shard.Write) error {
	return c.newOperation(ctx).request(ctx, shard.Request{Verb: shard.Control, Reads: conditions, Adjustment: a, Writes: writes})
}

// operation is the state shared by the calls that one Client method makes: a deadline, and the age
// under which they compete for locks.
type operation struct {
	Client
	deadline time.Duration
	owner    shard.Age
	// last is the answer to the latest request, or the zero value if it got none.
	last shard.Answer
	// time estimates the shard's time when the latest view was taken.
	time shard.Time
	// mayUseReserve is that of the transaction that is being committed.
	mayUseReserve bool
}

// maxTimeout bounds the duration of an operation, and thus of its locks.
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

func (o *operation) remaining() time.Duration { return o.deadline - o.Node.Now() }

func (o *operation) call(ctx context.Context, call Call) Reply {
	if call.Shard, call.Timeout = o.Shard, o.remaining(); call.Timeout <= 0 {
		return Reply{Err: context.DeadlineExceeded}
	}
	reply := o.Node.Call(ctx, call)
	if reply.View != nil {
		o.time = reply.Time
	}
	return reply
}

// request submits r and turns its verdict into an error, which is nil for Done.
func (o *operation) request(ctx context.Context, r shard.Request) error {
	r.Owner = o.owner
	reply := o.call(ctx, Call{Request: &r, MayUseReserve: o.mayUseReserve})
	o.last, o.owner = reply.Answer, max(o.owner, reply.Answer.Owner)
	switch reply.Answer.Verdict {
	case shard.Stale:
		return kv.ErrConflict
	case shard.Blocked, shard.LocksLost:
		return ErrLocked
	case shard.Misplaced:
		return fmt.Errorf("%w: a key does not belong to shard %d", shard.ErrBadRequest, o.Shard)
	case shard.Done:
	}
	return reply.Err
}

// awaitUnlock waits until the transaction that blocked the latest request, if any, has released its
// locks.
func (o *operation) awaitUnlock(ctx context.Context) error {
	if o.last.Blocker == 0 {
		return nil
	}
	reply := o.call(ctx, Call{Read: Read{Local: true, Unmarked: o.last.Blocker}})
	switch {
	case reply.Err == nil:
		reply.View.Close()
	case errors.Is(reply.Err, kv.ErrNoQuorum): // the wait timed out
		return errors.Join(ErrLocked, ctx.Err())
	}
	return reply.Err
}
