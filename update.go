package kvnode

import (
	"context"
	"strings"
	"time"

	"github.com/kvnode/kvnode/kv"
)

var _ kv.Updater = (*Node)(nil)

// Update replaces the value of a key by what fn makes of it, atomically while the members see each
// other; see [engine.Engine.Update].
func (n *Node) Update(ctx context.Context, table, key string, fn UpdateFunc, opts ...WriteOption) (Written, error) {
	c, e, err := n.keeper(ctx, table)
	if c != nil {
		return c.Update(ctx, strings.Clone(table), key, fn, kv.GatherOptions(opts...))
	}
	if err != nil {
		return Written{}, err
	}
	return e.Update(ctx, table, key, fn, opts...)
}

// UpdateAll updates each key of a table by itself; see [engine.Engine.UpdateAll].
func (n *Node) UpdateAll(ctx context.Context, table string, fn UpdateFunc, opts ...WriteOption) (updated int, err error) {
	c, e, err := n.keeper(ctx, table)
	if c != nil {
		return c.UpdateAll(ctx, table, fn, kv.GatherOptions(opts...))
	}
	if err != nil {
		return 0, err
	}
	return e.UpdateAll(ctx, table, fn, opts...)
}

// Incr adds to the number at a key and returns the sum; see [engine.Engine.Incr].
func (n *Node) Incr(ctx context.Context, table, key string, by int64, opts ...WriteOption) (Counted, error) {
	c, e, err := n.keeper(ctx, table)
	if c != nil {
		return c.Incr(ctx, strings.Clone(table), key, by, kv.GatherOptions(opts...))
	}
	if err != nil {
		return Counted{}, err
	}
	return e.Incr(ctx, table, key, by, opts...)
}

// Expire lets a key end after a time from now; see [engine.Engine.Expire].
func (n *Node) Expire(ctx context.Context, table, key string, ttl time.Duration, opts ...WriteOption) (Written, error) {
	c, e, err := n.keeper(ctx, table)
	if c != nil {
		return c.Expire(ctx, strings.Clone(table), key, ttl, kv.GatherOptions(opts...))
	}
	if err != nil {
		return Written{}, err
	}
	return e.Expire(ctx, table, key, ttl, opts...)
}

// Persist lets a key stay for good; see [engine.Engine.Expire].
func (n *Node) Persist(ctx context.Context, table, key string, opts ...WriteOption) (Written, error) {
	return n.Expire(ctx, table, key, Forever, opts...)
}
