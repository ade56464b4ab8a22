package sim

import (
	"strings"
	"time"
)

// twinMark is the suffix of a twin's name in the simulation. The node itself does not know that it
// is a twin.
const twinMark = "'"

// established is how long a node must have been up to count clearly as the older of the two.
const established = 10 * time.Second

// twin starts a second node under a name that is in use, which must soon be rejected. If the first
// node goes down, the twin is stopped too, as an operator would notice the mistake.
func (h *history) twin() {
	n := h.anyNode()
	if !n.isUp() || n.stopping || n.paused || n.isTwinned() || !n.driver.Ready() || h.now.Sub(n.bootedAt) < established {
		return
	}
	h.counts[CountTwin]++
	n.twin = &node{w: h.world, name: n.name + twinMark, skew: h.anySkew()}
	n.twin.boot(nil)
}

// called returns the name with which the node is configured.
func (n *node) called() string { return strings.TrimSuffix(n.name, twinMark) }

func isTwin(name string) bool { return strings.HasSuffix(name, twinMark) }

func (n *node) isTwin() bool { return isTwin(n.name) }

// isTwinned reports whether a second node with this name is running.
func (n *node) isTwinned() bool { return n.twin != nil && n.twin.isUp() }

// stops handles a node that stops because the cluster has rejected it. That may happen only to a
// twin or to an outdated node.
func (n *node) stops(why error) {
	switch {
	case n.isOutdated():
		n.end(nil)
		return
	case !n.isTwin():
		n.w.fail("%s stops: %w", n.name, why)
		return
	}
	n.w.counts[CountTwinRefused]++
	n.takeDown()
}

// running returns the running nodes, including twins.
func (w *world) running() []*node {
	var out []*node
	for _, n := range w.up() {
		out = append(out, n)
		if n.isTwinned() {
			out = append(out, n.twin)
		}
	}
	return out
}
