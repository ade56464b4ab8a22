package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/engine/sim/ghost"
)

// written is a write with the key that it belongs to.
type written struct {
	story *story
	event *ghost.Event
}

// drawStandalones draws how often nodes come back that know nobody. It has a source of its own: a history without them is as it would be if there were no such trouble.
func drawStandalones(w *world) time.Duration {
	from := rand.New(rand.NewPCG(w.options.Seed, 0x6c6f6e6572))
	return []time.Duration{0, 0, 0, 6 * time.Second}[from.IntN(4)]
}

// standalone ends a node with all its memory. It starts again, knows nobody and serves alone; clients use it like any other, and the others find it later.
func (h *history) standalone() {
	n := h.anyNode()
	if !n.isUp() || n.stopping || n.paused || n.isTwinned() {
		return
	}
	h.counts[CountStandalone]++
	h.note("%s crashes, and will know nobody", n.name)
	n.crash()
	for _, m := range h.nodes {
		if m != n {
			h.net.mute(n.name, m.name)
			h.net.mute(m.name, n.name)
		}
	}
	n.knowsNoPeers = true
	n.comeBack(50*time.Millisecond+h.upTo(500*time.Millisecond), nil)
	h.after(600*time.Millisecond, func() {
		if n.isUp() && n.knowsNoPeers {
			n.useAlone(h.clients)
		}
	})
	h.after(700*time.Millisecond+h.about(1500*time.Millisecond), func() {
		h.note("%s is found", n.name)
		h.net.reach(n.name)
	})
}

// useAlone makes the calls with which a program begins that finds an empty node.
func (n *node) useAlone(c *clients) {
	for _, table := range tables() {
		if isLocal(table) && !n.w.profile.locals {
			continue
		}
		_ = n.create(table, c.options(table))
		if n.w.profile.drops && n.w.chance(0.2) {
			_ = n.drop(table)
			_ = n.create(table, c.options(table))
		}
		for _, key := range keys() {
			if n.w.chance(0.5) {
				c.write(n, write{table: table, keys: []string{key}, value: c.value()})
			}
		}
	}
}

// reach mends all connections of a node.
func (t *network) reach(name string) {
	for _, m := range t.w.nodes {
		delete(t.cut, direction{name, m.name})
		delete(t.cut, direction{m.name, name})
	}
	t.changes = append(t.changes, t.w.now)
}

// noteTables remembers the epochs of the tables that there are, as a step may set them aside.
func (n *node) noteTables() {
	if n.isReady {
		return // nothing is set aside
	}
	n.before = map[string]uint64{}
	for _, table := range tables() {
		if epoch, live := n.driver.TableEpoch(table); live {
			n.before[table] = epoch
		}
	}
}

// setsAside notes that the node has set everything aside. Nobody else has heard of it: in the end other writes must stand for what clients saw there.
func (n *node) setsAside() {
	n.w.note("%s sets aside what it was given alone", n.name)
	n.w.counts[CountStandaloneFound]++
	for _, id := range n.w.storyIDs() {
		s, known := n.w.stories.Story(id), n.known[id]
		for _, i := range known.Events() {
			e := s.Events[i]
			e.Lost = true
			isCurrent := n.before[id.table] == id.epoch && slices.Contains(s.Shown(known), e)
			if isCurrent {
				n.toReplay = append(n.toReplay, written{s, e})
			}
			if !isCurrent || e.Deleted {
				delete(n.w.holders, e) // the node has replaced, deleted or dropped it alone
			}
		}
		if n.before[id.table] != id.epoch {
			n.forgetHeld(s)
		}
	}
	n.created = nil
	n.known, n.epochs, n.marks, n.purged = map[storyID]ghost.Set{}, map[string]uint64{}, marks{}, nil
}

// forgetHeld notes that nobody has to have what the node was given alone in a table that it has dropped: after a start from its disc it knows nothing of that.
func (n *node) forgetHeld(s *story) {
	for _, e := range s.Events {
		if slices.Contains(n.w.holders[e], holder{n.name, n.memory, true}) {
			e.Lost = true
			delete(n.w.holders, e)
		}
	}
}

// checkReplayed checks that all that the node has set aside stands there.
func (n *node) checkReplayed() {
	for _, was := range n.toReplay {
		at := was.story.ID
		held, err := n.driver.Held(at.table, at.key)
		i := slices.IndexFunc(held.Versions, func(v replica.Version) bool {
			return v.Deleted == was.event.Deleted && string(v.Value) == was.event.Value
		})
		if err != nil || i < 0 {
			if was.event.Deleted || n.isReplaced(at.table, held.Epoch) {
				continue // a delete that was alone had nothing left to remove
			}
			n.w.fail("%s has caught up, and lacks write %v=%.12q of %v that it was given alone, error %v", n.name, was.event.Dot, was.event.Value, at, err)
			return
		}
		s := n.story(at.table, held.Epoch, at.key)
		for _, e := range s.Events {
			if e.Dot == held.Versions[i].Dot && e != was.event {
				n.w.replayed[was.event] = written{s, e}
				n.w.counts[CountStandaloneWrite]++
			}
		}
	}
	n.toReplay = nil
}

// isReplaced reports whether the step under way has put this table in the place of another one, with all that was written there.
func (n *node) isReplaced(table string, epoch uint64) bool {
	was, known := n.before[table]
	return known && was != epoch
}
