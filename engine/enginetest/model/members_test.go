package model_test

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// boot starts an empty node, replacing old unless that is nil.
func (s *sim) boot(name string, old *node) {
	id := s.actor()
	if old != nil && s.bug.reuseActor {
		id = old.id
	}
	n := newNode(name, id, s.options)
	if old == nil || id != old.id {
		s.replace(old, n)
	}
	if old == nil {
		s.nodes = append(s.nodes, n)
	} else {
		s.nodes[indexOf(s.nodes, old)] = n
		s.hadAmnesia = true
	}
	if s.bug.finalizeEarly {
		s.finalizeEarly(n)
	}
	s.follow(n, len(s.log))
	n.ready = len(s.others(n)) == 0
}

// finalizeEarly injects a bug: the node adopts the final entries of dead actors before it has their
// versions.
func (s *sim) finalizeEarly(n *node) {
	early := replica.Packed{Key: "closed"}
	for _, rec := range s.log {
		for i := range rec.entry.Max() {
			early.Dots = append(early.Dots, clock.Dot{Actor: rec.actor, Counter: i + 1})
		}
	}
	if _, err := n.rep.Receive(replica.Delta{Objects: []replica.Packed{early}}); err != nil {
		s.fail("close early: %w", err)
	}
}

func indexOf(nodes []*node, n *node) int {
	for i := range nodes {
		if nodes[i] == n {
			return i
		}
	}
	panic("model: node is not in the cluster")
}

// replace records in the membership log that n has joined and that old, if not nil, is dead.
func (s *sim) replace(old, n *node) {
	if old != nil {
		s.log = append(s.log, record{kind: "evict", actor: old.id})
	}
	s.log = append(s.log, record{kind: "join", actor: n.id})
}

// crash restarts a node with empty memory.
func (s *sim) crash() {
	n := pick(s, s.nodes)
	if len(s.others(n)) == 0 {
		return
	}
	s.stats["crash"]++
	s.boot(n.name, n)
}

// restart restarts a node and hands its replica to the new incarnation.
func (s *sim) restart() {
	n := pick(s, s.nodes)
	if !n.ready {
		return
	}
	s.stats["restart"]++
	old := *n
	n.id = s.actor()
	n.pull = nil
	s.replace(&old, n)
	n.rep.Adopt(n.id)
	s.follow(n, len(s.log))
	n.ready = len(s.others(n)) == 0 || s.chance(0.5)
	s.checkAll(n, "restart")
}

func (s *sim) partition() {
	if len(s.split) > 0 {
		clear(s.split)
		return
	}
	for _, n := range s.nodes {
		if s.chance(0.4) {
			s.split[n.name] = true
		}
	}
}

// follow makes a node apply the membership log up to the given position.
func (s *sim) follow(n *node, upto int) {
	if err := n.apply(s.log, upto); err != nil {
		s.fail("%w", err)
	}
}

func (s *sim) applyLog() {
	n := pick(s, s.nodes)
	s.follow(n, min(len(s.log), n.position+1+s.rand.IntN(4)))
	s.checkAll(n, "log")
}

// lastChange returns the log position after the last membership change.
func (s *sim) lastChange() int {
	last := 0
	for i, rec := range s.log {
		if rec.kind != "seal" && rec.kind != "narrow" {
			last = i + 1
		}
	}
	return last
}

// finalize finalizes a dead actor if all members, reachable or not, agree on its entry.
func (s *sim) finalize() {
	dead := s.unfinalized()
	if len(dead) == 0 {
		return
	}
	a := pick(s, dead)
	if !s.isAgreed(a) {
		return
	}
	for _, n := range s.nodes {
		s.sync(n)
	}
	e := s.nodes[0].rep.Clock().Entry(a).Clone()
	s.log = append(s.log, record{kind: "seal", actor: a, entry: e})
	s.stats["seal"]++
	if s.steps < stepsPerHistory {
		s.stats["seal in history"]++
	}
	if len(e.Ext) > 0 {
		s.stats["seal with gap"]++
	}
	s.noteLost(a, e)
}

// isAgreed reports whether every member is ready, has applied all membership changes, is not
// receiving a transfer, and has the same entry for the actor.
func (s *sim) isAgreed(a clock.Actor) bool {
	return !slices.ContainsFunc(s.nodes, func(n *node) bool {
		return !n.ready || n.pull != nil || n.position < s.lastChange() || !n.rep.Clock().Entry(a).Equal(s.nodes[0].rep.Clock().Entry(a))
	})
}

// noteLost records the mutations of a dead actor that its final entry excludes.
func (s *sim) noteLost(a clock.Actor, closed clock.Entry) {
	for _, story := range s.stories {
		for _, e := range story.Events {
			if e.Dot.Actor == a && !closed.Has(e.Dot.Counter) {
				s.lost[e.Dot] = true
			}
		}
	}
}

// unfinalized returns the dead actors that have not been finalized.
func (s *sim) unfinalized() []clock.Actor {
	finalized := map[clock.Actor]bool{}
	for _, rec := range s.log {
		if rec.kind == "seal" {
			finalized[rec.actor] = true
		}
	}
	var out []clock.Actor
	for _, rec := range s.log {
		if rec.kind == "evict" && !finalized[rec.actor] {
			out = append(out, rec.actor)
		}
	}
	return out
}
