package replica

import (
	"math"
	"math/bits"
)

// internTable assigns small IDs, starting at 1, to values that many cells share. IDs are reference
// counted and reused.
type internTable[T any] struct {
	values []interned[T]
	free   []uint16
	last   uint16 // the most recently returned ID
}

type interned[T any] struct {
	value T
	users int
}

func (t *internTable[T]) isFull() bool { return len(t.values) == math.MaxInt16 && len(t.free) == 0 }

// withParity adds a parity bit to an ID, so that a single bit flip in a cell cannot turn it into
// another valid ID.
func withParity(n uint16) uint16 { return n<<1 | uint16(bits.OnesCount16(n)&1) }

// withoutParity is the inverse of withParity. It returns 0 if the parity is wrong.
func withoutParity(stored uint16) uint16 {
	if bits.OnesCount16(stored)&1 != 0 {
		return 0
	}
	return stored >> 1
}

// has reports whether an ID is in use. A cell holds an unused ID only if that is 0 or memory is
// corrupt.
func (t *internTable[T]) has(n uint16) bool {
	return n > 0 && int(n) <= len(t.values) && t.values[n-1].users > 0
}

// at returns the value for an ID as stored in a cell, or the zero value.
func (t *internTable[T]) at(stored uint16) (v T) {
	if n := withoutParity(stored); t.has(n) {
		v = t.values[n-1].value
	}
	return v
}

// share adds a reference to v and returns its ID. is reports whether a value equals v.
func (t *internTable[T]) share(v T, is func(T) bool) uint16 {
	for n := len(t.values); n > 0 && !is(t.at(withParity(t.last))); n-- {
		t.last = uint16(n)
	}
	return t.shareLast(v, is)
}

// shareLast is like share without the search: v gets a new ID unless it is the most recently shared
// value.
func (t *internTable[T]) shareLast(v T, is func(T) bool) uint16 {
	switch n := len(t.free); {
	case t.has(t.last) && is(t.at(withParity(t.last))):
	case n > 0:
		t.last, t.free = t.free[n-1], t.free[:n-1]
		t.values[t.last-1].value = v
	default:
		t.values = append(t.values, interned[T]{value: v})
		t.last = uint16(len(t.values))
	}
	t.values[t.last-1].users++
	return withParity(t.last)
}

// release drops one reference to an ID.
func (t *internTable[T]) release(stored uint16) {
	n := withoutParity(stored)
	if !t.has(n) {
		return
	}
	if t.values[n-1].users--; t.values[n-1].users > 0 {
		return
	}
	t.values[n-1] = interned[T]{}
	if t.free = append(t.free, n); len(t.free) == len(t.values) {
		t.values, t.free = emptied(t.values), emptied(t.free)
	}
}
