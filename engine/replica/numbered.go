package replica

import (
	"math"
	"math/bits"
)

// internTable gives small numbers, from 1, to values that many cells share, for as long as any does.
type internTable[T any] struct {
	values []interned[T]
	free   []uint16
	last   uint16 // the number that was given last
}

type interned[T any] struct {
	value T
	users int
}

func (t *internTable[T]) isFull() bool { return len(t.values) == math.MaxInt16 && len(t.free) == 0 }

// withParity is a number as cells have it, so that no flipped bit makes another one of it.
func withParity(n uint16) uint16 { return n<<1 | uint16(bits.OnesCount16(n)&1) }

// withoutParity is the reverse; 0 for what has broken.
func withoutParity(stored uint16) uint16 {
	if bits.OnesCount16(stored)&1 != 0 {
		return 0
	}
	return stored >> 1
}

// has reports whether a number is in use. Cells name others only for none, or when memory broke.
func (t *internTable[T]) has(n uint16) bool {
	return n > 0 && int(n) <= len(t.values) && t.values[n-1].users > 0
}

// at returns the value with a number, or the zero value.
func (t *internTable[T]) at(stored uint16) (v T) {
	if n := withoutParity(stored); t.has(n) {
		v = t.values[n-1].value
	}
	return v
}

// share returns the number of v for one more user. The function tells whether a value is v.
func (t *internTable[T]) share(v T, is func(T) bool) uint16 {
	for n := len(t.values); n > 0 && !is(t.at(withParity(t.last))); n-- {
		t.last = uint16(n)
	}
	return t.shareLast(v, is)
}

// shareLast is share without a search: v gets another number unless it was the last to get one.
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

// release takes one user from a number.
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
