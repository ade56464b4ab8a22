package replica

import (
	"iter"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine/internal/increments"
	"github.com/kvnode/kvnode/engine/internal/keycache"
	"github.com/kvnode/kvnode/internal/base/ordered"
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

// store holds a replica's entries. The hash trie has all of them, in the order that repair and the
// audit need. A search in it takes a SHA-256 and, in a large store, three cache misses in a row: the
// leaf's node, the slot and the cell. So lookups try a cache first, which takes two: the bucket and the
// cell.
type store struct {
	cells

	trie  hashTrie
	cache keycache.Cache[cell]
	order *order // nil unless the replica is ordered
}

func (s *store) len() int { return s.trie.count }

// get returns the key's entry and whether it exists. The versions may be retained.
func (s *store) get(key string) (entry, bool) {
	e := s.lookup(key, nil)
	return e, e.cell != nil
}

// lookup is like get but decodes a single version into buf.
func (s *store) lookup(key string, buf *[1]Version) entry {
	c := s.cached(key)
	at, isKnown := c.storedHash()
	if !isKnown {
		at = hashed(key)
	}
	switch {
	case c != nil:
	case s.len() <= keycache.SmallKeys:
		c = s.findAndCache(at)
	default: // a write has to update the trie anyway, so only reads are worth a large cache
		c = s.trie.find(at)
	}
	return s.read(at, c, buf)
}

// load is like lookup for a key whose hash is known. It adds nothing to the cache.
func (s *store) load(at hashedKey, buf *[1]Version) entry {
	c := s.cached(at.key)
	if c == nil {
		c = s.trie.find(at)
	}
	return s.read(at, c, buf)
}

// find returns the key's cell, or nil.
func (s *store) find(key string) *cell {
	if c := s.cached(key); c != nil {
		return c
	}
	return s.findAndCache(hashed(key))
}

// cached returns the key's cell if the cache has it, and nil otherwise.
func (s *store) cached(key string) *cell {
	if c := s.cache.Find(key); c != nil && c.key() == key {
		return c
	}
	return nil
}

func (s *store) findAndCache(at hashedKey) *cell {
	c := s.trie.find(at)
	if c != nil {
		s.cache.Add(at.key, c, s.len())
	}
	return c
}

// read decodes a cell, which may be nil.
func (s *store) read(at hashedKey, c *cell, buf *[1]Version) entry {
	if c == nil {
		return entry{at: at}
	}
	if w := c.wide(); w != nil {
		at.key = w.name // so that all logs share one copy
	}
	return entry{Versions: s.versions(c, buf), Context: s.context(c), sum: c.sum, at: at, cell: c}
}

// put replaces old with e. old.sum must be the fingerprint that the trie has counted. e.Versions is
// retained only if it has two or more versions.
func (s *store) put(old, e *entry) {
	switch {
	case old.cell == nil && e.isEmpty():
	case old.cell == nil:
		s.trie.put(slot{e.at.keyHash, s.replace(nil, e)}, s.actual)
		s.cache.Fit(s.len())
		s.order.add(e.at.key)
	case e.isEmpty():
		s.trie.remove(old.at, old.sum[1])
		s.cache.Replace(old.at.key, old.cell, nil)
		s.cache.Fit(s.len())
		s.release(old.cell)
		s.order.remove(old.at.key)
	default:
		s.trie.updatePath(old.at.keyHash, 0, e.sum[1]-old.sum[1])
		if c := s.replace(old.cell, e); c != old.cell {
			s.trie.change(old.at, c)
			s.cache.Replace(old.at.key, old.cell, c)
		}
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
		s.ascendKeys(from, func(key string) bool { return yield(key, s.lookup(key, rooms.one())) })
	}
}

func (s *store) ascendKeys(from string, yield func(string) bool) {
	if s.order != nil {
		s.order.keys.Walk(ordered.Range[string]{From: from}, yield)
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
	keys  ordered.Strings
	peak  int   // the most keys since the tree was built
	bytes int64 // the memory of the tree and its copies of the keys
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
		o.bytes += treeItemBytes + allocated(len(key))
		o.peak = max(o.peak, o.keys.Len())
	}
}

func (o *order) remove(key string) {
	if o == nil {
		return
	}
	o.bytes -= treeItemBytes + allocated(len(key))
	if o.keys.Delete(key); o.peak < looseTree || o.keys.Len() > tightTree {
		return
	}
	left := o.keys
	*o = order{}
	for key := range left.Scan {
		o.add(key)
	}
}

// swap replaces the key's object with next, whose context must be stripped. Every change to a key
// goes through swap or swapEntry, except the audit's corrections, which call store directly, and
// setContext, which may change a context in place.
func (r *Replica) swap(old entry, next Object) { r.swapEntry(&old, &entry{Object: next}) }

// swapEntry is like swap for an entry whose value may be borrowed. It reports whether the change is
// visible: the versions differ, and the key had or has a value.
func (r *Replica) swapEntry(old, e *entry) bool {
	changed := !sameDots(old.Versions, e.Versions)
	if e.sum = old.sum; changed {
		r.updateHistories(old.at, old.Versions, e.Versions)
		if !r.dropsSpilled(old, e.Versions) {
			r.noteReplaced(old.at.key, old.Versions, e.Versions)
		}
		e.sum, e.isSummed = fingerprint(old.at.key, e.Versions), true
	}
	r.store(old, e)
	isShown := changed && (!IsAbsent(old.Versions) || !IsAbsent(e.Versions))
	r.notifier.swapped(old.at.key, isShown)
	return isShown
}

// store writes e in place of was, and updates everything derived from it: the counts, the audit
// sum, the indexes, the dirty set, the strip queue and the state of an incoming transfer.
func (r *Replica) store(was, e *entry) {
	old, key := *was, was.at.key
	if e.at = old.at; old.sum != e.sum {
		old.sum = r.countedSum(was)
		r.sum = r.sum.minus(old.sum).plus(e.sum)
		r.count(key, old.Versions, e.Versions)
	}
	r.trackAncestry(old.at, old.Versions, e.Versions)
	if r.incoming != nil && old.sum != e.sum {
		r.incoming.touch(key, old.Versions)
	}
	if r.dirty != nil {
		r.noteDirty(key, old.Versions, e.Versions)
	}
	if r.notifier.observer != nil {
		r.notifier.observer(key)
	}
	countKey(r.meter, key, old.Versions, e.Versions)
	r.objects.put(&old, e)
	r.stripQueue.move(old.at.keyHash, old.Context, e.Context)
}

// countedSum returns the fingerprint with which a key was counted in the sums. That is the stored
// one unless memory is corrupt. There are three sources for it, and two that agree win: the stored
// fingerprint, the one computed from the versions, and the key's share of its trie leaf's sum.
func (r *Replica) countedSum(e *entry) sum128 {
	if e.cell.isSumVerified() {
		return e.sum
	}
	if actual := fingerprint(e.at.key, e.Versions); actual != e.sum && actual[1] == r.trieShare(e) {
		return actual
	}
	return e.sum
}

// trieShare returns the low 64 bits of the fingerprint that the key's leaf has counted for it.
func (r *Replica) trieShare(e *entry) uint64 {
	leaf, _ := r.objects.trie.leaf(e.at.keyHash)
	return e.sum[1] + leaf.sumError()
}

func sameDots(a, b []Version) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if a[i].Dot != b[i].Dot {
			return false
		}
	}
	return true
}

