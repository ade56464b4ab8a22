package sim

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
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
	case h.chance(0.2) && len(h.staying()) > 2 && !h.isInModel():
		h.note("%s is gone permanently", n.name)
		h.counts[CountRetire]++
		n.isRemoved = true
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
	if h.profile.neverForgets && !n.isRemoved {
		return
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
	}, kv.ErrMemberConnected, kv.ErrNoMember)
	if err == nil {
		n.w.counts[CountForget]++
		other.isForgotten = true
	}
}

// forgetRemoved forgets the permanently removed nodes that are still listed as members.
func (w *world) forgetRemoved() {
	for _, n := range w.nodes {
		if !n.isRemoved {
			continue
		}
		for _, m := range w.up() {
			if m.driver.Ready() && slices.ContainsFunc(m.members(), func(l kv.Member) bool { return l.Name == n.name && !l.Connected }) {
				m.forget(n)
				break
			}
		}
	}
}

// releaseForgotten makes the nodes stop keeping a history for the members that are permanently gone, as they do after
// months.
func (w *world) releaseForgotten() {
	for _, n := range w.up() {
		if n.driver.Ready() {
			n.driver.ReleaseForgotten()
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

// twinSuffix is appended to a name to tell a twin, a second node started under that name, from the
// first. Only the simulation sees it: the twin's engine is configured with the plain name.
const twinSuffix = "'"

// established is how long a node must have been up before it gets a twin, so that it is clearly the
// older of the two.
const established = 10 * time.Second

// twin starts a second node under a name that is in use, which must soon be rejected. If the first
// node goes down, the twin is stopped too, as an operator would notice the mistake.
func (h *history) twin() {
	n := h.anyNode()
	if !n.isUp() || n.stopping || n.paused || n.isTwinned() || !n.driver.Ready() || h.now.Sub(n.bootedAt) < established {
		return
	}
	h.counts[CountTwin]++
	n.twin = &node{w: h.world, name: n.name + twinSuffix, skew: h.anySkew()}
	n.twin.boot(nil)
}

// called returns the name with which the node is configured.
func (n *node) called() string { return strings.TrimSuffix(n.name, twinSuffix) }

func isTwin(name string) bool { return strings.HasSuffix(name, twinSuffix) }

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

// drawUpgrade draws when a cluster of an earlier level is upgraded, or returns 0 if it starts with
// the latest. It has its own random source, so that it does not change the histories without an
// upgrade. A replaced node starts empty, so histories with disks have none.
func drawUpgrade(o Options) time.Duration {
	r := rand.New(rand.NewPCG(o.Seed, 0x7570))
	if r.Float64() > 0.15 || !o.Faults.Has(Restart) || !o.Faults.Has(Crash) || o.Discs {
		return 0
	}
	return time.Duration(2+r.IntN(12)) * time.Second
}

// releasedLevel is the protocol level of version 0.4.0, from which a history upgrades.
const releasedLevel kv.Release = 16

// level returns the level of a node that starts now.
func (w *world) level() kv.Release {
	if w.now.Sub(w.begin) < w.profile.upgrade {
		return releasedLevel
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
	if n.isUp() && !n.stopping && n.level != h.level() {
		h.counts[CountUpgrade]++
		h.note("%s is upgraded", n.name)
		n.closeGracefully()
		n.takeDown()
		n.comeBack(100*time.Millisecond, nil)
	}
	h.after(3*time.Second, func() { h.replace(left[1:]) })
}

// isOutdated reports whether the cluster may reject the node for its level. That is so if the
// upgrade has begun, and the node still runs the old level and has never been ready in a
// cluster. If it is rejected, the simulation restarts it with the latest level.
func (n *node) isOutdated() bool {
	return n.isUp() && n.level < engine.LatestRelease && (!n.isReady || n.isAlone) && n.restarts == 0 && n.w.now.Sub(n.w.begin) >= n.w.profile.upgrade
}

// refusesOutdated reports whether err is the rejection of a node that is outdated, or recently was.
func (w *world) refusesOutdated(err error) bool {
	return strings.Contains(err.Error(), "upgrade it") && slices.ContainsFunc(w.nodes, func(n *node) bool {
		return n.isOutdated() || w.now.Sub(n.outdatedLeft) < 30*time.Second && strings.Contains(err.Error(), n.name+" understands")
	})
}

// drawRebuilds draws the mean time between rebuilds of the cluster from a backup. Like
// drawStandalones, it has its own random source.
func drawRebuilds(o Options, v faultProfile) time.Duration {
	from := rand.New(rand.NewPCG(o.Seed, 0x72656275696c64))
	if from.IntN(8) > 0 || !o.Faults.Has(Crash) || !o.Faults.Has(Drop) || v.alwaysTrap || v.upgrade > 0 {
		return 0
	}
	return 12 * time.Second
}

// rebuild simulates restoring a backup into a new cluster, which a node of the old cluster then
// joins. That node first drops a table, perhaps creates it again, and stops with its data. All
// other nodes restart empty, and the tables are created and filled there. Then the old node starts
// again.
func (h *history) rebuild() {
	old := h.anyNode()
	if !old.isUp() || !old.isReady || old.stopping || old.paused || old.isTwinned() || len(h.staying()) < 3 {
		return
	}
	h.counts[CountRebuild]++
	h.note("the cluster is rebuilt without %s", old.name)
	if table := h.clients.table(); h.clients.updaters == nil && old.drop(table) == nil && h.chance(0.5) {
		_ = old.create(table, h.clients.options(table))
	}
	carried := old.closeGracefully()
	old.takeDown()
	if old.disk != nil {
		carried = nil
	}
	old.comeBack(9*time.Second+h.upTo(3*time.Second), carried)
	others := slices.DeleteFunc(h.staying(), func(n *node) bool { return n == old })
	for _, n := range others {
		n.crash()
		n.generation++ // cancel any scheduled start
		n.disk = h.disk()
		n.comeBack(50*time.Millisecond+h.upTo(500*time.Millisecond), nil)
	}
	h.after(4*time.Second, func() {
		if n := pick(h.world, others); n.isUp() && !h.clients.over && h.clients.updaters == nil {
			n.useAlone(h.clients)
		}
	})
}
