package sim

import (
	"math/rand/v2"
	"slices"
	"time"
)

// drawRebuilds draws the mean time between rebuilds of the cluster from a backup. Like
// drawStandalones, it has its own random source.
func drawRebuilds(o Options, v faultProfile) time.Duration {
	from := rand.New(rand.NewPCG(o.Seed, 0x72656275696c64))
	if from.IntN(8) > 0 || !o.Faults.Has(Crash) || !o.Faults.Has(Drop) || v.alwaysTrap || v.upgrade > 0 {
		return 0
	}
	return 12 * time.Second
}

// rebuild restores into a new cluster and lets an old node return. One node may drop or replace a table and stops
// with its data. All others start empty and create and fill the tables, as a restore does. Then the old node starts.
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
