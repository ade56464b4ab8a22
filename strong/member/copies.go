package member

import (
	"context"
	"fmt"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/tables"
)

// Waiting for all replicas (kv.AckAll). Raft does not report who has applied an entry. So a node
// whose client waits for all replicas puts the version in its hellos, and the other nodes send a
// hello as soon as they have applied it.

var _ tables.ReplicaWaiter = gate{}

func (g gate) AwaitCopies(ctx context.Context, v shard.Version) (int, error) {
	return g.m.network.awaitCopies(ctx, v)
}

// reportVersions sends a hello whenever the local replica reaches a version that another node is
// waiting for.
func (m *Member) reportVersions(ctx context.Context) {
	data := strong.Client{Node: m.node, Shard: strong.Data}
	for {
		select {
		case <-m.network.versionWanted:
		case <-ctx.Done():
			return
		}
		// On error, the next hello asks again.
		if view, _, err := data.View(ctx, strong.Read{Local: true, AtLeast: m.network.awaitedVersion()}); err == nil {
			view.Close()
			m.announce(ctx)
		}
	}
}

// awaitCopies waits until all connected replicas have a version. The local one must already have
// it.
func (n *network) awaitCopies(ctx context.Context, v shard.Version) (int, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	n.mu.Lock()
	isNew := v > n.own.wanted
	n.own.wanted = max(n.own.wanted, v)
	n.mu.Unlock()
	if isNew {
		n.broadcastHello()
	}
	for {
		have, lacking, changed := n.copiesOf(v)
		if lacking == "" {
			return have, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return have, fmt.Errorf("%w (a majority has it, and %s does not yet)", kv.ErrNotAcknowledged, lacking)
		}
	}
}

// copiesOf counts the connected replicas that have a version, and names one that lacks it. The
// channel is closed when the result may have changed.
func (n *network) copiesOf(v shard.Version) (have int, lacking string, changed <-chan struct{}) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	for _, p := range n.peers {
		switch {
		case !n.isCopyLocked(&p):
		case p.version >= v:
			have++
		default:
			lacking = p.Node
		}
	}
	return have + 1, lacking, n.changed
}

// awaitedVersion returns the highest version that a connected replica is waiting for.
func (n *network) awaitedVersion() (v shard.Version) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	for _, p := range n.peers {
		if n.isCopyLocked(&p) {
			v = max(v, p.wanted)
		}
	}
	return v
}

func (n *network) isCopyLocked(p *peer) bool {
	return p.isPresent() && p.Node != n.own.Node && p.origin != 0 && !p.isIncompatibleWith(&n.own)
}

// withDefaultTimeout adds strong.DefaultTimeout to a context that has no deadline.
func withDefaultTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, strong.DefaultTimeout)
}
