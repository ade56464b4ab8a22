package kvnode

import (
	"context"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/node/router"
	"github.com/kvnode/kvnode/kv"
)

var (
	_ kv.Store               = (*Node)(nil)
	_ kv.TableAlterer        = (*Node)(nil)
	_ kv.StrongTableReporter = (*Node)(nil)
	_ kv.Indexer             = (*Node)(nil)
	_ kv.Transformer         = (*Node)(nil)
	_ kv.ShardManager        = (*Node)(nil)
)

// CreateTable creates a table in the whole cluster. It is idempotent: it fails with ErrTableExists only
// if the table exists with other options. The first strong table needs every known member to be up.
func (n *Node) CreateTable(ctx context.Context, name string, o TableOptions) (TableInfo, error) {
	return routerOf(n).CreateTable(ctx, name, o)
}

// AlterTable changes a table's options; see [kv.TableAlterer]. It cannot change the kind of table.
func (n *Node) AlterTable(ctx context.Context, name string, o TableOptions) (TableInfo, error) {
	return routerOf(n).AlterTable(ctx, name, o)
}

// DropTable removes a table and its entries.
func (n *Node) DropTable(ctx context.Context, name string) error {
	b, err := routerOf(n).Backend(ctx, name)
	if err != nil {
		return err
	}
	return b.DropTable(ctx, name)
}

// ClearTable deletes all entries of a table. In an eventual table, writes that this node has not seen
// yet survive.
func (n *Node) ClearTable(ctx context.Context, name string) error {
	b, err := routerOf(n).Backend(ctx, name)
	if err != nil {
		return err
	}
	return b.ClearTable(ctx, name)
}

// Tables describes the tables of all kinds, sorted by name.
func (n *Node) Tables(ctx context.Context) ([]TableInfo, error) { return routerOf(n).Tables(ctx) }

// Table describes one table, or returns ErrNoTable.
func (n *Node) Table(ctx context.Context, name string) (TableInfo, error) {
	b, err := routerOf(n).Backend(ctx, name)
	if err != nil {
		return TableInfo{}, err
	}
	return b.Table(ctx, name)
}

// HasConsistentTables reports whether the cluster may have strong tables. It is true while the node
// cannot tell yet.
func (n *Node) HasConsistentTables() bool { return partsOf(n).HasConsistentTables() }

// AddIndex defines an index on a JSON field, and starts the job that builds it; see [kv.Indexer].
// Wait for it with [kv.AwaitJob], and read it with Query.Index.
func (n *Node) AddIndex(ctx context.Context, table string, index Index) (Job, error) {
	b, err := router.BackendFor[router.ValueBackend](ctx, routerOf(n), table, kinds.Indexes)
	if err != nil {
		return Job{}, err
	}
	return b.AddIndex(ctx, table, index)
}

// DropIndex removes the index on a field, or returns ErrNoIndex.
func (n *Node) DropIndex(ctx context.Context, table, field string) error {
	b, err := router.BackendFor[router.ValueBackend](ctx, routerOf(n), table, kinds.Indexes)
	if err != nil {
		return err
	}
	return b.DropIndex(ctx, table, field)
}

// Transform starts a job that rewrites all values of a strong table with a plugin's command, or none
// of them; see [kv.Transformer]. Wait for it with [kv.AwaitJob]. The table is read-only meanwhile.
func (n *Node) Transform(ctx context.Context, table string, t Transform) (Job, error) {
	return routerOf(n).Transform(ctx, partsOf(n).Functions, table, t)
}

// CancelTransform abandons a table's transform, or returns ErrNoTransform.
func (n *Node) CancelTransform(ctx context.Context, table string) error {
	b, err := router.BackendFor[router.StrongBackend](ctx, routerOf(n), table, kinds.Transform)
	if err != nil {
		return err
	}
	return b.CancelTransform(ctx, table)
}

// Shards lists the shards of a sharded table; see [kv.ShardManager].
func (n *Node) Shards(ctx context.Context, table string) ([]kv.Shard, error) {
	m, err := routerOf(n).ShardManager(ctx, table)
	if err != nil {
		return nil, err
	}
	return m.Shards(ctx, table)
}

// SplitShard splits a shard at the start of a key's group; see [kv.ShardManager].
func (n *Node) SplitShard(ctx context.Context, table, key string) error {
	m, err := routerOf(n).ShardManager(ctx, table)
	if err != nil {
		return err
	}
	return m.SplitShard(ctx, table, key)
}

// MergeShard joins a key's shard to its left neighbour; see [kv.ShardManager].
func (n *Node) MergeShard(ctx context.Context, table, key string) error {
	m, err := routerOf(n).ShardManager(ctx, table)
	if err != nil {
		return err
	}
	return m.MergeShard(ctx, table, key)
}
