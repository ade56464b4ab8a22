package sim

import (
	"slices"

	"github.com/kvnode/kvnode/engine/sim/ghost"
)

// snapshot is what an incarnation knew at some point, such as when it went down.
type snapshot struct {
	known  map[storyID]ghost.Set
	epochs map[string]uint64
}

// snapshot returns what the node knows, according to the oracle.
func (n *node) snapshot() snapshot {
	epochs := map[string]uint64{}
	for _, table := range tables() {
		epochs[table], _ = n.driver.TableEpoch(table)
	}
	return snapshot{known: n.known, epochs: epochs}
}

// checkMirrored checks that a node that exits leaves all its writes with another node: one that is
// running, or one that went down too recently for this node to know.
func (n *node) checkMirrored() {
	if n.table(local).Keys > 0 {
		n.w.fail("%s exits with a local table, which nobody else has", n.name)
	}
	var others []snapshot
	for _, peer := range n.w.up() {
		if peer != n {
			others = append(others, peer.snapshot())
		}
	}
	for _, a := range n.connected() {
		if left, isGone := n.w.snapshots[a]; isGone {
			others = append(others, left)
		}
	}
	if !slices.ContainsFunc(others, n.isMirroredBy) {
		n.w.fail("%s exits, and no other node has all that it has", n.name)
	}
}

func (n *node) isMirroredBy(other snapshot) bool {
	for id, known := range n.known {
		epoch := other.epochs[id.table]
		isCurrent := !isLocal(id.table) && epoch <= id.epoch && id.epoch == n.epochs[id.table]
		if isCurrent && !other.known[id].And(stableWrites(n.w.stories.Story(id))).Covers(known) {
			return false
		}
	}
	return true
}

// stableWrites returns the writes that a node need not know: those that are lost or over, and those
// that the latter replaced.
func stableWrites(s *story) ghost.Set {
	return s.Settled().And(s.ReplacedBy(func(e *ghost.Event) bool { return e.Over }))
}
