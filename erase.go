package kvnode

import (
	"context"
	"fmt"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/batches"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// Erase deletes keys permanently. Any later edit of their old values fails with ErrErased, and those that an absent
// member has accepted are removed when it returns. The old values also leave the conflict journal and the caches of
// every member. The keys can be created again. Erase works for keys that are already deleted, and can be repeated
// after any error.
//
// A strong table refuses it with ErrUnsupported. With ErrOldMembers nothing was deleted.
func (n *Node) Erase(ctx context.Context, table string, keys []string, opts ...WriteOption) (written Written, _ error) {
	e, err := routerOf(n).ErasingEngine(ctx, table)
	if err != nil {
		return Written{}, err
	}
	err = e.Erase(ctx, table, keys, func() (err error) {
		written, err = n.Delete(caller.WithErasure(ctx), table, keys, opts...)
		return err
	})
	return written, err
}

// ErasePrefix is Erase for all keys with a prefix that the table has or has had. It returns the number of keys that it
// has deleted. The prefix must not be empty.
func (n *Node) ErasePrefix(ctx context.Context, table, prefix string, opts ...WriteOption) (deleted int, _ error) {
	if prefix == "" {
		return 0, fmt.Errorf("%w: the prefix is empty: give one, or erase the whole table", kv.ErrBadPattern)
	}
	e, err := routerOf(n).ErasingEngine(ctx, table)
	if err != nil {
		return 0, err
	}
	err = e.ErasePrefix(ctx, table, prefix, func() (err error) {
		deleted, err = n.deletePrefix(caller.WithErasure(ctx), table, prefix, opts)
		return err
	})
	return deleted, err
}

// deletePrefix deletes by name, since DeleteMatching refuses this node's own keys of an owned table.
func (n *Node) deletePrefix(ctx context.Context, table, prefix string, opts []WriteOption) (deleted int, _ error) {
	for q := (kv.Query{Pattern: Pattern{Key: rest.PrefixGlob(prefix)}, AnyOrder: true, KeysOnly: true, Limit: kv.MaxBatch}); ; {
		var keys []string
		next, err := backend.EachOfPage(ctx, n, table, q, func(e Entry) error {
			keys = append(keys, e.Key)
			return nil
		})
		if err != nil {
			return deleted, err
		}
		done, err := batches.Fit(keys, func(some []string) error {
			_, err := n.Delete(ctx, table, some, opts...)
			return err
		})
		deleted += done
		if err != nil || next == "" {
			return deleted, err
		}
		q.After = next
	}
}

// EraseTable is ClearTable, and also does what Erase does for all keys that the table has or has had.
func (n *Node) EraseTable(ctx context.Context, name string) error {
	e, err := routerOf(n).ErasingEngine(ctx, name)
	if err != nil {
		return err
	}
	return e.EraseTable(ctx, name, func() error { return n.ClearTable(caller.WithErasure(ctx), name) })
}
