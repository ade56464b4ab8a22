// Package keyed provides a hash index over the entries of a log or a queue, whose contents change
// with every write. Unlike a Go map, an [Index] does a lookup and an update in one probe, removes
// an entry without hashing its key again, and shrinks when entries are removed.
package keyed

import "hash/maphash"

const (
	// minSlots is the initial and minimum size of an index.
	minSlots = 8
	// maxSlotsPerKey is the ratio of slots to keys above which an index shrinks.
	maxSlotsPerKey = 16
)

// Hash is the hash of a key in one Index. It is never 0. As in a Go map it is randomly seeded, so
// that nobody can choose colliding keys.
type Hash uint32

// Index maps each key to one value. It does not store the keys: the caller passes a function that
// reports whether a value belongs to the key. The zero Index is empty and ready to use, and calls
// of Find may run concurrently. It is a hash table with linear probing (Knuth, TAOCP 6.4,
// algorithms L and R).
type Index[V comparable] struct {
	slots []slot[V] // the length is a power of two; at least a quarter are free
	count int
	peak  int // the greatest length of slots so far
	seed  maphash.Seed
}

type slot[V comparable] struct {
	hash  Hash // 0 while the slot is free
	value V
}

// Len returns the number of keys.
func (x *Index[V]) Len() int { return x.count }

// Find returns the value of a key, or the zero value.
func (x *Index[V]) Find(key string, is func(V) bool) (v V) {
	if x.count == 0 {
		return v
	}
	return x.slots[x.seek(x.hash(key), is)].value
}

// Enter returns a pointer to the key's value, which is valid until the index next changes, and the
// key's hash. For a new key the value is zero, and the caller must set it.
func (x *Index[V]) Enter(key string, is func(V) bool) (*V, Hash) {
	switch {
	case x.slots == nil:
		x.slots, x.seed = make([]slot[V], minSlots), maphash.MakeSeed()
	case 4*x.count >= 3*len(x.slots):
		x.grow()
	}
	h := x.hash(key)
	s := &x.slots[x.seek(h, is)]
	if s.hash == 0 {
		s.hash = h
		x.count++
	}
	return &s.value, h
}

// Replace replaces the value old with next and reports whether old was found. h is the hash that
// Enter returned. If next is the zero value, the key is removed.
func (x *Index[V]) Replace(h Hash, old, next V) bool {
	var none V
	switch i := x.seek(h, func(v V) bool { return v == old }); {
	case x.slots[i].hash == 0:
		return false
	case next == none:
		x.remove(i)
	default:
		x.slots[i].value = next
	}
	return true
}

// Clear removes all keys.
func (x *Index[V]) Clear() {
	if x.count = 0; len(x.slots) > minSlots {
		x.slots = make([]slot[V], minSlots)
	}
	clear(x.slots)
}

func (x *Index[V]) hash(key string) Hash { return Hash(maphash.String(x.seed, key)) | 1<<31 }

// seek returns the index of the matching slot, or of the free slot that ends the probe.
func (x *Index[V]) seek(h Hash, is func(V) bool) int {
	mask := len(x.slots) - 1
	for i := int(h) & mask; ; i = (i + 1) & mask {
		if s := &x.slots[i]; s.hash == 0 || s.hash == h && is(s.value) {
			return i
		}
	}
}

// remove frees a slot and shifts back the entries whose probes would otherwise stop there.
func (x *Index[V]) remove(free int) {
	mask := len(x.slots) - 1
	for i := (free + 1) & mask; x.slots[i].hash != 0; i = (i + 1) & mask {
		if (i-int(x.slots[i].hash))&mask >= (i-free)&mask {
			x.slots[free], free = x.slots[i], i
		}
	}
	x.slots[free] = slot[V]{}
	if x.count--; len(x.slots) > max(minSlots, maxSlotsPerKey*x.count) {
		x.resize(max(minSlots, len(x.slots)/8))
	}
}

// grow doubles the table, or grows it up to eightfold towards its earlier peak, for an index that
// fills and empties in waves.
func (x *Index[V]) grow() {
	x.resize(min(max(x.peak, 2*len(x.slots)), 8*len(x.slots)))
	x.peak = max(x.peak, len(x.slots))
}

func (x *Index[V]) resize(size int) {
	old := x.slots
	x.slots = make([]slot[V], size)
	for _, s := range old {
		if s.hash != 0 {
			x.slots[x.seek(s.hash, func(V) bool { return false })] = s
		}
	}
}
