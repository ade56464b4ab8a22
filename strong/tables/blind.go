package tables

import (
	"bytes"
	"context"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
)

// Set is Put for one key, without a result. Unless its options or terms ask for that, it does not read the key: so it
// is quicker, and never has to begin again because another write was quicker still.
func (s *Store) Set(ctx context.Context, table, key string, value []byte, o kv.WriteOptions) error {
	_, err := s.putOne(ctx, table, kv.KV{Key: key, Value: value}, o)
	return err
}

// putOne is Put for a caller who does not look at what was there.
func (s *Store) putOne(ctx context.Context, table string, item kv.KV, o kv.WriteOptions) (kv.Written, error) {
	began := s.clock.Now()
	if written, isDone, err := s.putBlindly(ctx, table, item, o); isDone {
		return written, err
	}
	terms := kv.CallOptionsOf(ctx)
	terms.OmitPrevious = true
	return s.putAll(kv.WithCallOptions(ctx, terms), s.alone(strong.TxOptions{Guess: true, Spent: s.clock.Now() - began}), table, []kv.KV{item}, o)
}

// putBlindly leaves all that is not plain to a transaction, also each refusal that rests on the copy here.
func (s *Store) putBlindly(ctx context.Context, table string, item kv.KV, o kv.WriteOptions) (written kv.Written, isDone bool, err error) {
	isPlain := !hasCondition(o) && item.Expires.IsZero() && !item.Persistent && len(item.Siblings) == 0
	if !isPlain || kv.CallOptionsOf(ctx).IdempotencyKey != "" {
		return written, false, nil
	}
	var out outcome
	out.version, isDone, err = s.data.WriteByGuess(ctx, func(view *shard.View) (shard.Read, shard.Write, bool) {
		from := noting{view: view}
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
		written.Acked, err = s.spread(ctx, out)
	}
	return written, isDone, err
}

// noting is a getter that remembers what it has read last.
type noting struct {
	view *shard.View
	read shard.Read
}

func (n *noting) Get(k shard.Key) (shard.Entry, error) {
	e, err := n.view.Get(k)
	n.read = shard.Read{Key: k, Version: e.Version}
	return e, err
}
