package node

import (
	"context"
	"fmt"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/batches"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// Erase implements the method of kvnode.Node.
func (n *Node) Erase(ctx context.Context, table string, keys []string, o kv.WriteOptions) (written kv.Written, _ error) {
	e, err := n.Router.ErasingEngine(ctx, table)
	if err != nil {
		return kv.Written{}, err
	}
	err = e.Erase(ctx, table, keys, func() (err error) {
		written, err = n.Delete(ctx, table, keys, asErasure(o))
		return err
	})
	return written, err
}

// ErasePrefix implements the method of kvnode.Node.
func (n *Node) ErasePrefix(ctx context.Context, table, prefix string, o kv.WriteOptions) (deleted int, _ error) {
	if prefix == "" {
		return 0, fmt.Errorf("%w: the prefix is empty: give one, or erase the whole table", kv.ErrBadPattern)
	}
	e, err := n.Router.ErasingEngine(ctx, table)
	if err != nil {
		return 0, err
	}
	err = e.ErasePrefix(ctx, table, prefix, func() (err error) {
		deleted, err = n.deletePrefix(ctx, table, prefix, asErasure(o))
		return err
	})
	return deleted, err
}

// deletePrefix deletes by name, since DeleteMatching refuses this node's own keys of an owned table.
func (n *Node) deletePrefix(ctx context.Context, table, prefix string, o kv.WriteOptions) (deleted int, _ error) {
	for q := (kv.Query{Key: tablerules.QuoteGlob(prefix) + "*", AnyOrder: true, KeysOnly: true, Limit: kv.MaxBatch}); ; {
		var keys []string
		next, err := backend.EachOfPage(ctx, n, table, q, func(e kv.Entry) error {
			keys = append(keys, e.Key)
			return nil
		})
		if err != nil {
			return deleted, err
		}
		done, err := batches.Fit(keys, func(some []string) error {
			_, err := n.Delete(ctx, table, some, o)
			return err
		})
		deleted += done
		if err != nil || next == "" {
			return deleted, err
		}
		q.After = next
	}
}

// EraseTable implements the method of kvnode.Node.
func (n *Node) EraseTable(ctx context.Context, name string) error {
	e, err := n.Router.ErasingEngine(ctx, name)
	if err != nil {
		return err
	}
	return e.EraseTable(ctx, name, func() error { return n.clearTable(ctx, name, asErasure(kv.WriteOptions{})) })
}

func asErasure(o kv.WriteOptions) kv.WriteOptions {
	o.Internal.IsErasure = true
	return o
}
