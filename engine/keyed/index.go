// Package keyed finds by key what a log or a queue holds. Such content comes and goes with every
// write. Unlike a map, an Index finds and replaces in one look, removes without reading the key, and
// gives back the room of what has gone.
package keyed

import "hash/maphash"

const (
	// minSlots is the size at which an index begins, and below which it does not shrink.
	minSlots = 8
	// maxSlotsPerKey is how many slots an index may have for each value.
	maxSlotsPerKey = 16
)

// Hash is what one Index makes of a key; never 0. It differs from run to run, as with a map, so that
// nobody can choose keys that collide.
type Hash uint32

// Index has at most one value for each key. It keeps no keys: the caller tells with a function
// whether a value is that of the key. The zero Index is empty and ready; calls of Find may run side
// by side. It is a table with linear probing (Knuth, TAOCP 6.4, algorithms L and R).
type Index[V comparable] struct {
	slots []slot[V] // a power of two, of which a quarter or more is free
	count int
	peak  int // the most slots that it has had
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

// Enter returns where the value of a key is, until the next change of the index. A key that is new
// has the zero value, which the caller must replace.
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

// Replace puts next in the place of a value, whose hash Enter has told, and reports whether that was
// there. The zero value as next removes the key.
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

// seek returns the slot of a value, or the free one at which the search ends.
func (x *Index[V]) seek(h Hash, is func(V) bool) int {
	mask := len(x.slots) - 1
	for i := int(h) & mask; ; i = (i + 1) & mask {
		if s := &x.slots[i]; s.hash == 0 || s.hash == h && is(s.value) {
			return i
		}
	}
}

// remove frees a slot, and moves up the values whose search would end there too early.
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

// grow doubles the slots. An index that fills and empties in waves takes longer steps.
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
