package node

import (
	"context"
	"iter"
	"sync"
	"time"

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

// WatchSince waits until the node is ready. Before that, a table that it has yet to copy would look absent or empty.
func (h holdersHost) WatchSince(ctx context.Context, table string, p kv.Pattern, since string) (iter.Seq2[kv.Change, error], error) {
	if err := h.node.AwaitReady(ctx); err != nil {
		return nil, err
	}
	return h.node.WatchSince(ctx, table, p, since)
}
