package sim

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
)

// Histories with partial views, and histories with graceful stops.
//
// Both have updaters, and a network that delays and duplicates frames. In the first kind, single links
// stay cut for a long time, and no number may be returned twice unless the nodes report that. In the
// second, the nodes stop gracefully one after another, and no client may be left in doubt.

// The counters of these histories.
const (
	countHub          = "partial view with a node that reaches all"
	countNoHub        = "partial view without a node that reaches all"
	countSettled      = "update under a lasting partial view"
	countReported     = "two homes that the nodes report"
	countGracefulStop = "graceful stop"
)

const (
	// homeFaultsBegin is when the cluster has formed, and the faults of these histories begin.
	homeFaultsBegin = 4 * time.Second
	// linksSettle is how long the nodes may take to act on a change of the links: the failure timeout,
	// the five seconds for which a link must be missing, and a few heartbeats.
	linksSettle = 8 * time.Second
	// linksLast is how long the links stay as they are.
	linksLast = linksSettle + 2*time.Second
	// busyCalls is the mean time between calls when they are checked, and idleCalls that at other times.
	busyCalls, idleCalls = 15 * time.Millisecond, 200 * time.Millisecond
)

// drawHomeFaults replaces the faults of a history with partial views or graceful stops.
func (h *history) drawHomeFaults() {
	o := h.options
	if !o.PartialViews && !o.GracefulStops {
		return
	}
	v := &h.profile
	*v = v.only(Delay | Duplicate)
	v.calls, v.tailLatency, v.rebuilds, v.hasPartialViews = idleCalls, 0, 0, o.PartialViews
	if o.PartialViews {
		h.length = max(o.Length, homeFaultsBegin+2*linksLast-time.Millisecond)
		h.after(homeFaultsBegin, h.removeLinks)
		return
	}
	if h.length = max(o.Length, homeFaultsBegin+5*time.Second); o.Faults.Has(Loss) {
		v.loss = pick(h.world, []float64{0, 0.03})
	}
	h.after(homeFaultsBegin, h.stopGracefully)
}

// removeLinks heals the network, and cuts other links, some in only one direction. Every node can still
// reach every other through the remaining ones.
func (h *history) removeLinks() {
	if h.faultsStopped {
		return
	}
	h.net.heal()
	h.profile.calls = idleCalls
	for range 1 + h.rand.IntN(2*len(h.nodes)) {
		a, b := h.anyNode(), h.anyNode()
		if a == b || !h.net.hasDetour(a, b) {
			continue
		}
		h.note("cut from %s to %s", a.name, b.name)
		if h.net.mute(a.name, b.name); !h.chance(h.profile.oneWay) {
			h.note("cut from %s to %s", b.name, a.name)
			h.net.mute(b.name, a.name)
		}
	}
	h.after(linksSettle, h.checkPartialViews)
	h.after(linksLast, h.removeLinks)
}

func (net *network) isLinked(a, b *node) bool {
	return !net.cut[direction{a.name, b.name}] && !net.cut[direction{b.name, a.name}]
}

// hasDetour reports whether a path other than their own link connects two nodes.
func (net *network) hasDetour(from, to *node) bool {
	reached := []*node{from}
	for i := 0; i < len(reached); i++ {
		for _, n := range net.w.nodes {
			if net.isLinked(reached[i], n) && !slices.Contains(reached, n) && (i > 0 || n != to) {
				reached = append(reached, n)
			}
		}
	}
	return slices.Contains(reached, to)
}

// checkPartialViews checks what the nodes report once the links have settled. Each must name the links
// that it or a peer misses, and say that counters are not atomic exactly if no node reaches all others.
func (h *history) checkPartialViews() {
	if h.faultsStopped || len(h.net.cut) == 0 {
		return
	}
	h.profile.calls = busyCalls
	hasHub := slices.ContainsFunc(h.nodes, func(n *node) bool { return len(h.net.island(n)) == len(h.nodes) })
	if hasHub {
		h.counts[countHub]++
	} else {
		h.counts[countNoHub]++
	}
	for _, n := range h.nodes {
		s := n.status()
		if s.NotAtomic == hasHub {
			h.fail("%s reports not atomic: %v; some node reaches all others: %v", n.name, s.NotAtomic, hasHub)
		}
		h.checkMissingLinks(n, s.MissingLinks)
	}
}

// checkMissingLinks checks that a node names only links that are cut, and all of those whose ends it reaches.
func (h *history) checkMissingLinks(n *node, named [][2]string) {
	for i, a := range h.nodes {
		for _, b := range h.nodes[i+1:] {
			isNamed, isCut := slices.Contains(named, [2]string{a.name, b.name}), !h.net.isLinked(a, b)
			if isNamed && !isCut || !isNamed && isCut && h.net.isLinked(n, a) && h.net.isLinked(n, b) {
				h.fail("%s names the missing links %v; that between %s and %s is cut: %v", n.name, named, a.name, b.name, isCut)
			}
		}
	}
}

func (n *node) status() (s kv.Status) {
	_, _ = n.driver.Call(func(ctx context.Context, e *engine.Engine) (err error) { // it fails only before the node is ready
		s, err = e.Status(ctx)
		return err
	}, nil)
	return s
}

// checkUnderPartialView checks a successful update. other is an earlier one with the same result, or nil.
func (u *updaters) checkUnderPartialView(n *node, d, other *update) {
	isSettled := func(d *update) bool { return !u.w.net.changedWithin(d.began.Add(-linksSettle), u.w.now) }
	if !u.w.options.PartialViews || len(u.w.net.cut) == 0 || !isSettled(d) {
		return
	}
	u.w.counts[countSettled]++
	if other == nil || !isSettled(other) {
		return
	}
	if u.w.counts[countReported]++; !n.status().NotAtomic {
		u.w.fail("updates %s and %s have got the same result, and %s does not report that counters are not atomic", other.name, d.name, n.name)
	}
}

// stopGracefully restarts a node as an operator would, and the next one once all are ready again.
func (h *history) stopGracefully() {
	if h.faultsStopped {
		return
	}
	h.profile.calls = busyCalls
	h.after(h.upTo(500*time.Millisecond), h.stopGracefully)
	if slices.ContainsFunc(h.nodes, func(n *node) bool { return !n.isUp() || !n.driver.Ready() || n.stopping }) {
		return
	}
	n := h.anyNode()
	h.counts[countGracefulStop]++
	h.note("%s stops gracefully", n.name)
	n.stopping = true
	n.driver.FinishRequests(func(err error) {
		if err != nil && h.profile.loss == 0 {
			h.fail("%s stops: %w", n.name, err)
		}
		h.after(0, n.restartGracefully)
	})
	n.wake(0)
}

// checkNoDoubt checks the outcome of a call in a history with graceful stops. If frames are lost, a call
// may run into the acknowledgement timeout, as it may without any stop.
func (w *world) checkNoDoubt(n *node, what string, began time.Time, err error) {
	hasTimedOut := w.profile.loss > 0 && w.now.Sub(began) >= engine.DefaultConfig().AckTimeout
	if w.options.GracefulStops && !hasTimedOut && errors.Is(err, kv.ErrNotAcknowledged) {
		w.fail("all nodes stop gracefully, but %s is in doubt about %s: %w", n.name, what, err)
	}
}