// count updates the counts and the indexes of conflicts, tombstones and expiry times.
func (r *Replica) count(key string, old, next []Version) {
	r.bytes += size(key, next) - size(key, old)
	r.countWriters(old, next)
	r.noteExpiry(key, old, next)
	if isPlain(old) && isPlain(next) {
		return
	}
	r.indexTombstones(key, old, next)
	r.expiries.move(key, r.expiryRule.ExpiryOf(old), r.expiryRule.ExpiryOf(next))
	switch was, is := IsAbsent(old), IsAbsent(next); {
	case was && !is:
		r.live++
	case is && !was:
		r.live--
	}
	switch was, is := isConflict(old), isConflict(next); {
	case is && !was:
		r.conflicts.Insert(key)
	case was && !is:
		r.conflicts.Delete(key)
	}
	switch was, is := isContested(old), isContested(next); {
	case is && !was:
		r.contested++
	case was && !is:
		r.contested--
	}
	r.countDiffering(old, -1)
	r.countDiffering(next, 1)
}

// countDiffering adds delta to those results of NumDiffering that include a key with these versions.
func (r *Replica) countDiffering(vs []Version, delta int) {
	if !isConflict(vs) {
		return
	}
	value := vs[slices.IndexFunc(vs, Version.isPut)]
	differs := func(v Version) bool {
		return v.isPut() && !v.Equals(value) && !increments.HaveSameStart(v.counts(), value.counts())
	}
	switch {
	case slices.ContainsFunc(vs, differs):
		r.differing, r.differingValues = r.differing+delta, r.differingValues+delta
	case slices.ContainsFunc(vs, func(v Version) bool { return v.Deleted }):
		r.differing += delta
	}
}

// isPlain reports whether vs is a single value that never expires.
func isPlain(vs []Version) bool { return len(vs) == 1 && !vs[0].Deleted && vs[0].Ends.IsNever() }

// isContested reports whether two or more of the versions are values.
func isContested(vs []Version) bool {
	n := 0
	for _, v := range vs {
		if !v.Deleted {
			n++
		}
	}
	return n > 1
}

// isConflict reports whether there are several versions and at least one is a value.
func isConflict(vs []Version) bool {
	return len(vs) > 1 && !IsAbsent(vs)
}

// countWriters updates the number of versions by actor.
func (r *Replica) countWriters(old, next []Version) {
	replacesOne := len(old) == 1 && len(next) == 1
	if replacesOne && old[0].Dot.Actor == next[0].Dot.Actor {
		return
	}
	for _, v := range next {
		r.writers[v.Dot.Actor]++
	}
	for _, v := range old {
		if r.writers[v.Dot.Actor]--; r.writers[v.Dot.Actor] == 0 {
			delete(r.writers, v.Dot.Actor)
		}
	}
}

// size returns the size of a key and its values, or 0 if it has no value.
func size(key string, vs []Version) int64 {
	if IsAbsent(vs) {
		return 0
	}
	n := len(key)
	for _, v := range vs {
		n += len(v.Value)
	}
	return int64(n)
}
