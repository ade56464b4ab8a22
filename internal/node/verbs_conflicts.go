package node

import (
	"context"
	"errors"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// Explain implements the method of kvnode.Node.
func (n *Node) Explain(ctx context.Context, table, key string) (kv.Explanation, error) {
	b, err := n.Router.ConflictBackend(ctx, table, kinds.Explain)
	if err != nil {
		return kv.Explanation{}, err
	}
	return b.Explain(ctx, table, key)
}

// Conflicts implements the method of kvnode.Node.
func (n *Node) Conflicts(ctx context.Context, opts ...kv.JournalOption) ([]kv.Conflict, error) {
	e, err := n.AwaitEngine(ctx)
	if err != nil {
		return nil, err
	}
	all, err := e.Conflicts(ctx, opts...)
	if errors.Is(err, kv.ErrNoTable) && n.Router.IsOutsideEngine(ctx, kv.GatherJournalOptions(opts...).Table) {
		return []kv.Conflict{}, nil
	}
	for i, c := range all {
		all[i] = n.Content.HideConflict(c)
	}
	return all, err
}

// Conflict implements the method of kvnode.Node.
func (n *Node) Conflict(ctx context.Context, id string) (kv.Conflict, error) {
	e, err := n.AwaitEngine(ctx)
	if err != nil {
		return kv.Conflict{}, err
	}
	c, err := e.Conflict(ctx, id)
	return n.Content.HideConflict(c), err
}

// Resolve implements the method of kvnode.Node.
func (n *Node) Resolve(ctx context.Context, id string, r kv.Resolution) (kv.Written, error) {
	e, err := n.AwaitEngine(ctx)
	if err != nil {
		return kv.Written{}, err
	}
	c, err := e.Conflict(ctx, id)
	if err != nil {
		return kv.Written{}, err
	}
	if t := n.Content.Table(c.Table); t != nil {
		return t.Resolve(ctx, c, r)
	}
	return e.Resolve(ctx, id, r)
}

// Settle implements the method of kvnode.Node.
func (n *Node) Settle(ctx context.Context, table string, keys ...string) (kv.Settlement, error) {
	b, err := n.Router.ConflictBackend(ctx, table, kinds.Conflicts)
	if err != nil {
		return kv.Settlement{}, err
	}
	return b.Settle(ctx, table, keys...)
}

// Replay implements the method of kvnode.Node.
func (n *Node) Replay(ctx context.Context, q kv.ReplayQuery) ([]kv.Replayed, error) {
	e, err := n.AwaitEngine(ctx)
	if err != nil {
		return nil, err
	}
	replayed, err := e.Replay(ctx, q)
	if errors.Is(err, kv.ErrNoTable) && n.Router.IsOutsideEngine(ctx, q.Table) {
		if _, refusal := n.Router.HandlerEngine(ctx, q.Table); refusal != nil {
			return nil, refusal
		}
	}
	return replayed, err
}
