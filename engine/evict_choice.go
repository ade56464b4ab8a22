package engine

import (
	"cmp"
	"math"
	"math/bits"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/recency"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

const (
	// sampleKeys is the least size of a sample, if there are that many keys.
	sampleKeys = 256
	// samplesPerVictim is the number of keys that are examined for each that is evicted.
	samplesPerVictim = 8
)

// sampler chooses the keys to evict. A sample is the keys of all caches within a range of hashes, so
// each key is equally likely to be in it, whatever the size of its table. The ranges follow one another,
// so no key escapes for long.
type sampler struct {
	// from is the first hash of the next range.
	from uint64
	// victims is what remains of the last sample's oldest keys, oldest first.
	victims []victim
	buffer  []sampledKey
}

// sampledKey shares the memory of a stored key, so it must not be retained.
type sampledKey struct {
	t        *table
	key      string
	versions []replica.Version
	age      uint32
}

// victim is a key as it was when it was chosen.
type victim struct {
	t     *table
	key   string
	dots  []clock.Dot
	age   uint32
	bytes int64
	// hasValue is false for a tombstone, which would otherwise stay for as long as a member is down.
	hasValue bool
}

// next returns a key that has not been used for long, unless the tables are empty.
func (s *sampler) next(tables []*table, uses *recency.Sketch) (_ victim, found bool) {
	if len(s.victims) == 0 {
		s.choose(tables, uses)
	}
	if len(s.victims) == 0 {
		return victim{}, false
	}
	v := s.victims[0]
	s.victims = s.victims[1:]
	return v, true
}

func (s *sampler) choose(tables []*table, uses *recency.Sketch) {
	keys := s.sample(tables, uses)
	slices.SortFunc(keys, func(a, b sampledKey) int {
		if a.age != b.age {
			return cmp.Compare(b.age, a.age)
		}
		return cmp.Compare(a.versions[0].Stamp, b.versions[0].Stamp) // after a start, no use is known
	})
	s.victims = make([]victim, (len(keys)+samplesPerVictim-1)/samplesPerVictim)
	for i := range s.victims {
		s.victims[i] = keys[i].victim()
	}
	clear(keys)
	s.buffer = keys[:0]
}

// sample returns the keys of the next range. It grows with the number of partitions, which it must
// all lock.
func (s *sampler) sample(tables []*table, uses *recency.Sketch) []sampledKey {
	numRanges := numCachedKeys(tables) / max(sampleKeys, len(tables)*Partitions)
	mask := uint64(math.MaxUint64) >> max(bits.Len(uint(numRanges))-1, 0)
	first, last, keys := s.from&^mask, s.from|mask, s.buffer
	s.from = last + 1
	for _, t := range tables {
		visit := func(hash uint64, key string, versions []replica.Version) bool {
			if hash <= last && len(versions) > 0 {
				keys = append(keys, sampledKey{t, key, versions, uses.Age(useHash(t.name, key))})
			}
			return hash <= last
		}
		for _, p := range t.parts {
			p.view(func(r *replica.Replica) { r.FromHash(first, visit) })
		}
	}
	return keys
}

func (k sampledKey) victim() victim {
	v := victim{t: k.t, key: strings.Clone(k.key), age: k.age, bytes: int64(len(k.key)) + cachedKeyBytes, hasValue: !replica.IsAbsent(k.versions)}
	for _, version := range k.versions {
		v.dots, v.bytes = append(v.dots, version.Dot), v.bytes+int64(len(version.Value))
	}
	return v
}

// numCachedKeys counts the keys of the tables, including those that have only tombstones.
func numCachedKeys(tables []*table) (n int) {
	for _, t := range tables {
		for _, p := range t.parts {
			p.view(func(r *replica.Replica) { n += r.Len() + r.NumLone() })
		}
	}
	return n
}
