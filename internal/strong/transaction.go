package strong

// Transactions, from the client's side.
//
// Transactions use optimistic concurrency control. The function runs at the caller, against a view
// of the shard at one version. Tx records the keys and ranges that it reads, and buffers its
// writes. The commit request carries all three, and each replica certifies it when the entry is
// applied: if nothing that was read has changed, the writes are applied (shard/certify.go).
// Otherwise the function runs again on a newer view.
//
// A read-only transaction needs no commit, because its view is linearizable. With TxOptions.Guess
// the first run skips the quorum check for its view, and relies on certification instead.
//
// A long transaction could lose against short ones forever. So from its third run on, a commit that
// conflicts leaves locks on everything that it read and wrote, which keep younger transactions away
// while it runs again. Tx.Lock takes the same kind of lock explicitly. A transaction keeps its age
// across runs, so it eventually becomes the oldest and wins. One that is blocked by an older
// transaction waits until that has released its locks.
//
// Locks are released by the commit or by a Release request. They also expire at the transaction's
// deadline, or when its node goes down.
//
// Invariant: the function runs again only after a definite conflict, never after ErrOutcomeUnknown.

import (
	"context"
	"errors"
	"time"

	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

const (
	// firstLockingRun is the first run of a transaction that locks its keys if it conflicts.
	firstLockingRun = 3
	// releaseTimeout is how long a failed transaction tries to release its locks. They expire at
	// its deadline in any case.
	releaseTimeout = time.Second
	// maxOptimisticStaleness is how stale a replica may be for an optimistic read. A replica that
	// can reach a majority is fresher than this. One that cannot should not propose at all, so that
	// it can report that the write was definitely not applied.
	maxOptimisticStaleness = refreshInterval * 3 / 2
)

// errUnconfirmed aborts an optimistic run whose reads no commit would validate.
var errUnconfirmed = errors.New("the outcome depends on a replica that may be stale")

// TxOptions configures a transaction.
type TxOptions struct {
	// Attempts limits how often the function runs; 0 means until the deadline. After the last
	// attempt the error is kv.ErrConflict or ErrLocked.
	Attempts int
	// Guess makes the first run optimistic: it reads the local replica without a quorum check, so
	// the commit is the only round trip. The commit fails if anything that was read has changed. An
	// optimistic run that commits nothing does not count, and is repeated with a linearizable view.
	//
	// The outcome is therefore the same as without Guess, but the function may see stale data, and
	// must not let what it reads escape.
	Guess bool
	// Spent is the part of DefaultTimeout that an earlier attempt has used. It applies only if the
	// context has no deadline.
	Spent time.Duration
	// KeyGroup names the key group of a transaction on a sharded table. Package tables uses it.
	KeyGroup kv.KeyGroup
}

// Transact runs do as a strictly serializable transaction. It returns the version of the writes or,
// if there were none, the version that do read.
//
// The function runs again after a conflict, but never after an unknown outcome. If it returns an
// error or panics, nothing is written and the error or panic reaches the caller.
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

// transaction is the state that is kept across the runs of a transaction's function.
type transaction struct {
	*operation
	mayHoldLocks bool
	isOptimistic bool
}

// run runs the function once and commits. again reports a conflict that another run may resolve.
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
	case tx.err != nil: // even if the function ignored or replaced it
		return 0, isConflict(tx.err), tx.err
	case err != nil:
		return 0, false, err
	case tx.writes.Len() == 0 && !tx.hasLocks:
		return tx.version(), false, nil
	}
	t.mayUseReserve = tx.mayUseReserve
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

// view returns the view for a run. Once a request has been answered no quorum check is needed,
// because the local replica has applied everything before that request.
func (t *transaction) view(ctx context.Context) (*shard.View, error) {
	if t.isOptimistic {
		return t.recentView(ctx)
	}
	reply := t.call(ctx, Call{Read: Read{Local: t.last.Verdict != 0, AtLeast: t.last.Version}})
	return reply.View, reply.Err
}

// recentView returns a view of the local replica, if it is fresh enough for an optimistic read.
func (o *operation) recentView(ctx context.Context) (*shard.View, error) {
	reply := o.call(ctx, Call{Read: Read{Local: true}, IsGuess: true})
	if reply.View != nil && reply.Staleness > maxOptimisticStaleness {
		reply.View.Close()
		return nil, errUnconfirmed
	}
	return reply.View, reply.Err
}

// lock sends a lock request. If the deadline is far away, it first obtains an age with an empty
// request: a lock whose answer never arrives can only be released if its owner's age is known.
func (t *transaction) lock(ctx context.Context, r shard.Request) error {
	if t.owner == 0 && t.remaining() > DefaultTimeout {
		if err := t.submit(ctx, shard.Request{Verb: shard.Lock}, true); err != nil {
			return err
		}
	}
	return t.submit(ctx, r, true)
}

// submit sends a request and tracks whether the transaction may now hold locks.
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
