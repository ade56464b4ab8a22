package sim

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/engine"
)

// drawUpgrade draws when the nodes, which begin as those of the first release, are replaced by later ones; 0 when they begin as these. It has randomness of its
// own, so that a history without an upgrade is what its seed has always made. Nodes of the first release know no tables on disc.
func drawUpgrade(o Options) time.Duration {
	r := rand.New(rand.NewPCG(o.Seed, 0x7570))
	if r.Float64() > 0.15 || !o.Faults.Has(Restart) || !o.Faults.Has(Crash) || o.Discs {
		return 0
	}
	return time.Duration(2+r.IntN(12)) * time.Second
}

// release is that of nodes which boot now.
func (w *world) release() engine.Release {
	if w.now.Sub(w.begin) < w.profile.upgrade {
		return engine.FirstRelease
	}
	return engine.LatestRelease
}

// upgrade replaces the nodes one by one, each once the one before it is ready, or has had its time. Their memory goes with their processes.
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

// isOutdated reports whether the node is of the first release and was never ready beside others: once the others have gone on to the next one they refuse it, and somebody
// upgrades it.
func (n *node) isOutdated() bool {
	return n.isUp() && n.release == engine.FirstRelease && (!n.isReady || n.isAlone) && n.restarts == 0 && n.w.now.Sub(n.w.begin) >= n.w.profile.upgrade
}

// refusesOutdated reports whether an error says that such a node is to be upgraded.
func (w *world) refusesOutdated(err error) bool {
	return strings.Contains(err.Error(), "upgrade it") && slices.ContainsFunc(w.nodes, func(n *node) bool {
		return n.isOutdated() || w.now.Sub(n.outdatedLeft) < 30*time.Second && strings.Contains(err.Error(), n.name+" understands")
	})
}
