package model_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// Scenarios are short scripted sequences within a history. Each steers the cluster, with some
// randomness, into a corner that random steps alone would reach once in thousands of histories. The
// same checks apply to them as to single steps.

// trio returns up to three random ready nodes that are all connected to the first, or nil if there
// are fewer than two.
func (s *sim) trio() []*node {
	var out []*node
	for _, i := range s.rand.Perm(len(s.nodes)) {
		n := s.nodes[i]
		if n.ready && len(out) < 3 && (len(out) == 0 || s.connected(out[0], n)) {
			out = append(out, n)
		}
	}
	if len(out) < 2 {
		return nil
	}
	return out
}

// partialTransfer lets a node make writes of which only a part reaches one peer before the node
// dies. That part must be enough for the cluster to converge.
func (s *sim) partialTransfer() {
	trio := s.trio()
	if trio == nil {
		return
	}
	s.stats["partial transfer"]++
	gone, successor, other := trio[0], trio[1], trio[len(trio)-1]
	key := pick(s, s.keys)
	s.putDelivered(pick(s, trio), key, trio)
	s.put(other, pick(s, s.keys))
	s.writeUndelivered(gone, key, other)
	successor.pull = nil
	s.askPeer(successor, gone, s.chance(0.3))
	for range 4 + s.rand.IntN(12) {
		if successor.pull != nil {
			s.pullStep(successor)
		}
		if s.chance(0.3) {
			s.writeUndelivered(gone, key, other)
		}
	}
	s.boot(gone.name, gone)
	for _, n := range trio[1:] {
		s.pullAll(n, successor)
		s.pullAll(successor, n)
		s.audit(n, successor)
	}
}

// writeUndelivered writes a key once or twice, with contexts from this or another node, and loses
// all the resulting frames.
func (s *sim) writeUndelivered(n *node, key string, other *node) {
	for range 1 + s.rand.IntN(2) {
		if s.chance(0.5) {
			s.writeAt(n, other.read(key))
		} else {
			s.writeAt(n, s.context(n, key))
		}
	}
	s.drainAll(n, 1)
	n.rep.Collect(n.knownMembers())
}

// drainAll broadcasts a node's whole outbox.
func (s *sim) drainAll(n *node, loss float64) {
	for n.rep.Pending() > 0 {
		s.drainNode(n, loss)
	}
}

// putDelivered writes a key and delivers the write to the given nodes.
func (s *sim) putDelivered(n *node, key string, by []*node) {
	s.put(n, key)
	s.drainAll(n, 0)
	for _, m := range by {
		s.deliverTo(m)
	}
}

// delayedVersion delivers a version late, during a transfer from a peer that has deleted it and may
// have dropped the delete from its log.
func (s *sim) delayedVersion() {
	trio := s.trio()
	if trio == nil {
		return
	}
	s.stats["straggler"]++
	late, deleter := trio[0], trio[1]
	author, key := pick(s, trio[1:]), pick(s, s.keys)
	s.putDelivered(author, key, []*node{deleter})
	s.apply(deleter, deleter.read(key), replica.Write{Key: key, Delete: true, Visible: s.chance(s.visible), Now: s.now()})
	s.flushLog(deleter, key)
	late.pull = nil
	s.askPeer(late, deleter, s.chance(0.3))
	for late.pull != nil && s.err == nil {
		s.pullStep(late)
		if late.pull != nil && late.pull.asked != nil && late.pull.asked.Stage == replica.StageCompare {
			s.deliverTo(late)
		}
	}
}

// put overwrites everything that the node knows of the key with a unique value.
func (s *sim) put(n *node, key string) {
	s.stats["put"]++
	s.apply(n, n.read(key), replica.Write{Key: key, Value: []byte(strconv.Itoa(s.stats["put"])), Now: s.now()})
}

// flushLog writes other keys until a short dot log has dropped the given one.
func (s *sim) flushLog(n *node, key string) {
	for range 6 {
		if other := pick(s, s.keys); other != key {
			s.put(n, other)
		}
	}
	s.drainAll(n, 1)
	n.rep.Collect(n.knownMembers())
}

