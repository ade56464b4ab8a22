package model_test

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/engine/sim/ghost"
)

// quiesce heals the network and lets all nodes exchange messages, without loss, until there is
// nothing left to send. All nodes must then be equal, with no metadata left over.
func (s *sim) quiesce() {
	clear(s.split)
	for range 40 {
		s.round()
		if s.err != nil {
			return
		}
		if s.isQuiescent() {
			s.checkEnd()
			return
		}
	}
	s.fail("not quiescent after 40 rounds")
}

func (s *sim) round() {
	for _, n := range s.nodes {
		s.follow(n, len(s.log))
		for n.rep.Pending() > 0 {
			s.drainNode(n, 0)
		}
	}
	for len(s.net) > 0 {
		s.deliver()
	}
	for _, n := range s.nodes {
		for _, peer := range s.nodes {
			s.pullAll(n, peer)
		}
	}
	for range s.unfinalized() {
		s.finalize()
	}
	s.narrow()
	for _, n := range s.nodes {
		for _, peer := range s.nodes {
			if n != peer {
				s.audit(n, peer)
				s.witness(n, peer)
			}
		}
		n.rep.Collect(n.knownMembers())
		n.rep.CollectPasts(n.knownMembers())
	}
	for _, n := range s.nodes {
		s.reapAt(n, n.knownMembers())
	}
}

// pullAll finishes the transfer in progress and then runs a complete new one.
func (s *sim) pullAll(n, peer *node) {
	for n.pull != nil && s.err == nil {
		s.pullStep(n)
	}
	s.askPeer(n, peer, !n.ready)
	for n.pull != nil && s.err == nil {
		s.pullStep(n)
	}
}

// isQuiescent reports whether all clocks are equal and nothing is waiting to be sent, finalized,
// applied or collected.
func (s *sim) isQuiescent() bool {
	if len(s.unfinalized()) > 0 || len(s.net) > 0 {
		return false
	}
	c := s.nodes[0].rep.Clock()
	return !slices.ContainsFunc(s.nodes, func(n *node) bool {
		return hasStaleAncestries(n) || !n.ready || n.position < len(s.log) || n.rep.Pending() > 0 || n.rep.NumUnstable() > 0 || n.rep.NumLone() > 0 || !n.rep.Clock().Equal(c)
	})
}

func (s *sim) checkEnd() {
	all := map[string]ghost.Set{}
	for _, n := range s.nodes {
		for key, h := range n.known {
			all[key] = all[key].And(h)
		}
	}
	first := s.nodes[0].rep
	for _, n := range s.nodes {
		n.known = all
		s.checkAll(n, "end")
		if n.rep.Sum() != first.Sum() || n.rep.ClockHash() != first.ClockHash() {
			s.fail("end: %s and %s have equal clocks and different sums", n.name, s.nodes[0].name)
		}
		s.checkClean(n)
		s.checkValues(n)
	}
}

// checkValues checks that some node has the value of every base, unless a node has lost its memory.
func (s *sim) checkValues(n *node) {
	for key := range n.rep.Conflicts() {
		hasValue := func(m *node) bool {
			base := replica.Base(m.rep.Get(key))
			return base != nil && !base.Lacks
		}
		base := replica.Base(n.rep.Get(key))
		if base != nil && !base.Dot.IsZero() && !s.hadAmnesia && !slices.ContainsFunc(s.nodes, hasValue) {
			s.fail("end: nobody has the value of the base of %s, %v", key, base.Dot)
		}
	}
}

// checkClean checks that only versions are left, with no contexts or traces of deleted keys, and
// that the counts are right.
func (s *sim) checkClean(n *node) {
	plan := n.rep.Plan(clock.Actor{}, clock.Clock{}, true)
	all := replica.NewAnswer(replica.Question{})
	for all.Stage < replica.StageCompare {
		if _, err := n.rep.Answer(plan, replica.Question{}, all, 1<<20); err != nil {
			s.fail("end: everything of %s: %w", n.name, err)
		}
	}
	var keys []string
	var bytes, conflicts int
	for _, p := range all.Delta.Objects {
		keys = append(keys, p.Key)
		if len(p.Object.Context) > 0 || len(p.Object.Versions) == 0 || len(p.Dots) > 0 {
			s.fail("end: %s keeps of %s: %+v", n.name, p.Key, p)
		}
		conflicts += min(len(p.Object.Versions), 2) / 2
		if replica.IsAbsent(p.Object.Versions) {
			s.fail("end: %s keeps of %s nothing but deletes: %+v", n.name, p.Key, p)
		}
		bytes += len(p.Key)
		for _, v := range p.Object.Versions {
			bytes += len(v.Value)
		}
	}
	slices.Sort(keys)
	listed := slices.Collect(n.rep.Conflicts())
	if n.rep.Len() != len(keys) || n.rep.NumConflicts() != conflicts || len(listed) != conflicts || n.rep.Bytes() != int64(bytes) {
		s.fail("end: %s counts %d keys, %d conflicts, %d bytes; there are %d, %d, %d",
			n.name, n.rep.Len(), n.rep.NumConflicts(), n.rep.Bytes(), len(keys), conflicts, bytes)
	}
	if !slices.Equal(n.rep.Keys("", len(s.keys)), keys) {
		s.fail("end: %s lists keys %v, it has %v", n.name, n.rep.Keys("", len(s.keys)), keys)
	}
}

// hasStaleAncestries reports whether the node still has the ancestry of a version without siblings.
func hasStaleAncestries(n *node) bool {
	return n.rep.NumPasts() > n.rep.NumConflicts()
}

// calm runs one lossless round of messages, unless the network is split.
func (s *sim) calm() {
	if len(s.split) == 0 {
		s.stats["calm"]++
		s.round()
	}
}

func (s *sim) collect() {
	n := pick(s, s.nodes)
	s.stats["collected"] += n.rep.Collect(n.knownMembers())
	if s.chance(0.5) {
		s.stats["pasts"] += n.rep.CollectAged(n.knownMembers())
		return
	}
	s.stats["pasts"] += n.rep.CollectPasts(n.knownMembers())
}

func (s *sim) gossip() {
	a, b := pick(s, s.nodes), pick(s, s.nodes)
	if a != b && s.connected(a, b) {
		s.audit(a, b)
		s.witness(a, b)
	}
}

// audit compares the sums of two nodes with equal clocks. They may differ only if a short log has
// dropped mutations that peers still lacked, and a full transfer in each direction must then make
// them equal.
func (s *sim) audit(a, b *node) {
	if a.rep.Sum() == b.rep.Sum() || !a.rep.Clock().Equal(b.rep.Clock()) {
		return
	}
	if s.options.MaxDotKeys == 0 {
		s.fail("%s and %s have equal clocks and different sums", a.name, b.name)
	}
	if !a.ready || !b.ready {
		return
	}
	s.stats["audit"]++
	for range 2 {
		a.askFull(b)
		for a.pull != nil && s.err == nil {
			s.pullStep(a)
		}
		a, b = b, a
	}
}

// witness exchanges the clocks of two nodes.
func (s *sim) witness(a, b *node) {
	s.sync(a)
	s.sync(b)
	a.rep.Witness(b.id, b.rep.Clock())
	b.rep.Witness(a.id, a.rep.Clock())
}
