package kvnode

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/backend"
)

// Every verb on a table asks the router, which returns either the engine, for an eventual table, or the
// backend of another kind. A backend is an interface, so whatever is passed to it escapes to the heap,
// even in calls that go to the engine. The verbs on keys therefore pass it copies of their arguments.

var (
	_ kv.Scanner = (*Node)(nil)
	_ kv.Resumer = (*Node)(nil)
)

// Get reads one key. With ErrNotFound it still returns an entry, whose Context can make a later
// write conditional on the key being absent.
func (n *Node) Get(ctx context.Context, table, key string) (Entry, error) {
	b, e, err := n.router.Route(ctx, table)
	switch {
	case err != nil:
		return Entry{}, err
	case b != nil:
		return b.Get(ctx, strings.Clone(table), key)
	}
	return e.Get(ctx, table, key)
}

// Value is a faster Get that returns only the value and its version. The bytes belong to the node
// and must not be changed.
//
// The version identifies the write that stored the value, and is the same at all nodes. It is zero
// while the key has siblings, and has no actor in a strong table.
func (n *Node) Value(ctx context.Context, table, key string) (value []byte, version clock.Dot, err error) {
	b, e, err := n.router.Route(ctx, table)
	switch {
	case err != nil:
		return nil, version, err
	case b != nil:
		return b.Value(ctx, strings.Clone(table), key)
	}
	return e.Value(ctx, table, key)
}

// GetMany returns one entry for each key, in the order of the keys. An absent key is not an error:
// Exists is false for its entry.
func (n *Node) GetMany(ctx context.Context, table string, keys []string) ([]Entry, error) {
	b, e, err := n.router.Route(ctx, table)
	switch {
	case err != nil:
		return nil, err
	case b != nil:
		return b.GetMany(ctx, strings.Clone(table), slices.Clone(keys))
	}
	return e.GetMany(ctx, table, keys)
}

// Match yields the entries that a pattern selects.
func (n *Node) Match(ctx context.Context, table string, p Pattern) iter.Seq2[Entry, error] {
	b, e, err := n.router.Route(ctx, table)
	switch {
	case err != nil:
		return failedSeq[Entry](err)
	case b != nil:
		return b.Scan(ctx, table, Query{Pattern: p})
	}
	return e.Match(ctx, table, p)
}

// Scan yields the entries that a query selects, in key order; see [kv.Scanner].
func (n *Node) Scan(ctx context.Context, table string, q Query) iter.Seq2[Entry, error] {
	b, e, err := n.router.Route(ctx, table)
	switch {
	case err != nil:
		return failedSeq[Entry](err)
	case b != nil:
		return b.Scan(ctx, table, q)
	}
	return e.Scan(ctx, table, q)
}

// ScanPage returns the entries that Scan yields, and a cursor with which any node can continue
// after the query's Limit.
func (n *Node) ScanPage(ctx context.Context, table string, q Query) (Page, error) {
	return scanPage(ctx, n, table, q)
}

func scanPage(ctx context.Context, s kv.Scanner, table string, q Query) (page Page, err error) {
	page.Next, err = backend.EachOfPage(ctx, s, table, q, func(e Entry) error {
		page.Entries = append(page.Entries, e)
		return nil
	})
	return page, err
}

// Count returns the number of entries that Scan would yield.
func (n *Node) Count(ctx context.Context, table string, q Query) (int, error) {
	b, e, err := n.router.Route(ctx, table)
	switch {
	case err != nil:
		return 0, err
	case b != nil:
		return b.Count(ctx, table, q)
	}
	return e.Count(ctx, table, q)
}

// Watch yields the keys that a pattern selects as they change; see [engine.Engine.Watch]. If the
// node restarts in place, the watch may stop with ErrClosed, and has to be started again.
func (n *Node) Watch(ctx context.Context, table string, p Pattern) iter.Seq2[Change, error] {
	b, e, err := n.router.Route(ctx, table)
	switch {
	case err != nil:
		return failedSeq[Change](err)
	case b != nil:
		return b.Watch(ctx, table, p)
	}
	return e.Watch(ctx, table, p)
}

// WatchSince is a Watch that can be resumed. since is the resume token of a change, from any node,
// or [SinceNow] or [SinceStart]; see [kv.Resumer].
func (n *Node) WatchSince(ctx context.Context, table string, p Pattern, since string) (iter.Seq2[Change, error], error) {
	b, e, err := n.router.Route(ctx, table)
	switch {
	case err != nil:
		return nil, err
	case b != nil:
		return b.WatchSince(ctx, table, p, since)
	}
	return e.WatchSince(ctx, table, p, since)
}

// failedSeq returns a sequence whose only element is an error.
func failedSeq[T any](err error) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) { yield(*new(T), err) }
}
