package ghost

import (
	"math/bits"
	"slices"
)

// Set is a bit set of the events of one story, by index. It is immutable, so it can be shared. The
// zero value is empty.
type Set []uint64

// fewWords is a set length that is enough for nearly any story.
const fewWords = 4

// Has reports whether the event is in the set.
func (s Set) Has(event int) bool {
	return event/64 < len(s) && s[event/64]&(1<<(event%64)) != 0
}

// And returns the union of the two sets.
func (s Set) And(other Set) Set {
	if s.Covers(other) {
		return s
	}
	out := make(Set, max(len(s), len(other)))
	copy(out, s)
	for i, word := range other {
		out[i] |= word
	}
	return out
}

// With returns the set with one more event.
func (s Set) With(event int) Set {
	if s.Has(event) {
		return s
	}
	out := make(Set, max(len(s), event/64+1))
	copy(out, s)
	out[event/64] |= 1 << (event % 64)
	return out
}

// Without returns the events that are not in other.
func (s Set) Without(other Set) Set {
	out := slices.Clone(s)
	out.remove(other)
	return out
}

// remove deletes events in place, from a set that has not been shared yet.
func (s Set) remove(other Set) {
	for i := range min(len(s), len(other)) {
		s[i] &^= other[i]
	}
}

// Covers reports whether all events of other are in the set.
func (s Set) Covers(other Set) bool {
	for i, word := range other {
		if i < len(s) {
			word &^= s[i]
		}
		if word != 0 {
			return false
		}
	}
	return true
}

// Events returns the indexes in the set, in ascending order.
func (s Set) Events() []int { return slices.Collect(s.all) }

func (s Set) all(yield func(int) bool) {
	for i, word := range s {
		for ; word != 0; word &= word - 1 {
			if !yield(i*64 + bits.TrailingZeros64(word)) {
				return
			}
		}
	}
}
