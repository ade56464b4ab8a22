package kvnode

import (
	"context"
	"errors"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/node/handlers"
	"github.com/kvnode/kvnode/kv"
)

var _ kv.Explainer = (*Node)(nil)

// Explain reports which versions of a key in an eventual table each member has or lacks; see
// [kv.Explainer].
func (n *Node) Explain(ctx context.Context, table, key string) (Explanation, error) {
	b, err := routerOf(n).ConflictBackend(ctx, table, kinds.Explain)
	if err != nil {
		return Explanation{}, err
	}
	return b.Explain(ctx, table, key)
}

// Conflicts lists this node's journal of conflicts, newest first. The list for a strong table is always empty.
func (n *Node) Conflicts(ctx context.Context, opts ...JournalOption) ([]Conflict, error) {
	e, err := partsOf(n).AwaitEngine(ctx)
	if err != nil {
		return nil, err
	}
	all, err := e.Conflicts(ctx, opts...)
	if errors.Is(err, ErrNoTable) && routerOf(n).IsOutsideEngine(ctx, kv.GatherJournalOptions(opts...).Table) {
		return []Conflict{}, nil
	}
	for i, c := range all {
		all[i] = partsOf(n).Content.HideConflict(c)
	}
	return all, err
}

// Conflict returns one conflict of the journal; see [engine.Engine.Conflict].
func (n *Node) Conflict(ctx context.Context, id string) (Conflict, error) {
	e, err := partsOf(n).AwaitEngine(ctx)
	if err != nil {
		return Conflict{}, err
	}
	c, err := e.Conflict(ctx, id)
	return partsOf(n).Content.HideConflict(c), err
}

// Resolve resolves a conflict by hand, with a write that replaces exactly its siblings; see
// [engine.Engine.Resolve].
func (n *Node) Resolve(ctx context.Context, id string, r Resolution) (Written, error) {
	e, err := partsOf(n).AwaitEngine(ctx)
	if err != nil {
		return Written{}, err
	}
	c, err := e.Conflict(ctx, id)
	if err != nil {
		return Written{}, err
	}
	if t := partsOf(n).Content.Table(c.Table); t != nil {
		return t.Resolve(ctx, c, r)
	}
	return e.Resolve(ctx, id, r)
}

// Settle writes back the value that readers currently see of keys with conflicts, which removes
// their siblings. Without keys it settles the whole table; see [engine.Engine.Settle].
func (n *Node) Settle(ctx context.Context, table string, keys ...string) (Settlement, error) {
	b, err := routerOf(n).ConflictBackend(ctx, table, kinds.Conflicts)
	if err != nil {
		return Settlement{}, err
	}
	return b.Settle(ctx, table, keys...)
}

// Replay runs a module on recorded conflicts, and reports what it would decide; see
// [engine.Engine.Replay].
func (n *Node) Replay(ctx context.Context, q ReplayQuery) ([]Replayed, error) {
	e, err := partsOf(n).AwaitEngine(ctx)
	if err != nil {
		return nil, err
	}
	replayed, err := e.Replay(ctx, q)
	if errors.Is(err, ErrNoTable) && routerOf(n).IsOutsideEngine(ctx, q.Table) {
		if _, refusal := routerOf(n).HandlerEngine(ctx, q.Table); refusal != nil {
			return nil, refusal
		}
	}
	return replayed, err
}

// ReplayOffline is [Node.Replay] without a node: it runs a module, which need not be installed
// anywhere, in this process and exactly as a node would. The error wraps ErrBadModule if the module
// is not a valid handler.
func ReplayOffline(ctx context.Context, module []byte, l Limits, conflicts []Conflict) (replayed []Replayed, err error) {
	return handlers.Replay(ctx, module, l, conflicts)
}
