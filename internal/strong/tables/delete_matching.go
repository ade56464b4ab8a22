package tables

import (
	"cmp"
	"context"
	"fmt"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/kv"
)

// DeleteMatching deletes the keys that match a pattern, in transactions of up to 5,000 keys; see
// [kv.Scanner].
func (s *Store) DeleteMatching(ctx context.Context, table string, p kv.Pattern, opts ...kv.WriteOption) (n int, err error) {
	if p.Key == "" && p.JSONKey == "" || p.Value != "" {
		return 0, fmt.Errorf("%w: select by keys alone; '*' deletes all", kv.ErrBadPattern)
	}
	o := kv.GatherOptions(opts...)
	if err := cmp.Or(checkCondition(o, nil), refuseIdempotencyKey(ctx, "a delete of many batches")); err != nil {
		return 0, err
	}
	selection, _ := backend.Select(table, kv.Query{Pattern: p}) // the first batch reports a bad pattern
	for q := (kv.Query{Pattern: p, From: selection.Range.From}); ; {
		b, err := atKey(ctx, s, table, q.From, func(s *Store) (deletedBatch, error) { return s.deleteBatch(ctx, table, q, o.Ack) })
		switch {
		case err != nil && n > 0: // not wrapped, because err would claim that nothing was written
			return n, fmt.Errorf("%w: %d keys were deleted; repeat the call for the rest (%s)", kv.ErrOutcomeUnknown, n, err.Error())
		case err != nil:
			return 0, err
		}
		if n, q.From = n+b.keys, b.rest; b.rest == "" || !selection.Range.Has(b.rest) {
			_, err = s.awaitReplicas(ctx, b.out)
			return n, err
		}
	}
}

// deletedBatch is the result of one transaction of DeleteMatching.
type deletedBatch struct {
	batchSize

	// rest is the key at which the next batch starts, or empty if this one has reached the table's end.
	rest string
	out  outcome
}

func (s *Store) deleteBatch(ctx context.Context, table string, q kv.Query, level kv.AckLevel) (b deletedBatch, err error) {
	b.out, err = s.transact(ctx, strong.TxOptions{}, nil, func(tx *Tx, out *outcome) error {
		t, err := tx.table(table)
		if err := cmp.Or(err, out.expect(level, t)); err != nil {
			return err
		}
		if b.batchSize, b.rest = (batchSize{maxBytes: batchBytes}), t.keys.To; t.options.WatchPrevious {
			b.maxBytes = previousBatchBytes
		}
		return b.fill(tx, t, q)
	})
	return b, err
}

// fill deletes keys until the batch is full. Only its first key may take it over its limit of bytes.
func (b *deletedBatch) fill(tx *Tx, t record, q kv.Query) error {
	for e, err := range tx.Scan(t.name, q) {
		if b.add(append(e.Values, e.Value)...); err == nil && b.keys > 1 && b.bytes > b.maxBytes {
			b.keys, b.rest = b.keys-1, e.Key
			break
		}
		if err := cmp.Or(err, tx.Delete(t.name, e.Key)); err != nil {
			return err
		}
		if b.isCut = !tx.hasRoom(t); b.isFull() {
			b.rest = e.Key + "\x00"
			break
		}
	}
	return nil
}
