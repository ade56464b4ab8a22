package node

import (
	"context"
	"iter"
	"sync"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/kv"
)

// holdersHost implements holders.Node.
type holdersHost struct{ node *Node }

// startHolders follows who holds which record. It returns a function that stops that, and may be called more than once.
func (n *Node) startHolders() (stop func()) {
	registry := n.credentials.Users.Holders()
	if registry == nil {
		return func() {}
	}
	untrack := n.memory.Track(memlimit.Indexes, registry.Bytes)
	stopWatches := registry.Start(holdersHost{n})
	return sync.OnceFunc(func() {
		stopWatches()
		untrack()
	})
}

func (h holdersHost) Now() time.Time { return h.node.clock.Now() }

// Epoch knows nothing until the node is ready. Before that, a table that it has yet to copy would look absent or empty.
func (h holdersHost) Epoch(table string) (epoch uint64, isKnown bool) {
	e := h.node.Engine()
	if e == nil || !e.Ready() {
		return 0, false
	}
	return engine.CurrentEpoch(e, table), true
}

func (h holdersHost) WatchSince(ctx context.Context, table string, p kv.Pattern, since string) (iter.Seq2[kv.Change, error], error) {
	return h.node.WatchSince(ctx, table, p, since)
}
