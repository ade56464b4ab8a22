package strong

import (
	"context"
	"errors"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong/shard"
)

const (
	// firstLockingRun is the first run that leaves marks when it conflicts.
	firstLockingRun = 3
	// releaseTimeout is how long a transaction that has failed tries to give its marks back. They end
	// with its deadline in any case.
	releaseTimeout = time.Second
	// maxOptimisticStaleness is how stale a copy may be for a guess. One that reaches a majority is fresher. A node that
	// does not had better propose nothing: then it can say that the write is surely not applied.
	maxOptimisticStaleness = refreshInterval * 3 / 2
)

// errUnconfirmed ends a run that has read the copy here as it was, and leaves the shard nothing to certify.
var errUnconfirmed = errors.New("the outcome rests on a copy that may be stale")

// TxOptions modify a transaction.
type TxOptions struct {
	// Attempts is how often the function runs at most; 0 is as often as there is time for. After the
	// last the error is kv.ErrConflict or ErrLocked.
	Attempts int
	// Guess lets the first run read this node's copy as it is, so that a majority is asked only once, for
	// the commit. That fails if anything that was read has changed. A run that commits nothing does not
	// count, and is repeated at a version that a majority confirms. So the outcome is as without Guess,
	// but the function may be shown the past: it must keep what it sees to itself.
	Guess bool
	// Spent is what an earlier try has taken of the DefaultTimeout, where the context has no deadline.
	Spent time.Duration
}

// Transact runs a function, and applies its writes as if nothing else had happened meanwhile. It
// returns their version, or that at which the function has read if it wrote nothing.
//
// The function runs again after a conflict, and never after an outcome that is not known. When it
// returns an error or panics nothing is written, and the caller gets that error or panic.
func (c Client) Transact(ctx context.Context, o TxOptions, do func(*Tx) error) (shard.Version, error) {
	t := &transaction{operation: c.newOperation(ctx), isOptimistic: o.Guess}
	if _, hasDeadline := ctx.Deadline(); !hasDeadline {
		t.deadline -= o.Spent
	}
	defer t.release(ctx)
	for run := 1; ; run++ {
		version, again, err := t.run(ctx, do, run >= firstLockingRun && run != o.Attempts)
		if t.isOptimistic = false; errors.Is(err, errUnconfirmed) {
			run--
			continue
		}
		if !again || run == o.Attempts || t.remaining() <= 0 {
			return version, err
		}
		if err := t.awaitUnlock(ctx); err != nil {
			return 0, err
		}
	}
}

// transaction is what lasts from one run of a function to the next.
type transaction struct {
	*operation
	mayHoldLocks bool
	isOptimistic bool
}

func (t *transaction) run(ctx context.Context, do func(*Tx) error, locksOnConflict bool) (v shard.Version, again bool, err error) {
	tx := newTx(
		func() (*shard.View, error) { return t.view(ctx) },
		func(r shard.Request) error { return t.lock(ctx, r) },
		func() error { return t.checkDeadline(ctx) },
	)
	defer tx.close()
	err = do(tx)
	switch {
	case t.isOptimistic && (err != nil || tx.err != nil || tx.writes.Len() == 0):
		return 0, false, errUnconfirmed
	case tx.err != nil: // whatever the function has made of it
		return 0, isConflict(tx.err), tx.err
	case err != nil:
		return 0, false, err
	case tx.writes.Len() == 0 && !tx.hasLocks:
		return tx.version(), false, nil
	}
	commit := tx.commit()
	if t.isOptimistic && commit.Validate() != nil {
		return 0, false, errUnconfirmed
	}
	if err := t.submit(ctx, commit, locksOnConflict); err != nil {
		return 0, isConflict(err), err
	}
	return t.last.Version, false, nil
}

func (t *transaction) checkDeadline(ctx context.Context) error {
	if t.remaining() <= 0 {
		return context.DeadlineExceeded
	}
	return ctx.Err()
}

func isConflict(err error) bool { return errors.Is(err, kv.ErrConflict) || errors.Is(err, ErrLocked) }

// view asks no leader once a request was answered: the copy here has all that came before that.
func (t *transaction) view(ctx context.Context) (*shard.View, error) {
	if t.isOptimistic {
		return t.recentView(ctx)
	}
	reply := t.call(ctx, Call{Read: Read{Local: t.last.Verdict != 0, AtLeast: t.last.Version}})
	return reply.View, reply.Err
}

// recentView returns the copy here as it is, if that is fit for a guess.
func (e *operation) recentView(ctx context.Context) (*shard.View, error) {
	reply := e.call(ctx, Call{Read: Read{Local: true}, IsGuess: true})
	if reply.View != nil && reply.Staleness > maxOptimisticStaleness {
		reply.View.Close()
		return nil, errUnconfirmed
	}
	return reply.View, reply.Err
}

// lock first asks for an age alone if the deadline is far off: a lock whose answer is not awaited can be
// given back only under a known age.
func (t *transaction) lock(ctx context.Context, r shard.Request) error {
	if t.owner == 0 && t.remaining() > DefaultTimeout {
		if err := t.submit(ctx, shard.Request{Verb: shard.Lock}, true); err != nil {
			return err
		}
	}
	return t.submit(ctx, r, true)
}

func (t *transaction) submit(ctx context.Context, r shard.Request, takesLocks bool) error {
	if takesLocks {
		r.Hold = t.remaining()
	}
	err := t.request(ctx, r)
	switch v := t.last.Verdict; {
	case v == 0 && r.Verb == shard.Lock && errors.Is(err, ErrOutcomeUnknown):
		t.mayHoldLocks = true
		return errors.Join(kv.ErrNoQuorum, ctx.Err()) // the lock is in doubt, but nothing was written
	case v == 0:
		t.mayHoldLocks = t.mayHoldLocks || takesLocks
	default:
		t.mayHoldLocks = v == shard.Stale && takesLocks || v == shard.Done && r.Verb == shard.Lock
	}
	return err
}

func (t *transaction) release(ctx context.Context) {
	if t.mayHoldLocks && t.owner != 0 {
		t.deadline = min(t.deadline, t.Node.Now()+releaseTimeout)
		_ = t.request(context.WithoutCancel(ctx), shard.Request{Verb: shard.Release}) // see releaseTimeout
	}
}
