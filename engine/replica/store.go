package replica

import (
	"iter"
	"slices"
	"strings"

	"github.com/tidwall/btree"
)

// entry is the decoded form of a key, read from its cell or about to be written to it. Invariant: a
// stored entry has versions or a context, and its context is stripped.
type entry struct {
	Object

	sum  sum128 // the key's fingerprint
	at   hashedKey
	cell *cell // the cell that it was read from, or nil
	// isBorrowed is set if the single version's value belongs to the caller and must be copied.
	isBorrowed bool
	// isSummed is set if sum has just been computed from the versions.
	isSummed bool
}

// isEmpty reports whether the key has no state beyond what the clock implies.
func (e *entry) isEmpty() bool {
	return len(e.Versions) == 0 && len(e.Context) == 0
}

// store holds a replica's entries. A single index, the hash trie, serves reads, repair and the
// audit.
type store struct {
	cells

	trie  hashTrie
	order *order // nil unless the replica is ordered
}

func (s *store) len() int { return s.trie.count }

// get returns the key's entry and whether it exists. The versions may be retained.
func (s *store) get(key string) (entry, bool) {
	e := s.load(hashed(key), nil)
	return e, e.cell != nil
}

// load is like get but decodes a single version into buf.
func (s *store) load(at hashedKey, buf *[1]Version) entry { return s.read(at, s.trie.find(at), buf) }

// read decodes a cell, which may be nil.
func (s *store) read(at hashedKey, c *cell, buf *[1]Version) entry {
	if c == nil {
		return entry{at: at}
	}
	return entry{Object: Object{Versions: s.versions(c, buf), Context: s.context(c)}, sum: c.sum, at: at, cell: c}
}

// put replaces old with e. old.sum must be the fingerprint that the trie has counted. e.Versions is
// retained only if it has two or more versions.
func (s *store) put(old, e *entry) {
	switch {
	case old.cell == nil && e.isEmpty():
	case old.cell == nil:
		s.trie.put(slot{e.at.keyHash, s.replace(nil, e)}, s.actual)
		s.order.add(e.at.key)
	case e.isEmpty():
		s.trie.remove(old.at, old.sum[1])
		s.release(old.cell)
		s.order.remove(old.at.key)
	default:
		s.trie.change(old.at, s.replace(old.cell, e), e.sum[1]-old.sum[1])
	}
}

// actual recomputes the low 64 bits of a cell's fingerprint.
func (s *store) actual(c *cell) uint64 { return fingerprint(c.key(), s.versions(c, nil))[1] }

// all yields the entries in hash order.
func (s *store) all() iter.Seq2[string, entry] {
	return func(yield func(string, entry) bool) {
		var rooms slab[[1]Version]
		s.trie.each(func(k slot) bool { return yield(k.key(), s.read(k.hashedKey(), k.cell, rooms.one())) })
	}
}

// ascend yields the entries in key order, starting at from.
func (s *store) ascend(from string) iter.Seq2[string, entry] {
	return func(yield func(string, entry) bool) {
		var rooms slab[[1]Version]
		s.ascendKeys(from, func(key string) bool { return yield(key, s.load(hashed(key), rooms.one())) })
	}
}

func (s *store) ascendKeys(from string, yield func(string) bool) {
	if s.order != nil {
		s.order.keys.Ascend(from, yield)
		return
	}
	keys := s.keysWhere(func(c *cell) bool { return c.key() >= from })
	slices.Values(keys)(yield)
}

// keysWhere returns sorted copies of the keys whose cells satisfy is.
func (s *store) keysWhere(is func(*cell) bool) (keys []string) {
	s.trie.each(func(k slot) bool {
		if is(k.cell) {
			keys = append(keys, strings.Clone(k.key()))
		}
		return true
	})
	slices.Sort(keys)
	return keys
}

// order is the sorted index of an ordered replica. Its methods do nothing on a nil receiver.
type order struct {
	keys btree.Set[string]
	peak int // the most keys since the tree was built
}

const (
	// A tree that has shrunk from looseTree keys to tightTree is rebuilt, because its last node
	// would keep the capacity of a full one.
	looseTree = 64
	tightTree = 16
)

func (o *order) add(key string) {
	if o != nil {
		o.keys.Insert(key)
		o.peak = max(o.peak, o.keys.Len())
	}
}

func (o *order) remove(key string) {
	if o == nil {
		return
	}
	if o.keys.Delete(key); o.peak < looseTree || o.keys.Len() > tightTree {
		return
	}
	left := o.keys.Keys()
	*o = order{}
	for _, key := range left {
		o.add(key)
	}
}
