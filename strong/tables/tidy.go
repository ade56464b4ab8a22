package tables

import (
	"cmp"
	"context"

	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
)

const (
	// batchKeys is how many keys one transaction deletes of many. The longest ones fit.
	batchKeys = 5000
	// batchBytes ends such a transaction sooner: each replica reads the values that it deletes, and does
	// nothing else meanwhile.
	batchBytes = 32 << 20
)

// batchSize is what a transaction that deletes many keys has so far.
type batchSize struct{ keys, bytes int }

func (b *batchSize) add(value []byte) { b.keys, b.bytes = b.keys+1, b.bytes+len(value) }
func (b *batchSize) isFull() bool     { return b.keys >= batchKeys || b.bytes >= batchBytes }

// Tidy puts the decisions into effect whose node did not get so far, and deletes a batch of the keys
// of each dropped table. Some node has to call it now and then; several may. While there is nothing
// to do it asks no other node.
func (s *Store) Tidy(ctx context.Context) error {
	meta, _, err := s.meta.View(ctx, strong.Read{Local: true})
	if err != nil {
		return err
	}
	defer meta.Close()
	data, _, err := s.data.View(ctx, strong.Read{Local: true})
	if err != nil {
		return err
	}
	defer data.Close()
	return cmp.Or(s.publishLate(ctx, meta, data), s.sweep(ctx, data))
}

func (s *Store) publishLate(ctx context.Context, meta, data *shard.View) error {
	late, err := s.decisions.late(meta, data)
	if err != nil || len(late) == 0 {
		return err
	}
	// After a start from volume snapshots the local copy may have a decision that the group has lost, and
	// whose number it gives to another table.
	confirmed, _, err := s.meta.View(ctx, strong.Read{})
	if err != nil {
		return err
	}
	defer confirmed.Close()
	late, err = s.decisions.late(confirmed, data)
	for i := 0; err == nil && i < len(late); i++ {
		err = s.publish(ctx, late[i])
	}
	return err
}

// sweepProgress says for each dropped table where its remaining keys begin. It holds for one state only:
// a snapshot or a recovery may bring deleted keys back.
type sweepProgress struct {
	stateID uint64
	rest    map[shard.Table]shard.Key
}

// sweep needs no conditions: a view that has a table's drop has all that was ever written to it.
func (s *Store) sweep(ctx context.Context, data *shard.View) error {
	all, err := recordsIn(data, litter)
	// Each table continues where it stopped: a scan from its start would step over the tombstones of all
	// keys that are deleted so far.
	var last map[shard.Table]shard.Key
	if p := s.swept.Load(); p != nil && p.stateID == data.StateID() {
		last = p.rest
	}
	next := map[shard.Table]shard.Key{}
	for _, r := range all {
		span := r.number.Span()
		span.From = max(span.From, last[r.number])
		next[r.number] = span.From
		if err == nil {
			next[r.number], err = s.sweepBatch(ctx, data, span)
		}
	}
	s.swept.Store(&sweepProgress{stateID: data.StateID(), rest: next})
	return err
}

// sweepBatch deletes the first keys of what is left of a table, and returns where the rest begins.
func (s *Store) sweepBatch(ctx context.Context, data *shard.View, left shard.Span) (rest shard.Key, err error) {
	var size batchSize
	writes := []shard.Write{{Key: litterKey(left.From.Table()), Delete: true}}
	err = data.Scan(left, store.Ascending, func(e shard.Entry) bool {
		writes = append(writes, shard.Write{Key: e.Key, Delete: true})
		size.add(e.Value)
		return !size.isFull()
	})
	if rest = left.From; size.isFull() {
		writes, rest = writes[1:], writes[len(writes)-1].Key.Next() // more may be left
	}
	if err == nil && !size.isFull() && data.AllowsDiscard() {
		err = s.data.Discard(ctx, left.From.Table())
	}
	if err == nil {
		_, err = s.data.Write(ctx, nil, writes...)
	}
	if err != nil {
		return left.From, err
	}
	return rest, nil
}
