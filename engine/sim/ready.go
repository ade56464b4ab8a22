package sim

import (
	"maps"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/sim/ghost"
)

// presence is what the nodes know that run, of the tables that they have.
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

// contextOnly is what the nodes that run know of writes that they have not got: the object of a key that travels to or from its home tells of those that its
// sender has forgotten, and does not bring them.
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

// becomesReady checks that a node which says that it is repaired from another has what that one had when it booted.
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
	n.marks = marks{}
	n.observe() // what is over now, is so for keys too that have not changed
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

// hasCaughtUp reports whether the node knows the writes that a member knew. Of that one's hearsay it may lack what would change nothing for its readers.
func (n *node) hasCaughtUp(s *story, theirs, contextOnly ghost.Set) bool {
	ours := n.known[s.ID]
	return n.knows(s.ID, theirs) || n.knows(s.ID, theirs.Without(contextOnly)) && s.ShowsSame(ours, ours.And(theirs))
}

// among returns which node of this name these members mean: the second one is repaired from as well, until it is refused.
func (n *node) among(members []engine.Member) *node {
	isSecond := func(m engine.Member) bool { return m.Connected && m.Incarnation == n.twin.actor }
	if n.isTwinned() && slices.ContainsFunc(members, isSecond) {
		return n.twin
	}
	return n
}

// presentAt is what a member knew when this node booted, without what it has lost since: it may have come back with its disc, on which the last writes were not.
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
