package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/engine/sim/ghost"
)

// written is a write together with its key's story.
type written struct {
	story *story
	event *ghost.Event
}

// drawStandalones draws the mean time between standalone restarts. It has its own random source, so
// that it does not change the histories that have none.
func drawStandalones(w *world) time.Duration {
	from := rand.New(rand.NewPCG(w.options.Seed, 0x6c6f6e6572))
	return []time.Duration{0, 0, 0, 6 * time.Second}[from.IntN(4)]
}

// standalone crashes a node and restarts it cut off and without known peers, so that it serves
// alone. Clients use it like any other node, and the cluster finds it later.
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

// useAlone makes the calls of a program that finds an empty node: it creates and fills the tables.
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

// reach restores all connections of a node.
func (net *network) reach(name string) {
	for _, m := range net.w.nodes {
		delete(net.cut, direction{name, m.name})
		delete(net.cut, direction{m.name, name})
	}
	net.changes = append(net.changes, net.w.now)
}

// noteTables records the epochs of the node's tables before a step that may set them aside.
func (n *node) noteTables() {
	if n.isReady {
		return // a ready node sets nothing aside
	}
	n.before = map[string]uint64{}
	for _, table := range tables() {
		if epoch, live := n.driver.TableEpoch(table); live {
			n.before[table] = epoch
		}
	}
}

// setsAside records that a standalone node has set its data aside to join a cluster. No other node
// has those writes, so the oracle marks them as lost, and expects the node to replay the current
// ones as new writes.
func (n *node) setsAside() {
	n.w.note("%s sets aside what it was given alone", n.name)
	n.w.noteLostCopies()
	if n.w.counts[CountStandaloneFound]++; n.w.editors != nil {
		n.w.editors.onSetAside(n)
	}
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
				delete(n.w.holders, e) // the node replaced, deleted or dropped it while standalone
			}
		}
		if n.before[id.table] != id.epoch {
			n.forgetHeld(s)
		}
	}
	n.created = nil
	n.known, n.epochs, n.fingerprints, n.purged = map[storyID]ghost.Set{}, map[string]uint64{}, fingerprints{}, nil
}

// forgetHeld releases the cluster from keeping the writes that this node acknowledged to a table
// that it then dropped while standalone. setsAside misses them if the node has since restarted from
// disk, because they are then no longer in n.known.
func (n *node) forgetHeld(s *story) {
	for _, e := range s.Events {
		if slices.Contains(n.w.holders[e], holder{n.name, n.memory, true}) {
			e.Lost = true
			delete(n.w.holders, e)
		}
	}
}

// checkReplayed checks that the node has replayed every write that it set aside.
func (n *node) checkReplayed() {
	for _, was := range n.toReplay {
		at := was.story.ID
		held, err := n.driver.Held(at.table, at.key)
		i := slices.IndexFunc(held.Versions, func(v replica.Version) bool {
			return v.Deleted == was.event.Deleted && string(v.Value) == was.event.Value
		})
		if err != nil || i < 0 {
			if was.event.Deleted || n.isReplaced(at.table, held.Epoch) {
				continue // a tombstone without siblings has nothing left to remove
			}
			n.w.fail("%s has caught up, and lacks write %v=%.12q of %v that it was given alone, error %v", n.name, was.event.Dot, was.event.Value, at, err)
			return
		}
		s := n.story(at.table, held.Epoch, at.key)
		for _, e := range s.Events {
			if e.Dot == held.Versions[i].Dot && e != was.event {
				// The holders answer for the new write, which the node may drop if it is still standalone.
				n.w.replayed[was.event], n.w.holders[e] = written{s, e}, n.w.holders[was.event]
				delete(n.w.holders, was.event)
				n.w.counts[CountStandaloneWrite]++
			}
		}
	}
	n.toReplay = nil
}

// isReplaced reports whether the current step has replaced the table, and all its writes, by one of
// another epoch.
func (n *node) isReplaced(table string, epoch uint64) bool {
	was, known := n.before[table]
	return known && was != epoch
}
