package member

import (
	"context"
	"fmt"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/tables"
)

// Raft tells nobody who has applied an entry. So a node whose writer waits for all copies names the
// version in its hellos, and the others greet as soon as they have it.

var _ tables.Copies = gate{}

func (g gate) AwaitCopies(ctx context.Context, v shard.Version) (int, error) {
	return g.m.network.awaitCopies(ctx, v)
}

// confirm greets whenever the copy here has got to a version that somebody waits for.
func (m *Member) confirm(ctx context.Context) {
	data := strong.Client{Node: m.node, Shard: strong.Data}
	for {
		select {
		case <-m.network.asked:
		case <-ctx.Done():
			return
		}
		if view, _, err := data.View(ctx, strong.Read{Local: true, AtLeast: m.network.owed()}); err == nil { // else it is asked again
			view.Close()
			m.announce(ctx)
		}
	}
}

// awaitCopies is about a version that the copy here has.
func (n *network) awaitCopies(ctx context.Context, v shard.Version) (int, error) {
	ctx, cancel := limited(ctx)
	defer cancel()
	n.mu.Lock()
	isNew := v > n.own.wanted
	n.own.wanted = max(n.own.wanted, v)
	n.mu.Unlock()
	if isNew {
		n.greet()
	}
	for {
		have, lacking, news := n.copiesOf(v)
		if lacking == "" {
			return have, nil
		}
		select {
		case <-news:
		case <-ctx.Done():
			return have, fmt.Errorf("%w (a majority has it, and %s does not yet)", kv.ErrNotAcknowledged, lacking)
		}
	}
}

// copiesOf counts the connected copies that have a version, and names one that lacks it. The channel is
// closed when that may have changed.
func (n *network) copiesOf(v shard.Version) (have int, lacking string, news <-chan struct{}) {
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
	return have + 1, lacking, n.news
}

// owed returns the latest version that a connected copy waits for.
func (n *network) owed() (v shard.Version) {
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
	return p.isThere() && p.Node != n.own.Node && p.origin != 0 && !p.isStrangerTo(&n.own)
}

// limited gives a context without a deadline the usual one.
func limited(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, strong.DefaultTimeout)
}
