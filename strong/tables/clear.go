package tables

import (
	"cmp"
	"context"
	"fmt"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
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
	for q := (kv.Query{Pattern: p}); ; {
		size, last, out, err := s.deleteBatch(ctx, table, q, o.Ack)
		switch {
		case err != nil && n > 0: // not wrapped, because err would claim that nothing was written
			return n, fmt.Errorf("%w: %d keys are deleted, ask again for the rest (%s)", kv.ErrOutcomeUnknown, n, err.Error())
		case err != nil:
			return 0, err
		}
		if n += size.keys; !size.isFull() {
			_, err = s.awaitReplicas(ctx, out)
			return n, err
		}
		q.From = last + "\x00"
	}
}

func (s *Store) deleteBatch(ctx context.Context, table string, q kv.Query, level kv.AckLevel) (size batchSize, last string, out outcome, err error) {
	out, err = s.transact(ctx, strong.TxOptions{}, nil, func(tx *Tx, out *outcome) error {
		size = batchSize{}
		t, err := tx.table(table)
		if err := cmp.Or(err, out.expect(level, t)); err != nil {
			return err
		}
		for e, err := range tx.Scan(table, q) {
			if err := cmp.Or(err, tx.Delete(table, e.Key)); err != nil {
				return err
			}
			last = e.Key
			if size.add(e.Value); size.isFull() {
				break
			}
		}
		return nil
	})
	return size, last, out, err
}
