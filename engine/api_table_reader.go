package engine

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/kv"
)

// TableReader reads the keys and entries of a table in one epoch, without waiting for other nodes. It is
// for package kvnode, whose feed compares a device's copy with them.
type TableReader struct {
	engine *Engine
	table  *table
}

// OpenTableReader returns a reader, which needs no closing. It fails like OpenChangeLog.
func (e *Engine) OpenTableReader(ctx context.Context, table string, epoch uint64) (TableReader, error) {
	t, err := e.shared.store.tableAt(table, epoch)
	if err != nil || t.hasReferences() {
		return TableReader{}, kv.ErrNoTable
	}
	return TableReader{engine: e, table: t}, e.awaitComplete(ctx, t)
}

// Keys yields the keys that have one of the prefixes, in any order and including deleted ones. No prefix
// may begin with another. In an ordered table it visits no other keys.
func (r TableReader) Keys(prefixes ...string) iter.Seq[string] {
	if slices.Contains(prefixes, "") || !r.table.parts[0].isOrdered() {
		return r.scanKeys(prefixes)
	}
	return func(yield func(string) bool) {
		for _, prefix := range prefixes {
			s, _ := backend.Select(r.table.name, kv.Query{Prefix: prefix}) // every prefix is valid
			if !r.yieldRange(s.Range, yield) {
				return
			}
		}
	}
}

// yieldRange reads one partition after another, which is several times faster than merging them.
func (r TableReader) yieldRange(within backend.Range, yield func(string) bool) (wantsMore bool) {
	walk := func(rep *replica.Replica, last string) iter.Seq[string] {
		left := within.After(last, backend.Ascending)
		return rep.Between(left.From, left.To, false)
	}
	for _, p := range r.table.parts {
		c := cursor{p: p, walk: walk} // as a variable of the loop, it would be allocated for each key
		for c.more() {
			if !yield(c.take()) {
				return false
			}
		}
	}
	return true
}

func (r TableReader) scanKeys(prefixes []string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for key := range r.table.placedKeys("") {
			if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) }) && !yield(key) {
				return
			}
		}
	}
}

// Get returns the entry of a key as a ChangeLog does. The error is ErrNoTable once the table is gone.
func (r TableReader) Get(ctx context.Context, key string) (kv.Entry, error) {
	store := r.engine.shared.store
	entry := r.engine.readNow(ctx, store.current(r.table), key)
	// The check follows the read, because the keys of a table that is gone look deleted.
	if t, err := store.tableAt(r.table.name, r.table.epoch); err != nil || t.hasReferences() {
		return kv.Entry{}, kv.ErrNoTable
	}
	return entry, nil
}
