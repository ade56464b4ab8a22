package model_test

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
