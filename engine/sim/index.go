package sim

// Histories with indexes.
//
// With Options.Indexes, every value that a client writes or a handler returns is wrapped in a JSON
// object whose fields follow from its hash. An operator adds and drops indexes on those fields, and a
// reader compares the indexes of a node with a scan of it. Nothing else runs between those two reads,
// so they must agree at any moment, and not only once the cluster has quiesced.

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// The names of the counters of histories with indexes.
const (
	countIndexChecked  = "index compared with a scan"
	countIndexSiblings = "key with siblings found in an index"
	countIndexDropped  = "index dropped"
)

// The mean times between two changes of indexes, and between two comparisons.
const indexChanges, indexChecks = 150 * time.Millisecond, 60 * time.Millisecond

// wrappedValue is a value in a history with indexes. Its fields have few values, so that keys share them.
type wrappedValue struct {
	Color string   `json:"color"`
	Tags  []string `json:"tags"`
	Value []byte   `json:"value"`
}

const wrappedPrefix = `{"color":`

// wrap returns a value in the form that the history uses.
func (w *world) wrap(value []byte) []byte {
	if !w.options.Indexes {
		return value
	}
	hash := xxh3.Hash(value)
	v := wrappedValue{Color: fmt.Sprint("c", hash%4), Tags: []string{}, Value: value}
	for i := range hash >> 8 % 4 {
		v.Tags = append(v.Tags, fmt.Sprint("t", hash>>(16+8*i)%5))
	}
	b, _ := json.Marshal(v) //nolint:errchkjson // it has only strings and bytes
	return b
}

// unwrap is the inverse of wrap.
func unwrap(value []byte) []byte {
	var v wrappedValue
	if !bytes.HasPrefix(value, []byte(wrappedPrefix)) || json.Unmarshal(value, &v) != nil {
		return value
	}
	return v.Value
}

// termsIn returns the distinct values that an index must have for a value, without the product's parser.
func termsIn(value []byte, x kv.Index) []string {
	var v wrappedValue
	switch {
	case json.Unmarshal(value, &v) != nil:
	case x.Field == "color":
		return []string{v.Color}
	case x.Each:
		return slices.Compact(slices.Sorted(slices.Values(v.Tags)))
	}
	return nil
}

// indexedTables lists the tables that may have indexes.
func (w *world) indexedTables() []string {
	if w.editors != nil {
		return []string{editTable}
	}
	return tables()
}

// every calls do for a random ready node again and again, until the clients stop.
func (h *history) every(mean time.Duration, do func(*node)) {
	h.after(h.about(mean), func() {
		if h.clients.over {
			return
		}
		if ready := slices.DeleteFunc(h.up(), func(n *node) bool { return !n.isReady || n.paused }); len(ready) > 0 {
			do(pick(h.world, ready))
		}
		h.every(mean, do)
	})
}

// startIndexes starts the operator and the reader.
func (h *history) startIndexes() {
	h.every(indexChanges, (*node).changeIndex)
	h.every(indexChecks, (*node).checkIndexes)
}

// changeIndex adds a random index or, less often, drops one.
func (n *node) changeIndex() {
	table, x := pick(n.w, n.w.indexedTables()), kv.Index{Field: pick(n.w, []string{"color", "tags"}), Each: n.w.chance(0.8)}
	if n.w.chance(0.9) {
		_ = n.alter(fmt.Sprintf("index %s by %+v", table, x), func(ctx context.Context, e *engine.Engine) error {
			_, err := e.AddIndex(ctx, table, x)
			return err
		}, kv.ErrNoTable, kv.ErrIndexExists)
		return
	}
	err := n.alter("drop the index "+x.Field+" of "+table, func(ctx context.Context, e *engine.Engine) error {
		return e.DropIndex(ctx, table, x.Field)
	}, kv.ErrNoTable, kv.ErrNoIndex)
	if err == nil {
		n.w.counts[countIndexDropped]++
	}
}

// checkIndexes compares each index of the node with a scan.
func (n *node) checkIndexes() {
	for _, table := range n.w.indexedTables() {
		for _, x := range n.table(table).Indexes {
			n.checkIndex(table, x.Index)
		}
	}
}

func (n *node) checkIndex(table string, x kv.Index) {
	var found, scanned []kv.Entry
	waits, err := n.begin("compare the index "+x.Field+" of "+table, func(ctx context.Context, e *engine.Engine) (err error) {
		if found, err = entriesOf(ctx, e, table, kv.Query{Index: kv.IndexQuery{Field: x.Field, From: kv.Null{}}}); err == nil {
			scanned, err = entriesOf(ctx, e, table, kv.Query{})
		}
		return cmp.Or(err, ctx.Err())
	}, nil)
	switch {
	case waits, errors.Is(err, context.Canceled): // a read has had to ask the peers for the history of a key
		return
	case err != nil:
		n.w.fail("%s reads the index %s of %s: %w", n.name, x.Field, table, err)
		return
	}
	var got []string
	for _, e := range found {
		if got = append(got, e.Key); len(e.Siblings) > 1 {
			n.w.counts[countIndexSiblings]++
		}
	}
	info := n.table(table).Indexes
	rows := info[slices.IndexFunc(info, func(i kv.IndexInfo) bool { return i.Index == x })].Rows
	if want := keysInOrderOf(x, scanned); !slices.Equal(got, want) || rows != len(want) && !n.hidesExpiredKey(table, scanned) {
		n.w.fail("the index %+v of %s at %s has %d rows and yields %v, but a scan gives %v", x, table, n.name, rows, got, want)
	}
	n.w.counts[countIndexChecked]++
}

// hidesExpiredKey reports whether the node still stores a key that has expired, and so has its rows.
func (n *node) hidesExpiredKey(table string, scanned []kv.Entry) bool {
	held, _ := n.driver.Held(table, deletedKey)
	return slices.ContainsFunc(held.Versions, func(v replica.Version) bool { return !v.Ends.IsNever() }) &&
		!slices.ContainsFunc(scanned, func(e kv.Entry) bool { return e.Key == deletedKey })
}

func entriesOf(ctx context.Context, e *engine.Engine, table string, q kv.Query) (all []kv.Entry, _ error) {
	for entry, err := range e.Scan(ctx, table, q) {
		if err != nil {
			return nil, err
		}
		all = append(all, entry)
	}
	return all, nil
}

// keysInOrderOf returns the keys that a read of a whole index must yield.
func keysInOrderOf(x kv.Index, entries []kv.Entry) (keys []string) {
	var rows [][2]string
	for _, e := range entries {
		for _, term := range termsIn(e.Value, x) {
			rows = append(rows, [2]string{term, e.Key})
		}
	}
	slices.SortFunc(rows, func(a, b [2]string) int { return slices.Compare(a[:], b[:]) })
	for _, row := range rows {
		keys = append(keys, row[1])
	}
	return keys
}

// checkAllIndexes checks the indexes of a cluster that has quiesced, and that all nodes have the same.
func (w *world) checkAllIndexes() {
	var first string
	for _, n := range w.staying() {
		if w.err != nil || !n.isUp() {
			return
		}
		n.checkIndexes()
		var all []string
		for _, table := range w.indexedTables() {
			for _, x := range n.table(table).Indexes {
				all = append(all, fmt.Sprintf("%s %+v", table, x.Index))
			}
		}
		if first = cmp.Or(first, fmt.Sprint(all)); first != fmt.Sprint(all) {
			w.fail("%s has the indexes %s, and %s has %v", w.staying()[0].name, first, n.name, all)
		}
	}
}
