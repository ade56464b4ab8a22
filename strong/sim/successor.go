package sim

import (
	"context"
	"time"

	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
)

// startOver bootstraps a new cluster on empty disks, as one would before a restore. Its versions
// must be above all that its predecessor has assigned.
func (h *history) startOver(ctx context.Context) {
	w := h.w
	var highest shard.Version
	for _, n := range w.nodes {
		n.crash()
		highest = max(highest, n.shown[strong.Data], n.status(strong.Data).Version)
	}
	w.sleep(maxDelay + time.Second) // until the last frames in flight are gone
	w.tracef("all nodes get empty disks")
	w.counts["new cluster"]++
	for _, n := range w.nodes {
		n.swapDisk(store.NewMemory(), false)
	}
	n := pick(w, w.nodes...)
	h.operator.bootstrap(ctx, shard.Rules{}, n)
	if first := n.status(strong.Data).Version; first <= highest || first >= 1<<53 {
		w.fail("a new cluster starts at version %d, and its predecessor got to %d", first, highest)
	}
}
