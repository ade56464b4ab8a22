package node

import (
	"context"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/node/router"
	"github.com/kvnode/kvnode/kv"
)

// CreateTable implements the method of kvnode.Node.
func (n *Node) CreateTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	return n.Router.CreateTable(ctx, name, o)
}

// AlterTable implements the method of kvnode.Node.
func (n *Node) AlterTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	return n.Router.AlterTable(ctx, name, o)
}

// DropTable implements the method of kvnode.Node.
func (n *Node) DropTable(ctx context.Context, name string) error {
	b, err := n.Router.Backend(ctx, name)
	if err != nil {
		return err
	}
	return b.DropTable(ctx, name)
}

// ClearTable implements the method of kvnode.Node.
func (n *Node) ClearTable(ctx context.Context, name string) error {
	return n.clearTable(ctx, name, kv.WriteOptions{})
}

func (n *Node) clearTable(ctx context.Context, name string, o kv.WriteOptions) error {
	b, err := n.Router.Backend(ctx, name)
	if err != nil {
		return err
	}
	return b.ClearTable(ctx, name, o)
}

// Tables implements the method of kvnode.Node.
func (n *Node) Tables(ctx context.Context) ([]kv.TableInfo, error) { return n.Router.Tables(ctx) }

// Table implements the method of kvnode.Node.
func (n *Node) Table(ctx context.Context, name string) (kv.TableInfo, error) {
	b, err := n.Router.Backend(ctx, name)
	if err != nil {
		return kv.TableInfo{}, err
	}
	return b.Table(ctx, name)
}

// AddIndex implements the method of kvnode.Node.
func (n *Node) AddIndex(ctx context.Context, table string, index kv.Index) (kv.Job, error) {
	b, err := router.BackendFor[router.ValueBackend](ctx, n.Router, table, kinds.Indexes)
	if err != nil {
		return kv.Job{}, err
	}
	return b.AddIndex(ctx, table, index)
}

// DropIndex implements the method of kvnode.Node.
func (n *Node) DropIndex(ctx context.Context, table, field string) error {
	b, err := router.BackendFor[router.ValueBackend](ctx, n.Router, table, kinds.Indexes)
	if err != nil {
		return err
	}
	return b.DropIndex(ctx, table, field)
}

// Transform implements the method of kvnode.Node.
func (n *Node) Transform(ctx context.Context, table string, t kv.Transform) (kv.Job, error) {
	return n.Router.Transform(ctx, n.Functions, table, t)
}

// CancelTransform implements the method of kvnode.Node.
func (n *Node) CancelTransform(ctx context.Context, table string) error {
	b, err := router.BackendFor[router.StrongBackend](ctx, n.Router, table, kinds.Transform)
	if err != nil {
		return err
	}
	return b.CancelTransform(ctx, table)
}

// Shards implements the method of kvnode.Node.
func (n *Node) Shards(ctx context.Context, table string) ([]kv.Shard, error) {
	m, err := n.Router.ShardManager(ctx, table)
	if err != nil {
		return nil, err
	}
	return m.Shards(ctx, table)
}

// SplitShard implements the method of kvnode.Node.
func (n *Node) SplitShard(ctx context.Context, table, key string) error {
	m, err := n.Router.ShardManager(ctx, table)
	if err != nil {
		return err
	}
	return m.SplitShard(ctx, table, key)
}

// MergeShard implements the method of kvnode.Node.
func (n *Node) MergeShard(ctx context.Context, table, key string) error {
	m, err := n.Router.ShardManager(ctx, table)
	if err != nil {
		return err
	}
	return m.MergeShard(ctx, table, key)
}
