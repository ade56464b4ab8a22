package lock

import (
	"cmp"
	"context"
	"errors"
	"iter"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// Holder implements [kv.Locker.LockHolder].
func (k Key) Holder(ctx context.Context) (kv.LockHolder, error) {
	var r record
	err := k.retry(ctx, func() (err error) {
		r, _, err = k.read(ctx, maxRequestTime, kv.Txn{Then: []kv.Step{k.get()}})
		return err
	})
	return r.holder(), err
}

// Watch implements [kv.Locker.WatchLock].
func (k Key) Watch(ctx context.Context) iter.Seq2[kv.LockHolder, error] {
	return func(yield func(kv.LockHolder, error) bool) {
		last, err := k.Holder(ctx) // a watch alone would accept an eventual table
		if !yield(last, err) || err != nil {
			return
		}
		err = k.follow(ctx, func(r record) bool {
			previous := last
			last = r.holder()
			return last == previous || yield(last, nil)
		})
		if err != nil {
			yield(kv.LockHolder{}, err)
		}
	}
}

// follow visits the key's current record and every later one, including renewals, until visit
// returns false. After a temporary error it starts again from the current record.
func (k Key) follow(ctx context.Context, visit func(record) bool) error {
	var delays backoff
	for {
		err := k.followOnce(ctx, visit)
		if err == nil {
			return nil
		}
		mayRetry := k.Store.IsTemporary(err) || errors.Is(err, kv.ErrCompacted)
		if delays.grow(); !mayRetry || !wait.Sleep(ctx, delays.next()) {
			return cmp.Or(ctx.Err(), err)
		}
	}
}

func (k Key) followOnce(ctx context.Context, visit func(record) bool) error {
	ctx, cancel := context.WithCancel(kv.WithCallOptions(ctx, kv.CallOptions{}))
	defer cancel()
	changes, err := k.Store.WatchSince(ctx, k.Table, kv.Pattern{Key: tablerules.QuoteGlob(k.Name)}, kv.SinceStart)
	if err != nil {
		return err
	}
	var current record
	isSynced := false
	for change, err := range changes {
		if err == nil && change.Mark == "" {
			change.Entry.Deleted = change.Deleted
			current, err = recordOf(change.Entry)
		}
		if err != nil {
			return err
		}
		isSynced = isSynced || change.Mark == kv.Synced
		if isSynced && change.Mark != kv.Progressed && !visit(current) {
			return nil
		}
	}
	return kv.ErrClosed
}
