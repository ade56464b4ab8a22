package model_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/replica"
)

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
