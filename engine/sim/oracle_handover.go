package sim

import (
	"maps"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/sim/ghost"
	"github.com/kvnode/kvnode/kv"
)

// presence returns the writes that each running node knows in its current tables.
func (w *world) presence() map[holder]map[storyID]ghost.Set {
	out := map[holder]map[storyID]ghost.Set{}
	for _, n := range w.running() {
		known := maps.Clone(n.known)
		maps.DeleteFunc(known, func(id storyID, _ ghost.Set) bool {
			epoch, live := n.driver.TableEpoch(id.table)
			return !live || epoch != id.epoch
		})
		out[holder{name: n.name, memory: n.memory}] = known
	}
	return out
}

// contextOnly returns, by node name, the writes that a running node knows only because a causal
// context covers them. Their dots are not in its clock, so it cannot pass them on by repair. This
// happens when a key is sent to or from its home after the sender has removed those dots from its
// log.
func (w *world) contextOnly() map[string]map[storyID]ghost.Set {
	out := map[string]map[storyID]ghost.Set{}
	for _, n := range w.running() {
		out[n.name] = map[storyID]ghost.Set{}
		for id, known := range n.known {
			held, err := n.driver.Held(id.table, id.key)
			for _, i := range known.Events() {
				if err == nil && held.Epoch == id.epoch && !held.Got(w.stories.Story(id).Events[i].Dot) {
					out[n.name][id] = out[n.name][id].With(i)
				}
			}
		}
	}
	return out
}

// becomesReady handles the event that the node is ready. If it was repaired, it must have
// everything that its donor, the member that repaired it, had when this node started.
func (n *node) becomesReady(e engine.Event) {
	n.isRestarting, n.isReady = false, true
	n.returns()
	how := e.Attrs[0].Value.String()
	n.w.note("%s is ready: %s", n.name, how)
	name, isRepaired := strings.CutPrefix(how, "repaired from ")
	if n.isAlone = !isRepaired; n.isAlone {
		return
	}
	n.knowsNoPeers = false
	n.fingerprints = fingerprints{}
	n.observe() // retirements also affect keys that have not changed
	member := n.w.node(name).among(n.members())
	donor := n.presentAt(member)
	n.checkPurged(donor)
	for id, known := range donor {
		if epoch, _ := n.driver.TableEpoch(id.table); epoch > id.epoch || isLocal(id.table) {
			continue
		}
		if s := n.w.stories.Story(id); !n.hasCaughtUp(s, n.learnable(s, known), n.contextOnly[member.name][id]) {
			n.noteStory(s)
			n.w.fail("%s is ready, and lacks writes of %v that %s had when it booted: %v", n.name, id, name, known.Without(n.known[id]).Events())
		}
	}
}

// hasCaughtUp reports whether the node knows the writes that a member knew. It may lack those that
// the member knew only from a context, if that makes no difference to readers.
func (n *node) hasCaughtUp(s *story, theirs, contextOnly ghost.Set) bool {
	ours := n.known[s.ID]
	return n.knows(s.ID, theirs) || n.knows(s.ID, theirs.Without(contextOnly)) && s.ShowsSame(ours, ours.And(theirs))
}

// among returns n's twin if that is a connected member in the list, and otherwise n. A twin can be
// a donor until it is rejected.
func (n *node) among(members []kv.Member) *node {
	isSecond := func(m kv.Member) bool { return m.Connected && m.Incarnation == n.twin.actor }
	if n.isTwinned() && slices.ContainsFunc(members, isSecond) {
		return n.twin
	}
	return n
}

// presentAt returns what a member knew when this node started. If the member has since restarted
// from disk, it leaves out the writes that the member had not saved.
func (n *node) presentAt(member *node) map[storyID]ghost.Set {
	had := n.present[holder{name: member.name, memory: member.memory}]
	if member.disk == nil || !member.bootedAt.After(n.bootedAt) {
		return had
	}
	out := map[storyID]ghost.Set{}
	for id, known := range had {
		out[id] = known.Without(known.Without(member.known[id]))
	}
	return out
}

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
// that were replaced by a write that is over.
func stableWrites(s *story) ghost.Set {
	return s.Settled().And(s.ReplacedBy(func(e *ghost.Event) bool { return e.Over }))
}