// tombstoneRace delivers a delete to all members while a concurrent write, possibly another delete,
// is still stuck on one of them. The deleting node learns that they all have it, and tries to reap
// it.
func (s *sim) tombstoneRace() {
	if len(s.split) > 0 || len(s.others(s.nodes[0])) < len(s.nodes)-1 {
		return
	}
	s.stats["burial"]++
	deleter, author, key := pick(s, s.nodes), pick(s, s.nodes), pick(s, s.keys)
	s.putDelivered(deleter, key, s.nodes)
	isUndelivered := s.chance(0.7) && author != deleter
	if isUndelivered {
		s.writeUndelivered(author, key, deleter)
	}
	s.apply(deleter, deleter.read(key), replica.Write{Key: key, Delete: true, Visible: s.chance(s.visible), Now: s.now()})
	dots := deleter.rep.Clock()
	s.drainAll(deleter, 0)
	for _, m := range s.nodes {
		s.deliverTo(m)
		if own := dots.Entry(deleter.id); m != deleter && own.Max() > 0 {
			deleter.rep.WitnessDots(m.id, []clock.Dot{{Actor: deleter.id, Counter: own.Max()}})
		}
		if s.chance(0.9) {
			deleter.rep.Witness(m.id, m.rep.Clock())
		}
	}
	if isUndelivered && s.chance(0.5) {
		s.pullAll(deleter, author)
	}
	s.reapAt(deleter, deleter.knownMembers())
}

// crashAndRetire crashes a node, lets the others finalize its actor, and then lets another empty
// node join.
func (s *sim) crashAndRetire() {
	if len(s.split) > 0 || len(s.others(s.nodes[0])) < 2 {
		return
	}
	s.stats["funeral"]++
	s.write()
	s.crash()
	for range 2 {
		s.round()
	}
	s.crash()
}

// TestHistoriesWithBursts makes nodes receive more versions at once than an ancestry can list, with
// clients that read before or during the burst.
func TestHistoriesWithBursts(t *testing.T) {
	early := 0
	for seed := *seedFirst; seed < *seedFirst+*seeds/8; seed++ {
		s := newSim(seed, bug{})
		s.rates.bursts, s.rates.deletes = 0.02, float64(seed%4/3)*0.05
		require.NoError(t, s.run(), "replay with -run TestHistoriesWithBursts -first %d -histories 8", seed)
		early += s.stats["base before a burst"]
	}
	require.Positive(t, early)
}

// burst overwrites a key many times on one node and lets another catch up. A client that read at
// some earlier point then writes there.
func (s *sim) burst() {
	from, to, key := pick(s, s.nodes), pick(s, s.nodes), pick(s, s.keys)
	if from == to || !from.ready || !to.ready {
		return
	}
	if s.chance(0.7) { // otherwise few versions would be linear
		s.calm()
		s.save(from, from.read(key))
		s.calm()
	}
	reads := []token{pick(s, s.nodes).read(key), to.read(key)}
	for range 9 + s.rand.IntN(4) {
		if other := pick(s, s.nodes); other.ready && s.chance(0.05) { // a concurrent version, which its client may read
			s.save(other, other.read(key))
			reads = append(reads, other.read(key))
			s.pullAll(from, other)
		}
		s.save(from, from.read(key))
		if s.chance(0.1) {
			reads = append(reads, from.read(key))
		}
	}
	s.tokens = append(s.tokens, reads...)
	s.pullAll(to, from)
	if s.chance(0.3) {
		return
	}
	before, read := to.rep.Get(key), s.rand.IntN(len(reads))
	s.save(to, reads[read])
	if base, _ := replica.Origin(to.rep.Get(key)); base != nil && !base.Lacks && len(before) == 1 && read < 2 {
		s.stats["base before a burst"]++
	}
}

// save overwrites what was read with a random value, since an equal value would be a no-op.
func (s *sim) save(n *node, t token) {
	s.apply(n, t, replica.Write{Key: t.key, Value: []byte(strconv.Itoa(s.rand.Int())), Context: t.ctx, Read: t.tag, Origin: true, Now: s.now()})
}
