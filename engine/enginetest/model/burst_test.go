package model_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/replica"
)

// TestHistoriesWithBursts has nodes take more versions at once than a past names, and clients who have read before that, or in between.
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

// burst overwrites a key many times at one node, and lets another catch up. There somebody writes who has read at some time.
func (s *sim) burst() {
	from, to, key := pick(s, s.nodes), pick(s, s.nodes), pick(s, s.keys)
	if from == to || !from.ready || !to.ready {
		return
	}
	if s.chance(0.7) { // few versions stand alone otherwise
		s.calm()
		s.save(from, from.read(key))
		s.calm()
	}
	reads := []token{pick(s, s.nodes).read(key), to.read(key)}
	for range 9 + s.rand.IntN(4) {
		if other := pick(s, s.nodes); other.ready && s.chance(0.05) { // a version beside these, which its author may read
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

// save writes over what was read. An equal value would be no write.
func (s *sim) save(n *node, t token) {
	s.apply(n, t, replica.Write{Key: t.key, Value: []byte(strconv.Itoa(s.rand.Int())), Context: t.ctx, Read: t.tag, Origin: true, Now: s.now()})
}
