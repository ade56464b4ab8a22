package sim

import (
	"maps"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/sim/ghost"
)

// Tables that survive a drop.
//
// A drop removes only the tables that its node knew of. A table that was created independently
// under the same name survives: each node moves it to the epoch that follows the drop, and renames
// the actors of its writes (engine/catalogue_drop.go). Stories belong to an epoch, so the oracle
// copies them when a node moves a table. It also checks that the right tables survive.

// creations summarizes how the tables of one name were created.
type creations struct {
	// nextEpoch is above the epochs of all creations so far.
	nextEpoch uint64
	// areIndependent is set if one of them was made without knowledge of another. Only then can a
	// drop miss a creation, so that a table moves to a later epoch.
	areIndependent bool
}

// noteCreation records that some node has created a table in an epoch.
func (w *world) noteCreation(table string, epoch uint64) {
	if w.creations == nil {
		w.creations = map[string]creations{}
	}
	c := w.creations[table]
	w.creations[table] = creations{max(c.nextEpoch, epoch+1), c.areIndependent || epoch < c.nextEpoch}
}

// noteCreated records that the node has created a table. None of the drops so far can have known of
// it, so it must survive them.
func (n *node) noteCreated(table string) {
	if n.created == nil {
		n.created = map[string]uint64{}
	}
	n.created[table], _ = n.driver.TableEpoch(table)
	n.w.noteCreation(table, n.created[table])
}

// noteDrop records a drop. It may know of any table created so far, so none of them has to survive.
func (w *world) noteDrop(table string) {
	for _, n := range w.running() {
		delete(n.created, table)
	}
	for _, n := range w.nodes {
		delete(n.created, table)
	}
}

// forgetUnsavedCreations forgets the creations that a restarted node no longer has.
func (n *node) forgetUnsavedCreations() {
	maps.DeleteFunc(n.created, func(table string, epoch uint64) bool { return !n.hasTable(table, epoch) })
}

// checkCreations checks that the node still has the tables that it has created since the last drop
// of their names.
func (n *node) checkCreations() {
	for _, table := range tables() {
		if epoch, isOwn := n.created[table]; isOwn && !n.hasTable(table, epoch) {
			n.w.fail("%s loses table %s to a drop that did not know it", n.name, table)
		}
	}
}

func (n *node) hasTable(table string, epoch uint64) bool {
	now, isLive := n.driver.TableEpoch(table)
	return isLive && now == epoch
}

// moved continues the stories of the tables that the node has moved to another epoch. It must know
// the same writes there as before.
func (n *node) moved(moves []engine.Moved) {
	for _, m := range moves {
		n.w.counts[CountMoved]++
		n.w.noteMovedRestores(m)
		n.w.devices.noteMoved(m)
		n.w.note("%s moves %s from epoch %d to %d", n.name, m.Table, m.From, m.To)
		if !n.w.creations[m.Table].areIndependent {
			n.w.fail("%s keeps table %s after a drop that must have known it", n.name, m.Table)
		}
		if n.movedTo == nil {
			n.movedTo = map[string]uint64{}
		}
		n.movedTo[m.Table] = m.To
		if _, isOwn := n.created[m.Table]; isOwn {
			n.created[m.Table] = m.To
		}
		for _, key := range keys() {
			n.moveStory(m, n.story(m.Table, m.From, key), n.story(m.Table, m.To, key))
		}
		for _, made := range n.driver.MadeAgain() {
			if made.Table == m.Table && made.Epoch == m.From {
				n.moveReissued(m, made)
			}
		}
	}
	n.checkCreations()
}

// noteMoved records that a table has been merged with another of its name. s may be nil.
func (s *devices) noteMoved(m engine.Moved) {
	s.markSeparated(func(c *change, a attempt) bool { return c.at.Table == m.Table && a.epoch == m.From })
	if s != nil && m.Table == stockTable {
		s.stock.moved = append(s.stock.moved, m.From)
	}
}

