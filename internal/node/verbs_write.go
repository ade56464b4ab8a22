package node

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/features/owned"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/node/router"
	"github.com/kvnode/kvnode/internal/node/router/eventualkind"
	"github.com/kvnode/kvnode/kv"
)

// See verbs_read.go for why Put and Set copy the arguments that go to a backend.

// Put implements the method of kvnode.Node.
func (n *Node) Put(ctx context.Context, table string, kvs []kv.KV, o kv.WriteOptions) (kv.Written, error) {
	b, e, err := n.Router.Route(ctx, table)
	switch claim := o.Internal.Claim; {
	case err != nil:
		return kv.Written{}, err
	case (b != nil || claim != nil) && o.Internal.IsSave():
		return kv.Written{}, kinds.RefuseSave(strings.Clone(table))
	case claim != nil:
		return n.writeOwnedBatch(ctx, table, owned.Put(kvs, eventualkind.WithOptions(o)))
	case b != nil:
		return b.Put(ctx, strings.Clone(table), slices.Clone(kvs), o)
	}
	written, err := eventualkind.Put(ctx, e, table, kvs, o)
	if isForOwner(err) {
		return n.writeOwnedBatch(ctx, table, owned.Put(kvs, eventualkind.WithOptions(o)))
	}
	return written, err
}

// Set implements the method of kvnode.Node.
func (n *Node) Set(ctx context.Context, table, key string, value []byte, o kv.WriteOptions) error {
	b, e, err := n.Router.Route(ctx, table)
	switch {
	case err != nil:
		return err
	case b != nil:
		return b.Set(ctx, strings.Clone(table), key, value, o)
	}
	if err = e.Set(ctx, table, key, value, eventualkind.WithOptions(o)); isForOwner(err) {
		_, err = n.writeOwnedBatch(ctx, table, owned.Put([]kv.KV{{Key: key, Value: value}}, eventualkind.WithOptions(o)))
	}
	return err
}

// Delete implements the method of kvnode.Node.
func (n *Node) Delete(ctx context.Context, table string, keys []string, o kv.WriteOptions) (kv.Written, error) {
	b, err := n.Router.Backend(ctx, table)
	if err != nil {
		return kv.Written{}, err
	}
	if o.Internal.Claim == nil {
		if written, err := b.Delete(ctx, table, keys, o); !isForOwner(err) {
			return written, err
		}
	}
	return n.writeOwnedBatch(ctx, table, owned.Delete(keys, eventualkind.WithOptions(o)))
}

// Remove implements the method of kvnode.Node.
func (n *Node) Remove(ctx context.Context, table, key string, value []byte, o kv.WriteOptions) (kv.Removal, error) {
	b, err := router.BackendFor[router.StrongBackend](ctx, n.Router, table, kinds.Remove)
	if err != nil {
		return kv.Removal{}, err
	}
	return b.Remove(ctx, table, key, value, o)
}

// DeleteMatching implements the method of kvnode.Node.
func (n *Node) DeleteMatching(ctx context.Context, table string, p kv.Pattern, o kv.WriteOptions) (int, error) {
	b, err := n.Router.Backend(ctx, table)
	if err != nil {
		return 0, err
	}
	deleted, err := b.DeleteMatching(ctx, table, p, eventualkind.WithOptions(o))
	if isForOwner(err) {
		return n.deleteMatchingOwned(ctx, table, p, o)
	}
	return deleted, err
}

// Update implements the method of kvnode.Node.
func (n *Node) Update(ctx context.Context, table, key string, fn kv.UpdateFunc, o kv.WriteOptions) (kv.Written, error) {
	b, err := n.Router.Backend(ctx, table)
	if err != nil {
		return kv.Written{}, err
	}
	return b.Update(ctx, table, key, fn, o)
}

// UpdateAll implements the method of kvnode.Node.
func (n *Node) UpdateAll(ctx context.Context, table string, fn kv.UpdateFunc, o kv.WriteOptions) (updated int, err error) {
	b, err := n.Router.Backend(ctx, table)
	if err != nil {
		return 0, err
	}
	return b.UpdateAll(ctx, table, fn, o)
}

// Incr implements the method of kvnode.Node.
func (n *Node) Incr(ctx context.Context, table, key string, by int64, o kv.WriteOptions) (kv.Counted, error) {
	b, err := router.BackendFor[router.ValueBackend](ctx, n.Router, table, kinds.Incr)
	if err != nil {
		return kv.Counted{}, err
	}
	return b.Incr(ctx, table, key, by, o)
}

// Expire implements the method of kvnode.Node.
func (n *Node) Expire(ctx context.Context, table, key string, ttl time.Duration, o kv.WriteOptions) (kv.Written, error) {
	b, err := n.Router.Backend(ctx, table)
	if err != nil {
		return kv.Written{}, err
	}
	return b.Expire(ctx, table, key, ttl, o)
}
