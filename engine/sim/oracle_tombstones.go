package sim

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/sim/ghost"
	"github.com/kvnode/kvnode/kv"
)

// isVisible reports whether the table's deletes leave tombstones.
func (n *node) isVisible(table string) bool {
	return n.table(table).Options.Deletes == kv.VisibleDeletes
}

// reaped records in the oracle that the node has reaped (removed) tombstones, which is a mutation
// like any delete. It checks that the keys had only tombstones, and that no concurrent value can
// still appear.
func (n *node) reaped(made []engine.Reaped) {
	for _, m := range made {
		n.w.counts[CountReaped]++
		n.w.note("%s reaps %s/%s by %v", n.name, m.Table, m.Key, m.Dot)
		if m.Table == editTable {
			n.w.editors.onReap(m.Key, n.driver.KeepsHistoryFor) // it has its own oracle
			continue
		}
		if m.Table == erasedTable || isDeviceTable(m.Table) {
			continue
		}
		s := n.story(m.Table, m.Epoch, m.Key)
		past, gone := n.covered(s, m.Context)
		if ended := s.Shown(past.Without(gone)); !n.mayLag() {
			if !ghost.IsAbsent(ended) {
				n.w.fail("%s reaps %v, where versions are %s", n.name, s.ID, ghost.Dots(ended))
			}
			n.checkNothingUnseen(s, past, ended)
		}
		s.Add(ghost.Event{Dot: m.Dot, Past: past, Had: past, Deleted: true})
	}
}

// covered returns in past the writes that the node knows or the context covers. gone is the part of
// past that is lost and that the node does not know.
func (n *node) covered(s *story, by clock.Context) (past, gone ghost.Set) {
	past = n.known[s.ID]
	for i, e := range s.Events {
		if !by.Covers(e.Dot) {
			continue
		}
		if e.Lost && !past.Has(i) {
			gone = gone.With(i)
		}
		past = past.With(i)
	}
	return past, gone
}

// checkNothingUnseen checks that a node does not reap tombstones too early. It must already have
// every value that a live member wrote before that member received the tombstones. Writes of dead
// actors are exempt, since they may still be in flight.
func (n *node) checkNothingUnseen(s *story, past ghost.Set, ended []*ghost.Event) {
	var members []clock.Actor
	for _, m := range n.members() {
		if peer := n.w.node(m.Name); peer.isUp() && peer.actor == m.Incarnation {
			members = append(members, m.Incarnation)
		}
	}
	for i, e := range s.Events {
		if e.Deleted || past.Has(i) || !slices.Contains(members, e.Dot.Actor) {
			continue
		}
		for _, d := range ended {
			if !e.Had.Has(d.Index) {
				n.w.fail("%s reaps tombstone %v of %v, and lacks %v, whose writer did not have it", n.name, d.Dot, s.ID, e.Dot)
			}
		}
	}
}
