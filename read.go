package kvnode

import (
	"context"
	"iter"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/backend"
)

var (
	_ kv.Scanner   = (*Node)(nil)
	_ kv.Resumer   = (*Node)(nil)
	_ kv.Explainer = (*Node)(nil)
)

// Value is Get without an entry and its token, and faster for it. The bytes belong to the node and
// must not be changed. The version names the write that has put them there, alike at all nodes; it is
// zero while the key has siblings, and has no actor in a consistent table.
func (n *Node) Value(ctx context.Context, table, key string) (value []byte, version clock.Dot, err error) {
	c, e, err := n.keeper(ctx, table)
	if c != nil {
		value, v, err := c.Value(ctx, strings.Clone(table), key)
		return value, clock.Dot{Counter: uint64(v)}, err
	}
	if err != nil {
		return nil, version, err
	}
	return e.Value(ctx, table, key)
}

// GetMany returns an entry for each key, in their order. An absent key is no error: its entry's
// Exists is false.
func (n *Node) GetMany(ctx context.Context, table string, keys []string) ([]Entry, error) {
	c, e, err := n.keeper(ctx, table)
	if c != nil {
		return c.GetMany(ctx, strings.Clone(table), keys)
	}
	if err != nil {
		return nil, err
	}
	return e.GetMany(ctx, table, keys)
}

// Scan yields the entries that a query selects, in the order of their keys; see [kv.Scanner].
func (n *Node) Scan(ctx context.Context, table string, q Query) iter.Seq2[Entry, error] {
	c, e, err := n.keeper(ctx, table)
	if c != nil {
		return c.Scan(ctx, table, q)
	}
	if err != nil {
		return func(yield func(Entry, error) bool) { yield(Entry{}, err) }
	}
	return e.Scan(ctx, table, q)
}

// ScanPage returns what Scan yields, and the token with which any node goes on behind the query's Limit.
func (n *Node) ScanPage(ctx context.Context, table string, q Query) (page Page, err error) {
	page.Next, err = backend.EachOfPage(ctx, n, table, q, func(e Entry) error {
		page.Entries = append(page.Entries, e)
		return nil
	})
	return page, err
}

// Count says how many entries Scan would yield.
func (n *Node) Count(ctx context.Context, table string, q Query) (int, error) {
	c, e, err := n.keeper(ctx, table)
	if c != nil {
		return c.Count(ctx, table, q)
	}
	if err != nil {
		return 0, err
	}
	return e.Count(ctx, table, q)
}

// DeleteMatching deletes the keys that a pattern selects, and says how many; see [kv.Scanner].
func (n *Node) DeleteMatching(ctx context.Context, table string, p Pattern, opts ...WriteOption) (int, error) {
	c, e, err := n.keeper(ctx, table)
	if c != nil {
		return c.DeleteMatching(ctx, table, p, opts...)
	}
	if err != nil {
		return 0, err
	}
	return e.DeleteMatching(ctx, table, p, opts...)
}

// WatchSince is Watch from the token of a change on, whichever node has yielded it, or from
// [SinceNow] or [SinceStart]; see [kv.Resumer].
func (n *Node) WatchSince(ctx context.Context, table string, p Pattern, since string) (iter.Seq2[Change, error], error) {
	c, e, err := n.keeper(ctx, table)
	if c != nil {
		return c.WatchSince(ctx, table, p, since)
	}
	if err != nil {
		return nil, err
	}
	return e.WatchSince(ctx, table, p, since)
}

// Explain tells which versions of a key the members have and lack; see [kv.Explainer].
func (n *Node) Explain(ctx context.Context, table, key string) (Explanation, error) {
	e, err := n.engineFor(ctx, table, "has one version of each key, and nothing to explain")
	if err != nil {
		return Explanation{}, err
	}
	return e.Explain(ctx, table, key)
}