// moveStory copies the writes of a key from its story in the old epoch to that in the new one,
// unless another node's move has already copied them.
func (n *node) moveStory(m engine.Moved, from, to *story) {
	rename := func(d clock.Dot) clock.Dot { return clock.Dot{Actor: m.Actor(d.Actor), Counter: d.Counter} }
	held, _ := n.driver.Held(m.Table, from.ID.key) // the same step may have dropped it
	copies := make([]*ghost.Event, len(from.Events))
	for i, e := range from.Events {
		c := ghost.Event{Dot: rename(e.Dot), Deleted: e.Deleted, Visible: e.Visible, Value: e.Value}
		c.Past, c.Had = copiesOf(copies, e.Past), copiesOf(copies, e.Had)
		isSettled := (e.Lost || e.Over) && !isHeld(&c, held)
		isLost := isSettled && e.Lost
		switch at := slices.IndexFunc(to.Events, func(f *ghost.Event) bool { return f.Dot == c.Dot }); {
		case at >= 0:
			copies[i] = to.Events[at]
			if isLost && !n.w.isKnownAnywhere(to, copies[i]) {
				// A forgotten member made the write, and a node without it moved the table before the
				// oracle had found the write lost. The member has reissued it since, so no node has the copy.
				copies[i].Lost = true
			}
		case isSettled && !n.known[from.ID].Has(i):
			continue
		default:
			c.Lost, c.Over = isLost, isSettled && e.Over
			copies[i] = to.Add(c)
		}
		if !isSettled && n.known[from.ID].Has(i) {
			n.mustKeep(e, to, copies[i])
		}
	}
	n.w.moveUnfollowed(from, to, rename)
}

// isKnownAnywhere reports whether any node knows the write, including a node that is down.
func (w *world) isKnownAnywhere(s *story, e *ghost.Event) bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool { return n.known[s.ID].Has(e.Index) })
}

// moveUnfollowed copies a key's entries in w.unfollowed to the new epoch.
func (w *world) moveUnfollowed(from, to *story, rename func(clock.Dot) clock.Dot) {
	for _, d := range w.unfollowed[from.ID] {
		w.unfollowed[to.ID] = append(w.unfollowed[to.ID], rename(d))
	}
}

// moveReissued adds to the new epoch the writes that the node reissued in the same step in which it
// moved the table.
func (n *node) moveReissued(m engine.Moved, made engine.Reissued) {
	s := n.story(m.Table, m.To, made.Key)
	held, _ := n.driver.Held(m.Table, made.Key)
	past := n.known[s.ID]
	for _, e := range s.Shown(past) {
		if isHeld(e, held) {
			past = past.Without(ghost.Set{}.With(e.Index))
		}
	}
	if len(n.toReplay) > 0 {
		past = nil // a standalone node's writes are replayed without a context
	}
	for _, dot := range made.Dots {
		e := reissuedEvent(clock.Dot{Actor: m.Actor(dot.Actor), Counter: dot.Counter}, past, n.known[s.ID], held)
		if s.Add(e); len(n.toReplay) > 0 { // members that have not moved yet may be sent the original
			e.Dot, e.Had = dot, nil
			n.story(m.Table, m.From, made.Key).Add(e)
		}
	}
}

// mustKeep records that the node knows a write's copy in the new epoch. If the node was a holder of
// the original, it becomes a holder of the copy.
func (n *node) mustKeep(was *ghost.Event, s *story, is *ghost.Event) {
	n.known[s.ID] = n.known[s.ID].With(is.Index)
	for _, h := range n.w.holders[was] {
		if h.name == n.name && h.memory == n.memory {
			n.w.holders[is] = append(n.w.holders[is], holder{name: h.name, memory: h.memory})
		}
	}
}

// copiesOf maps a set of writes to their counterparts.
func copiesOf(copies []*ghost.Event, writes ghost.Set) (out ghost.Set) {
	for _, i := range writes.Events() {
		if copies[i] != nil {
			out = out.With(copies[i].Index)
		}
	}
	return out
}
