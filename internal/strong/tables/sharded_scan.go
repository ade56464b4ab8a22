package tables

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/multiraft"
	"github.com/kvnode/kvnode/internal/strong/internal/sharding"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

// walk is a visit of the shards that serve a range, each at its own point in time.
type walk struct {
	shardedTable

	// rest is what has not been visited yet.
	rest   backend.Range
	order  store.Order
	isOver bool
	// allowsCeded is for the backup of an adoption.
	allowsCeded bool
}

// eachShard calls visit with a view of each shard, and a record whose keys are that shard's part of the
// rest. After a lost view it does so again.
func (w *walk) eachShard(ctx context.Context, visit func(*scope, *shard.View, record) error) error {
	for all := w.rest; !w.isOver; {
		p := sharding.Position{Key: w.rest.From}
		if w.order == store.Descending {
			p = sharding.Position{Key: w.rest.To, IsBefore: true}
		}
		switch err := w.at(ctx, p, func(sc *scope) error { return w.visitShard(ctx, sc, visit) }); {
		case errors.Is(err, sharding.ErrDropped) && w.rest != all:
			return kv.ErrNoTable
		case err != nil:
			return err
		}
	}
	return nil
}

func (w *walk) visitShard(ctx context.Context, sc *scope, visit func(*scope, *shard.View, record) error) error {
	find, before := sc.store.usable, w.rest
	if w.allowsCeded {
		find = sc.store.liveRecord
	}
	return sc.store.readFound(ctx, w.Name, find, func(view *shard.View, t record) error {
		t.keys = intersect(t.keys, w.rest)
		switch err := visit(sc, view, t); {
		case errors.Is(err, multiraft.ErrViewLost) && w.rest != before:
			return nil // the rest is routed again, with a new timeout
		case err != nil:
			return err
		case t.keys.To == before.To && t.keys.From == before.From:
			w.isOver = true
		case w.order == store.Ascending:
			w.rest.From = t.keys.To
		default:
			w.rest.To = t.keys.From
		}
		return nil
	})
}

// eachRow visits the rows until visit returns false. If a view is lost, it resumes after the last key,
// unless that might tear a key group.
func (w *walk) eachRow(ctx context.Context, visit func(*record, shard.Entry) bool) error {
	return w.eachShard(ctx, func(sc *scope, view *shard.View, t record) error {
		last := ""
		err := view.Scan(spanOf(sharding.Rows, t.keys), w.order, func(e shard.Entry) bool {
			last, w.isOver = e.Key.Name(), ctx.Err() != nil || !visit(&t, w.store.inOwnTime(e, sc.Shard))
			return !w.isOver
		})
		switch {
		case !errors.Is(err, multiraft.ErrViewLost) || last == "":
		case w.Separator != "" && strings.Contains(last, w.Separator):
			return reword.As(fmt.Sprintf("the read stopped within a key group, at key %.64q, because %v: repeat it", last, err), kv.ErrNotReady)
		case w.order == store.Ascending:
			w.rest.From = last + "\x00"
		default:
			w.rest.To = last
		}
		return cmp.Or(ctx.Err(), err)
	})
}

// inOwnTime converts a row's expiry time from the clock of its shard to that of the Store.
func (s *Store) inOwnTime(e shard.Entry, h *sharding.Shard) shard.Entry {
	if its := (clock{h, &h.Began}); e.Ends != 0 {
		e.Ends = s.clock.shardTime() + shard.Time(its.until(e.Ends))
	}
	return e
}

func (t shardedTable) scan(ctx context.Context, sc *scan, q kv.Query) (err error) {
	if !q.Index.IsZero() {
		return errShardedIndex
	}
	if sc.Selection, err = backend.Select(t.Name, q); err != nil {
		return err
	}
	w := walk{shardedTable: t, rest: sc.Range.After(sc.Last, sc.Order), order: store.Order(q.Reverse)}
	return w.eachRow(ctx, func(r *record, e shard.Entry) bool {
		sc.table.options = r.options
		return !sc.MatchKey(e.Key.Name()) || sc.offer(e, e.Key.Name())
	})
}

// size adds up the sizes of the shards. For a local read it is an estimate that waits for no node.
func (t shardedTable) size(ctx context.Context) (sum shard.Size, _ error) {
	if kv.CallOptionsOf(ctx).Local {
		return t.shards.cluster.Size(t.ID), nil
	}
	chain, err := t.shards.cluster.Chain(ctx, &t.Definition, strong.Read{})
	defer sharding.CloseChain(chain)
	for i := 0; err == nil && i < len(chain); i++ {
		var size shard.Size
		size, err = sharding.SizeOf(chain[i].View)
		sum.Keys, sum.Bytes = sum.Keys+size.Keys, sum.Bytes+size.Bytes
	}
	return sum, err
}

func intersect(a, b backend.Range) backend.Range {
	if a.To == "" || b.To != "" && b.To < a.To {
		a.To = b.To
	}
	return backend.Range{From: max(a.From, b.From), To: a.To}
}
