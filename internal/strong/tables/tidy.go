package tables

import (
	"cmp"
	"context"
	"slices"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
)

const (
	// batchKeys is the number of keys per transaction in a bulk delete. That many keys fit even at
	// their maximum length.
	batchKeys = 5000
	// batchBytes bounds the size of the values that such a transaction deletes. Each replica reads
	// those values, and does nothing else meanwhile.
	batchBytes = 32 << 20
)

// batchSize tracks the size of one transaction of a bulk delete.
type batchSize struct {
	keys, bytes, maxBytes int
	// isCut says that index rows have filled the transaction.
	isCut bool
}

// add counts one key with its values.
func (b *batchSize) add(values ...[]byte) {
	b.keys++
	for _, v := range values {
		b.bytes += len(v)
	}
}

func (b *batchSize) isFull() bool { return b.keys >= batchKeys || b.bytes >= b.maxBytes || b.isCut }

// Tidy publishes decisions that their node failed to publish, gives up the hidden tables of restores
// that have died, and deletes one batch of keys from each dropped table. At least one node must call
// it regularly. When there is nothing to do, it contacts no other node.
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
	return cmp.Or(s.publishPending(ctx, meta, data), s.discardExpired(ctx, data), s.reconcileShards(ctx, meta, data), s.sweep(ctx, data))
}

func (s *Store) publishPending(ctx context.Context, meta, data *shard.View) error {
	pending, err := s.decisions.pending(meta, data)
	if len(pending) == 0 {
		s.pendingSince.Store(0)
	}
	if err != nil || len(slices.DeleteFunc(pending, s.mustPostpone)) == 0 {
		return err
	}
	// Confirm with a linearizable read. After a restart from volume snapshots, the local replica
	// may have a decision that the group has lost, and whose number the group assigns to another
	// table.
	confirmed, _, err := s.meta.View(ctx, strong.Read{})
	if err != nil {
		return err
	}
	defer confirmed.Close()
	pending, err = s.decisions.pending(confirmed, data)
	pending = slices.DeleteFunc(pending, s.mustPostpone)
	for i := 0; err == nil && i < len(pending); i++ {
		err = s.publish(ctx, pending[i])
	}
	return err
}

// sweepProgress records where the remaining keys of each dropped table begin. It is valid for one
// StateID only, because a snapshot or a recovery may bring deleted keys back.
type sweepProgress struct {
	stateID uint64
	rest    map[shard.Table]shard.Key
}

// sweep deletes one batch from each dropped table. The deletes need no conditions, because a view
// that includes a table's drop includes everything ever written to it.
func (s *Store) sweep(ctx context.Context, data *shard.View) error {
	all, err := recordsIn(data, droppedTables)
	// Each table resumes where it stopped, because a scan from its start would have to step over
	// the tombstones of all keys deleted so far.
	var last map[shard.Table]shard.Key
	if p := s.swept.Load(); p != nil && p.stateID == data.StateID() {
		last = p.rest
	}
	next := map[shard.Table]shard.Key{}
	for _, r := range all {
		span := r.number.Span()
		span.From = max(span.From, last[r.number])
		next[r.number] = span.From
		hadResults := false
		if err == nil {
			hadResults, err = s.sweepResults(ctx, data, r.number)
		}
		if err == nil && !hadResults {
			next[r.number], err = s.sweepBatch(ctx, data, span)
		}
	}
	s.swept.Store(&sweepProgress{stateID: data.StateID(), rest: next})
	return err
}

// sweepBatch deletes the first keys of a span, and returns where the rest begins. The last batch
// also deletes the table's row in droppedTables.
func (s *Store) sweepBatch(ctx context.Context, data *shard.View, left shard.Span) (rest shard.Key, err error) {
	size := batchSize{maxBytes: batchBytes}
	var writes []shard.Write
	err = data.Scan(left, store.Ascending, func(e shard.Entry) bool {
		writes = append(writes, shard.Write{Key: e.Key, Delete: true})
		size.add(e.Value)
		return !size.isFull()
	})
	if rest = left.From; size.isFull() {
		rest = writes[len(writes)-1].Key.Next() // more keys may remain
	}
	// Replicas do nothing else while they apply a transaction, so small ones let clients in between.
	for ; err == nil && len(writes) > stepKeys; writes = writes[stepKeys:] {
		_, err = s.data.Write(ctx, nil, writes[:stepKeys]...)
	}
	if !size.isFull() {
		writes = slices.Insert(writes, 0, shard.Write{Key: droppedKey(left.From.Table()), Delete: true}) // writes are in key order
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
