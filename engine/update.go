package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/backend"
)

var _ kv.Updater = (*Engine)(nil)

// errUnavailable is about siblings whose handler has yet to see them: an update would drop all but one.
var errUnavailable error = &rewordedError{"the key has versions that its handler cannot judge just now: nothing was written, try again", []error{ErrNotReady}}

// unavailablePause is how long an update waits before it looks at these again, for AckTimeout in all.
const unavailablePause = 100 * time.Millisecond

// Update replaces the value of a key by what fn makes of it. While the members see each other no
// other update, count or conditional write of the key comes between, wherever it is sent. Those
// wait while fn runs, for a second at most; fn runs in the caller's goroutine, and again if the key
// has changed all the same. The key ends when it would have, unless WithTTL says otherwise.
//
// The errors are those of fn and of Put. After ErrNotAcknowledged the value may have been written.
func (e *Engine) Update(ctx context.Context, table, key string, fn kv.UpdateFunc, opts ...WriteOption) (Written, error) {
	o := GatherOptions(opts...)
	t, err := e.updatable(ctx, table, key, o, "an update")
	if err != nil {
		return Written{}, err
	}
	return e.update(ctx, t, key, operationFor(t, o), func(there Entry) (replica.Write, error) {
		if there.State == Unavailable {
			return replica.Write{}, errUnavailable
		}
		value, err := fn(there)
		switch {
		case errors.Is(err, kv.ErrDeleteKey):
			return replica.Write{Delete: true}, nil
		case err != nil:
			return replica.Write{}, err
		}
		w, err := writeOf(KV{Key: key, Value: slices.Clone(value), Expires: there.Expires})
		if o.TTL != nil || !there.Exists() {
			w.Ends = e.core.expiryAfter(ttlOf(t, o))
		}
		return w, err
	})
}

// UpdateAll is Update for each key that this node has of a table and that is still there at its
// turn, one after the other. It is no transaction: what was updated before an error stays. It
// returns for how many keys fn has given a value or a delete.
func (e *Engine) UpdateAll(ctx context.Context, table string, fn kv.UpdateFunc, opts ...WriteOption) (updated int, err error) {
	t, err := e.readable(ctx, table)
	if err != nil {
		return 0, err
	}
	return backend.UpdateAll(t.allKeys(), fn, func(key string, fn kv.UpdateFunc) (Written, error) {
		return e.Update(ctx, table, key, fn, opts...)
	})
}

// updatable finds the table for a verb that needs the home of a key.
func (e *Engine) updatable(ctx context.Context, name, key string, o WriteOptions, op string) (*table, error) {
	if o.Context != "" || o.Exists != nil {
		return nil, fmt.Errorf("%w: %s takes no context or condition", ErrBadContext, op)
	}
	t, err := e.writable(ctx, name, []replica.Write{{Key: key}}, o)
	if err != nil {
		return nil, err
	}
	return t, e.core.requireReleaseFour(op)
}

// revision makes the write of a key out of what is there; kv.ErrLeaveKey stands for none.
type revision func(there Entry) (replica.Write, error)

// update writes what revise makes of a key as its home has it.
func (e *Engine) update(ctx context.Context, t *table, key string, op operation, revise revision) (Written, error) {
	for waited := time.Duration(0); ctx.Err() == nil; {
		out, again, err := e.tryUpdate(ctx, e.core.store.current(t), key, op, revise)
		switch {
		case errors.Is(err, kv.ErrLeaveKey):
			return out, nil
		case errors.Is(err, errUnavailable) && waited < e.core.cfg.AckTimeout:
			waited += unavailablePause
			select {
			case <-time.After(unavailablePause):
			case <-ctx.Done():
			}
		case !again:
			return out, err
		}
	}
	return Written{}, fmt.Errorf("update: %w", ctx.Err())
}

func (e *Engine) tryUpdate(ctx context.Context, t *table, key string, op operation, revise revision) (out Written, again bool, err error) {
	now, isEnded := e.core.time(), false
	if e.core.store.understands(releaseFour) {
		turn := newForwardedCall(t, operation{Kind: opAcquireLease}, replica.Write{Key: key})
		defer func() {
			if !isEnded {
				e.post(cancelCall{turn})
			}
		}()
		if err := e.forward(ctx, turn); err != nil {
			return out, false, err
		}
		if err := turn.lastAnswer.err; err != nil {
			return out, errors.Is(err, errBusy), err
		}
		op.Lease, now = turn.lastRequest.number, turn.lastAnswer.time
	}
	versions, seen := t.state(key, now)
	w, err := revise(e.entry(ctx, t, key, versions))
	if err != nil {
		return out, false, err
	}
	w.Key, w.If = key, seen
	out, err = e.writeTo(ctx, t, []replica.Write{w}, op)
	isEnded = err == nil
	return out, errors.Is(err, ErrConflict), err
}

// writeIfExists writes a key if readers see a value there, or if they see none.
func (e *Engine) writeIfExists(ctx context.Context, t *table, w replica.Write, op operation, wanted bool) (Written, error) {
	return e.update(ctx, t, w.Key, op, func(there Entry) (replica.Write, error) {
		switch {
		case there.Exists() == wanted:
			return w, nil
		case wanted:
			return w, fmt.Errorf("%w: the key does not exist", ErrConflict)
		}
		return w, fmt.Errorf("%w: the key exists", ErrConflict)
	})
}
