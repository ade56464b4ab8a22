package replica

import (
	"iter"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/clock"
	scratchfile "github.com/kvnode/kvnode/internal/base/scratch"
)

// Values out of memory. Package engine decides when they move, and does the I/O.
//
// A spilled cell has a locator in place of its value, and lacks its notes. Only two functions decode such a cell.
// cells.sole reads the value through Scratch, so every Version is whole, whoever asks for it. cells.spilled returns a
// Spilled, which has no value that could be mistaken for the real one. Code that knows nothing of this is therefore
// slow, but never wrong.
//
// Moving a value out or back changes only its cell. The counts and sums stay the same, and nobody is notified.

// MinSpilledBytes is the size of the smallest value that is worth moving.
const MinSpilledBytes = 256

// Scratch is where a replica's spilled values are. Its methods are called under the replica's lock.
type Scratch interface {
	// MustLoad returns the whole version. If it cannot, it does not return.
	MustLoad(s Spilled) Version
	// Free says that a place is no longer used.
	Free(at scratchfile.Place)
}

// UseScratch lets values leave memory. The caller must then also call [Replica.TakeOutdated] regularly.
func (r *Replica) UseScratch(s Scratch) { r.objects.scratch = s }

// SpillCounts says where a replica's values are.
type SpillCounts struct {
	// NumSpilled and SpilledBytes describe the values in the scratch file.
	NumSpilled, SpilledBytes int64
	// LargeBytes is the size of the sole values in memory that have at least MinSpilledBytes.
	LargeBytes int64
}

// SpillCounts returns the counts.
func (r *Replica) SpillCounts() SpillCounts { return r.objects.counts }

// Spilled returns the key's version if its value is out of memory. It is read-only.
func (r *Replica) Spilled(key string) (s Spilled, ok bool) {
	if c := r.spilledCell(key); c != nil {
		return r.objects.spilled(c), true
	}
	return s, false
}

// spilledSize returns the size of a key's value if that is out of memory, and otherwise 0.
func (r *Replica) spilledSize(key string) int {
	if c := r.spilledCell(key); c != nil {
		return r.objects.spilled(c).at.valueLen
	}
	return 0
}

// SkipSpilled follows BeginKeeping if the caller has already persisted the keys whose values are out of memory.
func (r *Replica) SkipSpilled() {
	maps.DeleteFunc(r.dirty, func(key string, _ Predecessor) bool { return r.spilledCell(key) != nil })
}

// IsStored reports whether the replica has anything of a key. It is read-only.
func (r *Replica) IsStored(key string) bool { return r.objects.find(key) != nil }

// Spillable returns the key's value if it has at least minBytes, and may leave memory. It is read-only.
func (r *Replica) Spillable(key string, minBytes int) (Spillable, bool) {
	at := hashed(key)
	return r.spillable(slot{at.keyHash, r.objects.trie.find(at)}, minBytes)
}

func (r *Replica) spillable(k slot, minBytes int) (s Spillable, ok bool) {
	if k.cell == nil || k.isSpilled() || k.soleSize() < minBytes {
		return s, false
	}
	s.key = k.hashedKey()
	_, isUnsaved := r.dirty[s.key.key]
	isNeeded := isUnsaved || r.threeWay.edits.Has(s.key.key) || r.outbox.find(s.key.key) != nil
	ok = !isNeeded && r.objects.sole(k.cell, &s.version) && !s.version.hasAncestors()
	return s, ok
}

// A search of a Sweep ends after sweepKeys keys, or once it has found sweepBytes of values.
const (
	sweepKeys  = 2048
	sweepBytes = 256 << 10
)

// Sweep is a position in a replica's keys, which it visits in circles. The zero Sweep is the beginning.
type Sweep struct{ next uint64 }

// visit passes the next keys to take, which returns the bytes that it has taken.
func (s *Sweep) visit(t *hashTrie, take func(slot) int) {
	keys, bytes := 0, 0
	hasEnded := t.ascend(s.next, func(k slot) bool {
		s.next = k.keyHash
		if keys++; keys > sweepKeys || bytes >= sweepBytes {
			return false
		}
		bytes += take(k)
		return true
	})
	if hasEnded {
		s.next = 0
	}
}

// NextSpillable returns the next few results of Spillable, without the keys that are in use. It is read-only.
func (r *Replica) NextSpillable(at *Sweep, minBytes int, isInUse func(key string) bool) (found []Spillable) {
	at.visit(&r.objects.trie, func(k slot) int {
		s, ok := r.spillable(k, minBytes)
		if !ok || isInUse(s.key.key) {
			return 0
		}
		found = append(found, s)
		return len(s.version.Value)
	})
	return found
}

