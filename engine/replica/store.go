package replica

import (
	"iter"
	"slices"
	"strings"

	"github.com/tidwall/btree"
)

// entry is what is stored of one key, as it was read from its cell or is to be written there.
// Invariant of a stored one: it has versions or a context, and the context is stripped.
type entry struct {
	Object

	sum  sum128 // the key's share of the audit sum
	at   hashedKey
	cell *cell // that it was read from; nil for none
	// isBorrowed says that the value of the sole version is somebody else's, and must be copied.
	isBorrowed bool
	// isSummed says that sum was computed just now.
	isSummed bool
}

// isEmpty reports whether nothing is known of the key but what the clock says.
func (e *entry) isEmpty() bool {
	return len(e.Versions) == 0 && len(e.Context) == 0
}

// store is the entries of a replica. One index, that by place, serves reads, repair and the audit.
type store struct {
	cells

	trie  hashTrie
	order *order // nil unless the replica is ordered
}

func (s *store) len() int { return s.trie.count }

// get returns the entry of a key, and whether there is one. Its versions may be kept.
func (s *store) get(key string) (entry, bool) {
	e := s.load(hashed(key), nil)
	return e, e.cell != nil
}

// load is get with room for a sole version.
func (s *store) load(at hashedKey, buf *[1]Version) entry { return s.read(at, s.trie.find(at), buf) }

// read returns the entry in a cell, which may be nil.
func (s *store) read(at hashedKey, c *cell, buf *[1]Version) entry {
	if c == nil {
		return entry{at: at}
	}
	return entry{Object: Object{Versions: s.versions(c, buf), Context: s.context(c)}, sum: c.sum, at: at, cell: c}
}

// put stores e in place of old, whose sum is the one that the index has counted. It keeps no slice
// of fewer than two versions.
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

// actual computes the low half of a cell's fingerprint anew.
func (s *store) actual(c *cell) uint64 { return fingerprint(c.key(), s.versions(c, nil))[1] }

// all yields the entries by place.
func (s *store) all() iter.Seq2[string, entry] {
	return func(yield func(string, entry) bool) {
		var rooms slab[[1]Version]
		s.trie.each(func(k slot) bool { return yield(k.key(), s.read(k.hashedKey(), k.cell, rooms.one())) })
	}
}

// ascend yields the entries from a key on, in key order.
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

// keysWhere returns copies of the keys of some cells, sorted.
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

// order is the keys of a replica in their own order. The nil order keeps nothing.
type order struct {
	keys btree.Set[string]
	peak int // the most keys since the tree was made
}

const (
	// looseTree and tightTree are the sizes between which a tree must have shrunk to be made anew: its last node keeps the room of a full one.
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
