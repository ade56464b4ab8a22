package readreplica

import (
	"context"
	"iter"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// defaultTimeout limits the waits of a call whose context has no deadline.
const defaultTimeout = 5 * time.Second

// anyTable is the table of a write that may change several, or none.
const anyTable = ""

var errReplaced = reword.As("replica not ready: the table has just been replaced: try again", kv.ErrNotReady)

func withDefaultTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, defaultTimeout)
}

func (r *Replica) awaitCore(ctx context.Context, table string) (core follower.Core, _ *rest.Client, err error) {
	if !follower.MayForward(ctx) {
		return follower.Core{}, nil, errReplaced
	}
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	if r.device != nil {
		core, err = r.device.AwaitCore(ctx, table)
	} else {
		core, err = r.follower.AwaitCore(ctx)
	}
	if err != nil {
		return core, nil, err
	}
	client, err := r.cores.client(core.Addr)
	return core, client, err
}

// forward runs a call that changes nothing at the core.
func forward[T any](ctx context.Context, r *Replica, call func(*rest.Client) (T, error)) (result T, err error) {
	_, client, err := r.awaitCore(ctx, anyTable)
	if err != nil {
		return result, err
	}
	return call(client)
}

// forwardStream is forward for a call that returns a sequence. An error becomes its only element.
func forwardStream[T any](ctx context.Context, r *Replica, call func(*rest.Client) (iter.Seq2[T, error], error)) iter.Seq2[T, error] {
	elements, err := forward(ctx, r, call)
	if err != nil {
		return sequence(func(func(T) bool) error { return err })
	}
	return elements
}

// write runs a call that may change a table at the core, and then syncs. It does so after an error
// too: the write may have been applied, and after a conflict a retry would read the same old version.
// It never repeats the call, because an increment could count twice.
func (r *Replica) write(ctx context.Context, table string, call func(*rest.Client) error) (isLate bool, err error) {
	core, client, err := r.awaitCore(ctx, table)
	if err == nil {
		err = r.follower.Snapshot().CheckWrite(table)
	}
	if err != nil {
		return false, err
	}
	err = call(client)
	return !r.follower.SyncWrite(ctx, core, table), err
}

// writeKeys is write for a call whose result can report that the sync was late.
func (r *Replica) writeKeys(ctx context.Context, table string, call func(*rest.Client) (kv.Written, error)) (kv.Written, error) {
	var written kv.Written
	isLate, err := r.write(ctx, table, func(c *rest.Client) (err error) {
		written, err = call(c)
		return err
	})
	written.Late = isLate
	return written, err
}

// change is write for a call with any other result.
func change[T any](ctx context.Context, r *Replica, table string, call func(*rest.Client) (T, error)) (result T, err error) {
	_, err = r.write(ctx, table, func(c *rest.Client) (err error) {
		result, err = call(c)
		return err
	})
	return result, err
}
