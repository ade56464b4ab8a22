package sharding

// Copying the rows of a handover.
//
// The source keeps serving while it is copied, so each step first carries the current state of the
// copied keys that have changed since, and only then further keys. The destination stores a cursor
// together with the rows of each step. If the source's change log no longer reaches back to the cursor,
// the destination deletes its rows, and the copy starts again.
//
// Invariant: each key before cursor.next is equal in both shards, unless the source's change log has a
// change to it after the cursor.

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

const (
	// rowOverhead is what a row counts in addition to its key and value. It bounds the rows of a step,
	// during which a replica does nothing else.
	rowOverhead = 512
	// allCopied sorts after every key.
	allCopied shard.Key = "\xff"
)

// cursor is how far a copy has got. The zero value is its start.
type cursor struct {
	// next is the first key that has not been copied.
	next shard.Key
	// All changes up to the version since have been copied, and those of the next version up to sinceKey.
	since    shard.Version
	sinceKey shard.Key
	// seen is the version of the view from which the latest step was read.
	seen shard.Version
}

func (k *cursor) code(c *codec.Coder) {
	codec.Bytes(c, &k.next)
	codec.Number(c, &k.since)
	codec.Bytes(c, &k.sinceKey)
	codec.Number(c, &k.seen)
}

// batch is one step: rows, and the state of the shard after it has applied them.
type batch struct {
	state

	rows   []shard.CopiedRow
	room   int
	isFull bool
}

func (c *Cluster) newBatch(s state) *batch {
	return &batch{state: s, room: cmp.Or(c.cfg.StepBytes, 1<<20)}
}

// add adds a row if it fits, or is the first. An absent row is deleted. A row keeps the time that it
// has left rather than its expiry time, because the clocks of two shards differ.
func (b *batch) add(e shard.Entry, now shard.Time) bool {
	if b.room -= rowOverhead + len(e.Key) + len(e.Value); b.room < 0 && len(b.rows) > 0 {
		b.isFull = true
		return false
	}
	w := shard.Write{Key: e.Key, Value: e.Value, Delete: e.Version == 0, RecordsPrevious: e.RecordsPrevious}
	if e.Ends != 0 {
		w.TTL = max(time.Duration(e.Ends-now), 1)
	}
	b.rows = append(b.rows, shard.CopiedRow{Write: w, Version: e.Version})
	return true
}

// countUnserved adds a row to the estimate of the unserved ones, or with a negative sign subtracts it.
func (b *batch) countUnserved(e shard.Entry, sign int64) {
	if e.Key.Table() == Rows {
		b.unserved.Keys = max(b.unserved.Keys+sign, 0)
		b.unserved.Bytes = max(b.unserved.Bytes+sign*int64(len(e.Key.Name())+len(e.Value)), 0)
	}
}

// copyStep copies the next rows. If they are all that is left, it passes them to finish instead.
func (c *Cluster) copyStep(ctx context.Context, s, dest *snapshot, finish func(rest *batch) error) error {
	switch {
	case dest.mustClear:
		return errNothingToDo
	case s.view.Version() < dest.cursor.seen: // another leader has copied from a later view
		return kv.ErrConflict
	}
	// The destination removes an expired row itself, so that watchers hear of it.
	view := s.view.Share().WithExpired()
	defer view.Close()
	b := c.newBatch(dest.state)
	b.cursor.seen = view.Version()
	err := b.addChanged(s, view)
	if err == nil && !b.isFull {
		err = b.addFurther(s, view)
	}
	switch {
	case errors.Is(err, shard.ErrCompacted):
		next := dest.state
		next.cursor, next.mustClear, next.numRestarts = cursor{}, true, next.numRestarts+1
		return dest.setState(ctx, next)
	case err != nil:
		return err
	case b.isFull:
		return dest.setState(ctx, b.state, b.rows...)
	}
	return finish(b)
}

// addChanged adds the copied keys that have changed since the cursor.
func (b *batch) addChanged(s *snapshot, view *shard.View) (unreadable error) {
	from, spans, isAdded := b.cursor, spansOf(s.moving), map[shard.Key]bool{}
	if from.next == "" || s.phase == fenced && from.since >= s.stateVersion { // nothing changes after the fence
		return nil
	}
	err := view.ChangedKeys(from.since, func(change shard.Entry) bool {
		k := change.Key
		isCopied := k < from.next && slices.ContainsFunc(spans, func(s shard.Span) bool { return s.Has(k) })
		if !isCopied || change.Version == from.since+1 && k <= from.sinceKey {
			return true
		}
		if !isAdded[k] {
			var e shard.Entry
			e, unreadable = view.Get(k)
			isAdded[k] = unreadable == nil && b.add(e, s.now)
		}
		if isAdded[k] {
			b.cursor.since, b.cursor.sinceKey = change.Version-1, k
		}
		return isAdded[k]
	})
	return cmp.Or(err, unreadable)
}

// addFurther adds keys that have not been copied yet. All changes in the view must have been added.
func (b *batch) addFurther(s *snapshot, view *shard.View) error {
	b.cursor.since, b.cursor.sinceKey = view.Version(), ""
	return b.scan(view, spansOf(s.moving), func(e shard.Entry) {
		if b.add(e, s.now) {
			b.countUnserved(e, 1)
		}
	})
}

// scan visits the rows of sorted spans from cursor.next on, until the batch is full. It leaves the
// cursor at the row that did not fit, or at allCopied.
func (b *batch) scan(view *shard.View, spans []shard.Span, visit func(shard.Entry)) error {
	for _, span := range spans {
		if span.From = max(span.From, b.cursor.next); span.From >= span.To {
			continue
		}
		err := view.Scan(span, store.Ascending, func(e shard.Entry) bool {
			b.cursor.next = e.Key
			visit(e)
			return !b.isFull
		})
		if err != nil || b.isFull {
			return err
		}
	}
	b.cursor.next = allCopied
	return nil
}

// deleteUnserved deletes the next rows that a shard does not serve. With the last ones, it gets the
// given state. The cursor saves each step from scanning the tombstones of the earlier ones.
func (c *Cluster) deleteUnserved(ctx context.Context, s *snapshot, afterwards state) error {
	view := s.view.Share().WithExpired()
	defer view.Close()
	b := c.newBatch(s.state)
	err := b.scan(view, s.unservedSpans(), func(e shard.Entry) {
		if b.add(shard.Entry{Key: e.Key}, 0) {
			b.room -= len(e.Value) / 8 // the value does not travel, but every replica reads it
			b.countUnserved(e, -1)
		}
	})
	switch {
	case err != nil:
		return err
	case b.isFull:
		return s.setState(ctx, b.state, b.rows...)
	}
	return s.setState(ctx, afterwards, b.rows...)
}
