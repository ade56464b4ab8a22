package follower

// The indexes of eventual tables. A core sends only their definitions. The entries in a feed are what
// its readers see, so the replica derives the rows from them, and publishes both together.

import (
	"context"
	"slices"

	"github.com/kvnode/kvnode/internal/base/ordered"
	"github.com/kvnode/kvnode/internal/features/memindex"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/kv"
)

// index is one index of a copy.
type index struct {
	memindex.Definition

	rows memindex.Rows
}

// rowsOf returns the index rows of a key, which has none if r is nil.
func (x *index) rowsOf(key string, r *row) (rows memindex.KeyRows) {
	if r != nil {
		rows, _ = x.RowsOf(key, r.value)
	}
	return rows
}

// update follows the change of a key, and returns by how many bytes the index has grown.
func (x *index) update(key string, old, next *row) int64 {
	before := x.rows.Bytes()
	if was, is := x.rowsOf(key, old), x.rowsOf(key, next); was != is {
		x.rows.Replace(key, was, is)
	}
	return x.rows.Bytes() - before
}

func (rs *rows) findIndex(field string) *index {
	if i := slices.IndexFunc(rs.indexes, func(x index) bool { return x.Field == field }); i >= 0 {
		return &rs.indexes[i]
	}
	return nil
}

// setIndexes builds the wanted indexes that are missing, and drops all others.
func (rs *rows) setIndexes(wanted []kv.Index) {
	rs.indexes = slices.DeleteFunc(rs.indexes, func(x index) bool {
		isDropped := !slices.Contains(wanted, x.Index)
		if isDropped {
			rs.bytes -= x.rows.Bytes()
		}
		return isDropped
	})
	for _, definition := range wanted {
		if rs.findIndex(definition.Field) != nil {
			continue
		}
		x := index{Definition: memindex.Define(definition)}
		x.rows = memindex.Build(func(yield func(string, memindex.KeyRows) bool) {
			ordered.ScanMap(rs.tree, func(key string, r *row) bool { return yield(key, x.rowsOf(key, r)) })
		})
		rs.indexes, rs.bytes = append(rs.indexes, x), rs.bytes+x.rows.Bytes()
	}
}

// scanIndex is Scan for a query that names an index.
func (r Reader) scanIndex(ctx context.Context, q kv.Query, s backend.Selection, yield func(kv.Entry) bool) error {
	span, err := memindex.SpanOf(q.Index, &s)
	if err != nil {
		return err
	}
	r.table.rows.findIndex(q.Index.Field).rows.Walk(span.Range, span.Order, func(name string) bool {
		if err = ctx.Err(); err != nil {
			return false
		}
		key := memindex.KeyOf(name)
		found, _ := r.table.rows.tree.Get(key)
		e, isSelected := r.pick(&s, key, found, q.KeysOnly)
		if !isSelected || !s.Range.Has(key) {
			return true
		}
		e.IndexPosition = name
		s.Limit--
		return yield(e) && s.Limit > 0
	})
	return err
}