// NextSpilled returns the next few keys whose values are out of memory. It is read-only.
func (r *Replica) NextSpilled(at *Sweep) (keys []string) {
	at.visit(&r.objects.trie, func(k slot) int {
		if !k.isSpilled() {
			return 0
		}
		keys = append(keys, k.key())
		return r.objects.spilled(k.cell).at.valueLen
	})
	return keys
}

// Spill frees the memory of a value that has been stored, and reports whether it has. If the key has changed or is in
// use, it frees the place instead. A corrupt value stays too, for the audit to find.
func (r *Replica) Spill(stored *Spillable, isInUse func(key string) bool) bool {
	c := r.objects.trie.find(stored.key)
	now, mayLeave := r.spillable(slot{stored.key.keyHash, c}, 1)
	s := Spilled{key: stored.key.key, head: now.version, at: stored.at}
	isUnchanged := mayLeave && s.fingerprint() == c.sum && now.version.Notes() == stored.version.Notes()
	if !isUnchanged || isInUse(s.key) {
		r.objects.scratch.Free(s.Place())
		return false
	}
	s.head.Value, s.head.Past = s.at.encode(), r.objects.pastWithoutNotes(&now.version)
	r.objects.recode(stored.key.keyHash, c, s.head).markSpilled()
	r.objects.counts.NumSpilled++
	r.objects.counts.SpilledBytes += int64(s.Size())
	return true
}

// Unspill takes a value back into memory, unless the key has changed. v must come from s.
func (r *Replica) Unspill(s *Spilled, v Version) {
	if now, ok := r.Spilled(s.key); ok && now.isSame(s) {
		r.objects.recode(hashKey(s.key), r.objects.find(s.key), v)
	}
}

// recode replaces a cell by another form of its only version.
func (s *store) recode(keyHash uint64, old *cell, v Version) *cell {
	e := entry{Versions: []Version{v}, Context: s.context(old), sum: old.sum, at: hashedKey{keyHash, old.ownedKey(old.key())}}
	c := s.replace(old, &e)
	if c != old {
		s.trie.change(e.at, c)
		s.cache.Replace(e.at.key, old, c)
	}
	return c
}

// AllInMemory is All, but yields nil for the versions of a key whose value is out of memory.
func (r *Replica) AllInMemory() iter.Seq2[string, []Version] {
	return func(yield func(string, []Version) bool) {
		var rooms slab[[1]Version]
		visit := func(key string, c *cell) bool {
			if c.isSpilled() {
				return yield(key, nil)
			}
			versions := r.objects.versions(c, rooms.one())
			return IsAbsent(versions) || yield(key, versions)
		}
		if r.options.Ordered {
			r.objects.ascendKeys("", func(key string) bool { return visit(key, r.objects.trie.find(hashed(key))) })
			return
		}
		r.objects.trie.each(func(k slot) bool { return visit(k.key(), k.cell) })
	}
}

// dotsOfKey returns the dots of a key's versions, without reading a spilled value.
func (r *Replica) dotsOfKey(key string) []clock.Dot {
	if s, ok := r.Spilled(key); ok {
		return []clock.Dot{s.Dot()}
	}
	return dotsOf(r.Get(key))
}

// SpilledMemoryOf is MemoryOf for a table whose values may leave memory. It also returns the bytes that leave.
func SpilledMemoryOf(key string, vs []Version, o Options) (memory, spilled int64) {
	if len(vs) == 1 && len(vs[0].Value) >= MinSpilledBytes {
		vs, spilled = slices.Clone(vs), int64(len(vs[0].Value))
		vs[0].Value = vs[0].Value[:locatorSize]
	}
	return MemoryOf(key, vs, o), spilled
}

// maxRemovedBytes bounds the spilled values that come back as bases for late writes when their keys are deleted.
const maxRemovedBytes = 256 << 10

// dropsSpilled reports whether a change does not keep the value that it replaces. A node returns after most documents
// were deleted, and one call removes them all. They would not fit into its memory.
func (r *Replica) dropsSpilled(old *entry, next []Version) bool {
	return old.cell.isSpilled() && r.isOneOfManyRemovals(old.at.key, next)
}

func (r *Replica) isOneOfManyRemovals(key string, next []Version) bool {
	edits := &r.threeWay.edits
	return IsAbsent(next) && !edits.Has(key) && edits.OverwrittenBytes() > maxRemovedBytes
}
