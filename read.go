package kvnode

import (
	"context"
	"iter"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/model/recentsaves"
	"github.com/kvnode/kvnode/internal/node/router"
	"github.com/kvnode/kvnode/kv"
)

// A verb on a table asks the router for the table's backend, and calls it. Only Get, Value, Put and Set
// call the engine directly, to save allocations. A backend is an interface, so whatever is passed to it
// escapes to the heap, even in calls that go to the engine. Those four therefore pass it copies.

var (
	_ kv.Scanner = (*Node)(nil)
	_ kv.Resumer = (*Node)(nil)
)

// Get reads one key. With ErrNotFound it still returns an entry, whose Context can make a later
// write conditional on the key being absent.
func (n *Node) Get(ctx context.Context, table, key string) (entry Entry, err error) {
	b, e, err := routerOf(n).Route(ctx, table)
	switch {
	case err != nil:
		return Entry{}, err
	case b != nil:
		entry, err = b.Get(ctx, strings.Clone(table), key)
	default:
		entry, err = e.Get(ctx, table, key)
	}
	recentsaves.Identify(&entry)
	return entry, err
}

// Value is a faster Get that returns only the value and its version. The bytes belong to the node
// and must not be changed.
//
// The version identifies the write that stored the value, and is the same at all nodes. It is zero
// while the key has siblings, and has no actor in a strong table.
func (n *Node) Value(ctx context.Context, table, key string) (value []byte, version clock.Dot, err error) {
	b, e, err := routerOf(n).Route(ctx, table)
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
	b, err := routerOf(n).Backend(ctx, table)
	if err != nil {
		return nil, err
	}
	return recentsaves.IdentifyAll(b.GetMany(ctx, table, keys))
}

// Match yields the entries that a pattern selects.
func (n *Node) Match(ctx context.Context, table string, p Pattern) iter.Seq2[Entry, error] {
	b, err := routerOf(n).Backend(ctx, table)
	if err != nil {
		return failedSeq[Entry](err)
	}
	return recentsaves.IdentifyEach(b.Match(ctx, table, p))
}

// Scan yields the entries that a query selects, in key order; see [kv.Scanner].
func (n *Node) Scan(ctx context.Context, table string, q Query) iter.Seq2[Entry, error] {
	b, err := routerOf(n).Backend(ctx, table)
	if err != nil {
		return failedSeq[Entry](err)
	}
	return recentsaves.IdentifyEach(b.Scan(ctx, table, q))
}

// ScanPage returns the entries that Scan yields, and a cursor with which any node can continue
// after the query's Limit.
func (n *Node) ScanPage(ctx context.Context, table string, q Query) (Page, error) {
	return router.ScanPage(ctx, n, table, q)
}

// Count returns the number of entries that Scan would yield.
func (n *Node) Count(ctx context.Context, table string, q Query) (int, error) {
	b, err := routerOf(n).Backend(ctx, table)
	if err != nil {
		return 0, err
	}
	return b.Count(ctx, table, q)
}

// Watch yields the keys that a pattern selects as they change; see [engine.Engine.Watch]. If the
// node restarts in place, the watch may stop with ErrClosed, and has to be started again.
func (n *Node) Watch(ctx context.Context, table string, p Pattern) iter.Seq2[Change, error] {
	b, err := routerOf(n).Backend(ctx, table)
	if err != nil {
		return failedSeq[Change](err)
	}
	return recentsaves.IdentifyChanges(b.Watch(ctx, table, p))
}

// WatchSince is a Watch that can be resumed. since is the resume token of a change, from any node,
// or [SinceNow] or [SinceStart]; see [kv.Resumer].
func (n *Node) WatchSince(ctx context.Context, table string, p Pattern, since string) (iter.Seq2[Change, error], error) {
	b, err := routerOf(n).Backend(ctx, table)
	if err != nil {
		return nil, err
	}
	changes, err := b.WatchSince(ctx, table, p, since)
	return recentsaves.IdentifyChanges(changes), err
}

// failedSeq returns a sequence whose only element is an error.
func failedSeq[T any](err error) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) { yield(*new(T), err) }
}
