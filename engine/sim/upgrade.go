package sim

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/engine"
)

// drawUpgrade draws when a cluster of the first release is upgraded, or returns 0 if it starts with
// the latest. It has its own random source, so that it does not change the histories without an
// upgrade. The first release has no tables on disk.
func drawUpgrade(o Options) time.Duration {
	r := rand.New(rand.NewPCG(o.Seed, 0x7570))
	if r.Float64() > 0.15 || !o.Faults.Has(Restart) || !o.Faults.Has(Crash) || o.Discs {
		return 0
	}
	return time.Duration(2+r.IntN(12)) * time.Second
}

// release returns the release of a node that starts now.
func (w *world) release() engine.Release {
	if w.now.Sub(w.begin) < w.profile.upgrade {
		return engine.FirstRelease
	}
	return engine.LatestRelease
}

// upgrade replaces the nodes one by one, at fixed intervals. Each loses its memory.
func (h *history) upgrade() {
	if h.profile.upgrade == 0 {
		return
	}
	h.after(h.profile.upgrade, func() { h.replace(h.staying()) })
}

func (h *history) replace(left []*node) {
	if len(left) == 0 {
		return
	}
	n := left[0]
	if n.isUp() && !n.stopping && n.release != h.release() {
		h.counts[CountUpgrade]++
		h.note("%s is upgraded", n.name)
		n.closeGracefully()
		n.takeDown()
		n.comeBack(100*time.Millisecond, nil)
	}
	h.after(3*time.Second, func() { h.replace(left[1:]) })
}

// isOutdated reports whether the node runs the first release after the upgrade has begun and has
// never been ready in a cluster. Once the others have upgraded they reject it, and an operator
// upgrades it.
func (n *node) isOutdated() bool {
	return n.isUp() && n.release == engine.FirstRelease && (!n.isReady || n.isAlone) && n.restarts == 0 && n.w.now.Sub(n.w.begin) >= n.w.profile.upgrade
}

// refusesOutdated reports whether an error says that such a node must be upgraded.
func (w *world) refusesOutdated(err error) bool {
	return strings.Contains(err.Error(), "upgrade it") && slices.ContainsFunc(w.nodes, func(n *node) bool {
		return n.isOutdated() || w.now.Sub(n.outdatedLeft) < 30*time.Second && strings.Contains(err.Error(), n.name+" understands")
	})
}
