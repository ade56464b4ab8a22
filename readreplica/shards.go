package readreplica

import (
	"context"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

var _ kv.ShardManager = (*Replica)(nil)

// Shards lists the shards of a sharded table; see [kv.ShardManager].
func (r *Replica) Shards(ctx context.Context, table string) ([]kv.Shard, error) {
	return forward(ctx, r, func(c *rest.Client) ([]kv.Shard, error) { return c.Shards(ctx, table) })
}

// SplitShard splits a shard at the start of a key's group; see [rest.Client.SplitShard].
func (r *Replica) SplitShard(ctx context.Context, table, key string) error {
	_, err := r.write(ctx, table, func(c *rest.Client) error { return c.SplitShard(ctx, table, key) })
	return err
}

// MergeShard joins a key's shard to its left neighbour; see [rest.Client.MergeShard].
func (r *Replica) MergeShard(ctx context.Context, table, key string) error {
	_, err := r.write(ctx, table, func(c *rest.Client) error { return c.MergeShard(ctx, table, key) })
	return err
}
