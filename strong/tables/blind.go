package tables

import (
	"bytes"
	"context"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
)

// Set is like Put for one key, but returns no previous value. Unless its options require it, it
// does not read the key, so it is faster and never conflicts with another write to that key.
func (s *Store) Set(ctx context.Context, table, key string, value []byte, o kv.WriteOptions) error {
	_, err := s.putOne(ctx, table, kv.KV{Key: key, Value: value}, o)
	return err
}

// putOne is Put for one key, for a caller that does not need the previous value.
func (s *Store) putOne(ctx context.Context, table string, item kv.KV, o kv.WriteOptions) (kv.Written, error) {
	began := s.clock.Now()
	if written, isDone, err := s.putBlindly(ctx, table, item, o); isDone {
		return written, err
	}
	callOpts := kv.CallOptionsOf(ctx)
	callOpts.OmitPrevious = true
	return s.putAll(kv.WithCallOptions(ctx, callOpts), s.unqueued(strong.TxOptions{Guess: true, Spent: s.clock.Now() - began}), table, []kv.KV{item}, o)
}

// putBlindly is the fast path for a plain put: a write whose only condition is that the table's
// record is unchanged. It returns isDone == false for anything else, including errors that were
// derived from the local replica, and the caller then uses a transaction.
func (s *Store) putBlindly(ctx context.Context, table string, item kv.KV, o kv.WriteOptions) (written kv.Written, isDone bool, err error) {
	isPlain := !hasCondition(o) && item.Expires.IsZero() && !item.Persistent && len(item.Siblings) == 0
	if !isPlain || kv.CallOptionsOf(ctx).IdempotencyKey != "" {
		return written, false, nil
	}
	var out outcome
	out.version, isDone, err = s.data.WriteByGuess(ctx, func(view *shard.View) (shard.Read, shard.Write, bool) {
		from := recordingGetter{view: view}
		t, err := s.usable(&from, table)
		if err != nil || out.expect(o.Ack, t) != nil {
			return shard.Read{}, shard.Write{}, false
		}
		w, err := t.write(item.Key, bytes.Clone(item.Value), o.TTL)
		return from.read, w, err == nil
	})
	if isDone && err == nil {
		report(ctx, out.version, 0)
		written.Contexts = []string{contextOf(out.version)}
		written.Acked, err = s.awaitReplicas(ctx, out)
	}
	return written, isDone, err
}

// recordingGetter is a getter that remembers its latest read, for use as a condition.
type recordingGetter struct {
	view *shard.View
	read shard.Read
}

func (n *recordingGetter) Get(k shard.Key) (shard.Entry, error) {
	e, err := n.view.Get(k)
	n.read = shard.Read{Key: k, Version: e.Version}
	return e, err
}
