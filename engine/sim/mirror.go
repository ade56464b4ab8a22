package sim

import (
	"slices"

	"github.com/kvnode/kvnode/engine/sim/ghost"
)

// snapshot is what an incarnation knew when it went down.
type snapshot struct {
	known  map[storyID]ghost.Set
	epochs map[string]uint64
}

// snapshot returns what the node knows, as the oracle has seen it.
func (n *node) snapshot() snapshot {
	epochs := map[string]uint64{}
	for _, table := range tables() {
		epochs[table], _ = n.driver.TableEpoch(table)
	}
	return snapshot{known: n.known, epochs: epochs}
}

// checkMirrored checks that a node whose process ends leaves all that it knows with another: with one that runs, or with a member that has gone down so
// lately that the node cannot know.
func (n *node) checkMirrored() {
	if n.table(local).Keys > 0 {
		n.w.fail("%s ends its process with a local table, which nobody else has", n.name)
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
		n.w.fail("%s ends its process, and no other node has all that it has", n.name)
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

// stableWrites are the writes that a node need not know: those that are settled, and what those that are over had replaced.
func stableWrites(s *story) ghost.Set {
	return s.Settled().And(s.ReplacedBy(func(e *ghost.Event) bool { return e.Over }))
}
