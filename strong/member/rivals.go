package member

import (
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/tables"
)

var _ tables.Rivals = gate{}

func (g gate) CheckName(table string) error {
	if rival := g.m.rival.Load(); rival != nil && slices.Contains(rival.tables, table) {
		return fmt.Errorf("%w: a larger group of voters has a table of this name: run it at this node, while it hears them", kv.ErrTwoGroups)
	}
	return nil
}

// givesWayTo reports whether a node's tables are to be adopted by the group of another.
func (h *hello) givesWayTo(other *hello) bool {
	return other.outweighs(h) || h.isStranded && other.succeeds(h)
}

// succeeds reports whether a node serves a later generation of another's groups.
func (h *hello) succeeds(other *hello) bool {
	return h.origin == other.origin && h.reach.Generation > other.reach.Generation && h.weight > 0
}

// hearsRecovered reports whether somebody is there who serves a recovered generation of an origin.
func (n *network) hearsRecovered(origin uint64) bool {
	return slices.ContainsFunc(n.all(), func(h hello) bool { return h.succeeds(&hello{origin: origin}) })
}

// rival returns what a node of a larger group says, or else the census of such a group: its names stay
// taken while it is silent. It is nil if there is none.
func (n *network) rival() (latest *hello) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	var found peer
	heard := map[uint64]bool{}
	for _, p := range n.peers {
		heard[p.origin] = heard[p.origin] || p.isThere() && len(p.tables) > 0
		if p.outweighs(&n.own) && len(p.tables) > 0 && p.heard.After(found.heard) {
			found, latest = p, &p.hello
		}
	}
	for _, c := range n.censuses {
		if h := (hello{origin: c.Origin, weight: c.Voters, tables: c.Names}); latest == nil && !heard[c.Origin] && h.outweighs(&n.own) {
			latest = &h
		}
	}
	return latest
}

func (n *network) hasHeardOfAdoption(of strong.Status) bool {
	all := n.all()
	return slices.ContainsFunc(all, func(h hello) bool { return h.isStrangerTo(&all[0]) && slices.Contains(h.adopted, labelOf(of)) })
}

// whoIsToAdopt explains why this node has nothing to bring.
func (n *network) whoIsToAdopt() error {
	all := n.all()
	for _, h := range all {
		if h.givesWayTo(&all[0]) {
			return fmt.Errorf("%w: this node's tables stay as they are: ask node %s, whose tables are to be adopted", kv.ErrUnsupported, h.Node)
		}
	}
	return fmt.Errorf("%w: this node hears no other group of voters, so nothing is to be adopted", kv.ErrUnsupported)
}
