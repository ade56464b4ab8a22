package kvnode

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/features/owned"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/node"
	"github.com/kvnode/kvnode/internal/node/router"
	"github.com/kvnode/kvnode/internal/node/router/eventualkind"
	"github.com/kvnode/kvnode/kv"
)

// See read.go for why Put and Set copy the arguments that go to a backend.

var (
	_ kv.Updater = (*Node)(nil)
	_ kv.Remover = (*Node)(nil)
)

// Put writes values and returns the entries that they replaced; see [engine.Engine.Put] for the
// errors. If a key occurs more than once, its last value wins. An empty batch writes nothing.
func (n *Node) Put(ctx context.Context, table string, kvs []KV, opts ...WriteOption) (Written, error) {
	b, e, err := routerOf(n).Route(ctx, table)
	switch claim := claimOf(ctx); {
	case err != nil:
		return Written{}, err
	case (b != nil || claim != nil) && caller.SaveOf(ctx) != caller.NoSave:
		return Written{}, kinds.RefuseSave(strings.Clone(table))
	case claim != nil:
		return partsOf(n).WriteOwned(ctx, table, owned.Put(kvs, opts...), claim)
	case b != nil:
		return b.Put(ctx, strings.Clone(table), slices.Clone(kvs), kv.GatherOptions(opts...))
	}
	written, err := eventualkind.Put(ctx, e, table, kvs, opts...)
	if node.IsForOwner(err) {
		return partsOf(n).WriteOwned(ctx, table, owned.Put(kvs, opts...), nil)
	}
	return written, err
}

// Set is a faster Put for one key that returns no result.
func (n *Node) Set(ctx context.Context, table, key string, value []byte, opts ...WriteOption) error {
	b, e, err := routerOf(n).Route(ctx, table)
	switch {
	case err != nil:
		return err
	case b != nil:
		return b.Set(ctx, strings.Clone(table), key, value, kv.GatherOptions(opts...))
	}
	if err = e.Set(ctx, table, key, value, opts...); node.IsForOwner(err) {
		_, err = partsOf(n).WriteOwned(ctx, table, owned.Put([]KV{{Key: key, Value: value}}, opts...), claimOf(ctx))
	}
	return err
}

// Delete removes keys and returns the entries that they had. A key may occur more than once, and
// the list may be empty.
func (n *Node) Delete(ctx context.Context, table string, keys []string, opts ...WriteOption) (Written, error) {
	b, err := routerOf(n).Backend(ctx, table)
	if err != nil {
		return Written{}, err
	}
	claim := claimOf(ctx)
	if claim == nil {
		if written, err := b.Delete(ctx, table, keys, kv.GatherOptions(opts...)); !node.IsForOwner(err) {
			return written, err
		}
	}
	return partsOf(n).WriteOwned(ctx, table, owned.Delete(keys, opts...), claim)
}

// Remove takes one value out of a key of a bag. In any other strong table it deletes the key only if
// it has exactly this value; see [kv.Remover].
func (n *Node) Remove(ctx context.Context, table, key string, value []byte, opts ...WriteOption) (Removal, error) {
	b, err := router.BackendFor[router.StrongBackend](ctx, routerOf(n), table, kinds.Remove)
	if err != nil {
		return Removal{}, err
	}
	return b.Remove(ctx, table, key, value, kv.GatherOptions(opts...))
}

// DeleteMatching deletes the keys that a pattern selects, and returns their number; see [kv.Scanner].
func (n *Node) DeleteMatching(ctx context.Context, table string, p Pattern, opts ...WriteOption) (int, error) {
	b, err := routerOf(n).Backend(ctx, table)
	if err != nil {
		return 0, err
	}
	deleted, err := b.DeleteMatching(ctx, table, p, opts...)
	if node.IsForOwner(err) {
		return partsOf(n).DeleteMatchingOwned(ctx, table, p, opts)
	}
	return deleted, err
}

// Modify reads a key, and writes the result of fn with the context of that read. It is the way for a
// program to change a value in a table that merges, and unlike Update it never needs another node; see
// [kv.Modify].
func (n *Node) Modify(ctx context.Context, table, key string, fn UpdateFunc, opts ...WriteOption) (Written, error) {
	return kv.Modify(ctx, n, table, key, fn, opts...)
}

// Save writes value as an edit of the entry seen, however old that is. It is the way to store what a person has
// edited; see [kv.Save].
func (n *Node) Save(ctx context.Context, table string, seen Entry, value []byte, opts ...WriteOption) (Entry, error) {
	return n.saves.Save(ctx, n, table, seen, value, opts...)
}

// Update replaces the value of a key with the result of fn, which may be called more than once. In
// a strong table this is always atomic. In an eventual table it is atomic as long as the members
// are connected; see [engine.Engine.Update].
func (n *Node) Update(ctx context.Context, table, key string, fn UpdateFunc, opts ...WriteOption) (Written, error) {
	b, err := routerOf(n).Backend(ctx, table)
	if err != nil {
		return Written{}, err
	}
	return b.Update(ctx, table, key, fn, kv.GatherOptions(opts...))
}

// UpdateAll calls Update for each key of a table, and returns the number of keys that were written
// or deleted. It is not a transaction: updates before an error remain.
func (n *Node) UpdateAll(ctx context.Context, table string, fn UpdateFunc, opts ...WriteOption) (updated int, err error) {
	b, err := routerOf(n).Backend(ctx, table)
	if err != nil {
		return 0, err
	}
	return b.UpdateAll(ctx, table, fn, kv.GatherOptions(opts...))
}

// Incr adds to the number at a key and returns the sum; see [engine.Engine.Incr].
func (n *Node) Incr(ctx context.Context, table, key string, by int64, opts ...WriteOption) (Counted, error) {
	b, err := router.BackendFor[router.ValueBackend](ctx, routerOf(n), table, kinds.Incr)
	if err != nil {
		return Counted{}, err
	}
	return b.Incr(ctx, table, key, by, kv.GatherOptions(opts...))
}

// Expire sets a key's time to live, counted from now; see [kv.Updater].
func (n *Node) Expire(ctx context.Context, table, key string, ttl time.Duration, opts ...WriteOption) (Written, error) {
	b, err := routerOf(n).Backend(ctx, table)
	if err != nil {
		return Written{}, err
	}
	return b.Expire(ctx, table, key, ttl, kv.GatherOptions(opts...))
}

// Persist removes a key's time to live.
func (n *Node) Persist(ctx context.Context, table, key string, opts ...WriteOption) (Written, error) {
	return n.Expire(ctx, table, key, Forever, opts...)
}

// claimOf returns the claim of a write that comes from a replica as an owner, or nil. Such a write must
// not reach any other kind of table, where the replica's repair would delete keys that it does not own.
func claimOf(ctx context.Context) *owned.Claim {
	if claim, ok := owned.ClaimOf(ctx); ok {
		return new(claim)
	}
	return nil
}
