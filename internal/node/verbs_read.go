package node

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

// Get implements the method of kvnode.Node.
func (n *Node) Get(ctx context.Context, table, key string) (entry kv.Entry, err error) {
	b, e, err := n.Router.Route(ctx, table)
	switch {
	case err != nil:
		return kv.Entry{}, err
	case b != nil:
		entry, err = b.Get(ctx, strings.Clone(table), key)
	default:
		entry, err = e.Get(ctx, table, key)
	}
	recentsaves.Identify(&entry)
	return entry, err
}

// Value implements the method of kvnode.Node.
func (n *Node) Value(ctx context.Context, table, key string) (value []byte, version clock.Dot, err error) {
	b, e, err := n.Router.Route(ctx, table)
	switch {
	case err != nil:
		return nil, version, err
	case b != nil:
		return b.Value(ctx, strings.Clone(table), key)
	}
	return e.Value(ctx, table, key)
}

// GetMany implements the method of kvnode.Node.
func (n *Node) GetMany(ctx context.Context, table string, keys []string) ([]kv.Entry, error) {
	b, err := n.Router.Backend(ctx, table)
	if err != nil {
		return nil, err
	}
	return recentsaves.IdentifyAll(b.GetMany(ctx, table, keys))
}

// Match implements the method of kvnode.Node.
func (n *Node) Match(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Entry, error] {
	b, err := n.Router.Backend(ctx, table)
	if err != nil {
		return FailedSeq[kv.Entry](err)
	}
	return recentsaves.IdentifyEach(b.Match(ctx, table, p))
}

// Scan implements the method of kvnode.Node.
func (n *Node) Scan(ctx context.Context, table string, q kv.Query) iter.Seq2[kv.Entry, error] {
	b, err := n.Router.Backend(ctx, table)
	if err != nil {
		return FailedSeq[kv.Entry](err)
	}
	return recentsaves.IdentifyEach(b.Scan(ctx, table, q))
}

// ScanPage implements the method of kvnode.Node.
func (n *Node) ScanPage(ctx context.Context, table string, q kv.Query) (kv.Page, error) {
	return router.ScanPage(ctx, n, table, q)
}

// Count implements the method of kvnode.Node.
func (n *Node) Count(ctx context.Context, table string, q kv.Query) (int, error) {
	b, err := n.Router.Backend(ctx, table)
	if err != nil {
		return 0, err
	}
	return b.Count(ctx, table, q)
}

// Watch implements the method of kvnode.Node.
func (n *Node) Watch(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Change, error] {
	b, err := n.Router.Backend(ctx, table)
	if err != nil {
		return FailedSeq[kv.Change](err)
	}
	return recentsaves.IdentifyChanges(b.Watch(ctx, table, p))
}

// WatchSince implements the method of kvnode.Node.
func (n *Node) WatchSince(ctx context.Context, table string, p kv.Pattern, since string) (iter.Seq2[kv.Change, error], error) {
	b, err := n.Router.Backend(ctx, table)
	if err != nil {
		return nil, err
	}
	changes, err := b.WatchSince(ctx, table, p, since)
	return recentsaves.IdentifyChanges(changes), err
}

// FailedSeq returns a sequence whose only element is an error.
func FailedSeq[T any](err error) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) { yield(*new(T), err) }
}
