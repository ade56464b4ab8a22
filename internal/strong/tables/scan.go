package tables

import (
	"cmp"
	"context"
	"iter"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/jsonindex"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

// Scan yields the entries that match a query, all at one version, and always in the order of their
// keys or of the query's index.
// In a sharded table, each shard is read at its own version.
func (s *Store) Scan(ctx context.Context, table string, q kv.Query) iter.Seq2[kv.Entry, error] {
	return s.scanEntries(q, func(sc *scan) error {
		_, err := dispatch(ctx, s, table,
			func() (any, error) { return nil, s.scan(ctx, sc, table, q) },
			func(t shardedTable) (any, error) { return nil, t.scan(ctx, sc, q) })
		return err
	})
}

func (s *Store) scan(ctx context.Context, sc *scan, table string, q kv.Query) error {
	return s.read(ctx, table, func(view *shard.View, t record) error {
		span, order, err := sc.begin(t, q)
		if err != nil {
			return err
		}
		unreadable := view.Scan(span, order, func(e shard.Entry) (continues bool) {
			if err = ctx.Err(); err == nil {
				continues, err = sc.visit(view, e)
			}
			return continues
		})
		return cmp.Or(unreadable, err, ctx.Err())
	})
}

// Count returns the number of entries that Scan would yield.
func (s *Store) Count(ctx context.Context, table string, q kv.Query) (n int, err error) {
	if q.After != "" {
		return 0, backend.ErrCountOfPage
	}
	if !backend.SelectsAll(q) {
		return s.countByScan(ctx, table, q)
	}
	return dispatch(ctx, s, table,
		func() (int, error) { return s.countAll(ctx, table) },
		func(shardedTable) (int, error) { return s.countByScan(ctx, table, q) }) // a shard that splits has rows that are not its own
}

func (s *Store) countAll(ctx context.Context, table string) (n int, _ error) {
	err := s.read(ctx, table, func(view *shard.View, t record) error {
		size, err := view.Size(t.rows())
		n = int(size.Keys)
		return err
	})
	return n, err
}

func (s *Store) countByScan(ctx context.Context, table string, q kv.Query) (n int, _ error) {
	q.KeysOnly = true
	for _, err := range s.Scan(ctx, table, q) {
		if err != nil {
			return 0, err
		}
		n++
	}
	return n, nil
}

// scanEntries returns the sequence of the entries that a scan finds, followed by its error.
func (s *Store) scanEntries(q kv.Query, run func(*scan) error) iter.Seq2[kv.Entry, error] {
	return func(yield func(kv.Entry, error) bool) {
		memory := s.newReservation()
		defer memory.release()
		sc := scan{take: func(r row, position string) bool {
			if q.KeysOnly {
				r.Value = nil
			}
			memory.reads = 0 // the previous row is the caller's now
			if err := memory.keep(r.memoryBytes()); err != nil {
				yield(kv.Entry{}, err)
				return false
			}
			e := s.scannedEntry(r, q.KeysOnly)
			if !q.Index.IsZero() {
				e.IndexPosition = position
			}
			return yield(e, nil)
		}}
		if err := run(&sc); err != nil && !sc.isOver {
			yield(kv.Entry{}, err)
		}
	}
}

func (s *Store) scannedEntry(r row, keysOnly bool) kv.Entry {
	if keysOnly {
		return kv.Entry{Key: r.Key.Name()}
	}
	return s.entry(r)
}

// scan filters the rows that it visits by a query. They are the table's own, or those of an index.
type scan struct {
	backend.Selection
	table record
	index *index
	// take receives each match with its position, which is the name of the visited row. It reports
	// whether it wants more.
	take   func(r row, position string) bool
	isOver bool
	// grouped holds the keys with several rows that the index has led to, and groupedBytes is their size.
	grouped      map[shard.Key]groupedKey
	groupedBytes int
}

// begin prepares the scan, and returns the span to visit and the direction.
func (sc *scan) begin(t record, q kv.Query) (span shard.Span, order store.Order, err error) {
	sc.table, order = t, store.Order(q.Reverse)
	if sc.Selection, err = backend.Select(t.name, q); err != nil || q.Index.IsZero() {
		return spanOf(t.rows(), intersect(t.keys, sc.Range.After(sc.Last, sc.Order))), order, err
	}
	terms, err := jsonindex.RangeOf(q.Index)
	if err == nil {
		sc.index, err = t.readableIndex(q.Index.Field)
	}
	if err != nil {
		return span, order, err
	}
	return spanOf(sc.index.table, terms.After(sc.Last, sc.Order)), order, nil
}

func spanOf(t shard.Table, r backend.Range) shard.Span {
	if r.To == "" {
		return shard.Span{From: t.Key(r.From), To: t.Span().To}
	}
	return shard.Span{From: t.Key(r.From), To: t.Key(max(r.From, r.To))}
}

// visit processes one row of the span, and reports whether the scan continues.
func (sc *scan) visit(from getter, e shard.Entry) (bool, error) {
	if sc.index != nil {
		return sc.visitHit(from, e)
	}
	return !sc.MatchKey(e.Key.Name()) || sc.offer(e, e.Key.Name()), nil
}

// offer passes an entry on if its value matches, and reports whether the scan continues.
func (sc *scan) offer(e shard.Entry, position string) bool {
	var isMatch bool
	if e.Value, isMatch = sc.table.narrow(e.Value, sc.MatchValue); !isMatch {
		return true
	}
	sc.Limit--
	sc.isOver = !sc.take(sc.table.row(e, true), position) || sc.Limit == 0
	return !sc.isOver
}
