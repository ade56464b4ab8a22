package sim

import (
	"context"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine"
)

// failureTimeout is the silence after which the others consider a node down.
const failureTimeout = 1500 * time.Millisecond

// absence makes a node unreachable for a long time: it is down with or without its memory, or cut
// off. Other nodes may forget it meanwhile, and sometimes it never returns.
func (h *history) absence() {
	n := h.anyNode()
	if !n.isUp() || n.stopping || n.paused {
		return
	}
	h.counts[CountAbsence]++
	back := 3*time.Second + h.about(6*time.Second)
	switch {
	case h.chance(0.2) && len(h.staying()) > 2:
		h.note("%s is gone permanently", n.name)
		h.counts[CountRetire]++
		n.isRetired = true
		n.memory++ // its memory is gone permanently
		n.crash()
	case h.chance(0.3):
		h.note("%s is gone for %v, without memory", n.name, back)
		n.crash()
		n.comeBack(back, nil)
	case h.chance(0.5):
		h.note("%s is gone for %v", n.name, back)
		carried := n.closeGracefully()
		n.takeDown()
		n.comeBack(back, carried)
	default:
		h.note("%s is cut off for %v", n.name, back)
		h.net.split(map[string]int{n.name: 1})
		h.after(back, func() {
			if n.isForgotten && n.isUp() {
				n.countCollected()
			}
			h.heal()
		})
	}
	for range 2 {
		h.after(failureTimeout+h.upTo(back-failureTimeout), func() { h.forget(n) })
	}
}

// forget makes a random other node forget n.
func (h *history) forget(n *node) {
	if others := slices.DeleteFunc(h.up(), func(m *node) bool { return m == n }); len(others) > 0 && !h.faultsStopped {
		pick(h.world, others).forget(n)
	}
}

// forget makes the node forget another member, unless the two are connected.
func (n *node) forget(other *node) {
	err := n.alter("forget "+other.name, func(ctx context.Context, e *engine.Engine) error {
		return e.Forget(ctx, other.name)
	}, engine.ErrMemberConnected, engine.ErrNoMember)
	if err == nil {
		n.w.counts[CountForget]++
		other.isForgotten = true
	}
}

// forgetRetired forgets the permanently removed nodes that are still listed as members.
func (w *world) forgetRetired() {
	for _, n := range w.nodes {
		if !n.isRetired {
			continue
		}
		for _, m := range w.up() {
			if m.driver.Ready() && slices.ContainsFunc(m.members(), func(l engine.Member) bool { return l.Name == n.name && !l.Connected }) {
				m.forget(n)
				break
			}
		}
	}
}

// returns records that a forgotten node is a member again.
func (n *node) returns() {
	if n.isForgotten {
		n.isForgotten = false
		n.w.counts[CountReturn]++
	}
}
