package tables

import (
	"cmp"
	"context"
	"fmt"
	"iter"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/backend"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
)

var _ kv.Scanner = (*Store)(nil)

var errLargeAnswer = fmt.Errorf("%w (its answer, with the values that it reads or replaces, has at most 64 MiB)", kv.ErrTxnTooLarge)

// Get reads one key. The entry's Context is the key's version.
func (s *Store) Get(ctx context.Context, table, key string) (kv.Entry, error) {
	r, err := s.get(ctx, table, key)
	if err != nil {
		return kv.Entry{}, err
	}
	return found(s.entry(r))
}

// Value is like Get, but builds no entry. The returned bytes must not be modified.
func (s *Store) Value(ctx context.Context, table, key string) (value []byte, version shard.Version, err error) {
	r, err := s.get(ctx, table, key)
	switch {
	case err != nil:
		return nil, 0, err
	case !r.exists:
		return nil, 0, kv.ErrNotFound
	case r.Value == nil:
		r.Value = []byte{}
	}
	return r.Value, r.Version, nil
}

func (s *Store) get(ctx context.Context, table, key string) (r row, err error) {
	err = s.read(ctx, table, func(view *shard.View, t record) (err error) {
		r, err = t.read(view, key)
		return err
	})
	return r, err
}

// read reads a key of the table from a view.
func (r *record) read(view *shard.View, name string) (row, error) {
	k, err := r.key(name)
	if err != nil {
		return row{}, err
	}
	e, err := view.Get(k)
	return r.row(e, e.Version != 0), err
}

func found(e kv.Entry) (kv.Entry, error) {
	if !e.Exists() {
		return e, kv.ErrNotFound
	}
	return e, nil
}

// GetMany reads several keys, all at one version.
func (s *Store) GetMany(ctx context.Context, table string, keys []string) ([]kv.Entry, error) {
	var out outcome
	err := s.read(ctx, table, func(view *shard.View, t record) error {
		for _, name := range keys {
			r, err := t.read(view, name)
			if err := cmp.Or(err, out.add(r)); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return s.entries(out.rows), nil
}

func (s *Store) entries(rows []row) []kv.Entry {
	entries := make([]kv.Entry, len(rows))
	for i, r := range rows {
		entries[i] = s.entry(r)
	}
	return entries
}

// Scan yields the entries that match a query, all at one version and always in key order.
func (s *Store) Scan(ctx context.Context, table string, q kv.Query) iter.Seq2[kv.Entry, error] {
	return func(yield func(kv.Entry, error) bool) {
		sc := scan{store: s, yield: yield}
		sc.end(s.read(ctx, table, func(view *shard.View, t record) error {
			span, order, err := sc.begin(t, q)
			if err != nil {
				return err
			}
			return cmp.Or(view.Scan(span, order, func(e shard.Entry) bool { return ctx.Err() == nil && sc.visit(e) }), ctx.Err())
		}))
	}
}

// Count returns the number of entries that Scan would yield.
func (s *Store) Count(ctx context.Context, table string, q kv.Query) (n int, err error) {
	if q.After != "" {
		return 0, backend.ErrCountOfPage
	}
	q.KeysOnly = true
	for _, err := range s.Scan(ctx, table, q) {
		if err != nil {
			return 0, err
		}
		n++
	}
	return n, nil
}

// scan filters the entries that it visits by a query, and yields those that match.
type scan struct {
	backend.Selection
	store            *Store
	table            record
	yield            func(kv.Entry, error) bool
	keysOnly, isOver bool
}

// begin prepares the scan, and returns the span to visit and the direction.
func (sc *scan) begin(t record, q kv.Query) (span shard.Span, order store.Order, err error) {
	sc.table, sc.keysOnly = t, q.KeysOnly
	sc.Selection, err = backend.Select(t.name, q)
	return spanOf(t.number, sc.Range.After(sc.Last, sc.Order)), store.Order(q.Reverse), err
}

func spanOf(t shard.Table, r backend.Range) shard.Span {
	if r.To == "" {
		return shard.Span{From: t.Key(r.From), To: t.Span().To}
	}
	return shard.Span{From: t.Key(r.From), To: t.Key(max(r.From, r.To))}
}

func (sc *scan) visit(e shard.Entry) bool {
	if !sc.MatchKey(e.Key.Name()) || !sc.MatchValue(e.Value) {
		return true
	}
	entry := kv.Entry{Key: e.Key.Name()}
	if !sc.keysOnly {
		entry = sc.store.entry(sc.table.row(e, true))
	}
	sc.Limit--
	sc.isOver = !sc.yield(entry, nil) || sc.Limit == 0
	return !sc.isOver
}

func (sc *scan) end(err error) {
	if err != nil && !sc.isOver {
		sc.yield(kv.Entry{}, err)
	}
}
