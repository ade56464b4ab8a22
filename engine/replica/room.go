package replica

import "slices"

const (
	// smallCap is the number of things up to which the room of a list is not worth giving back.
	smallCap = 8
	// slabSize bounds how many things a slab allocates at once.
	slabSize = 256
)

// emptied returns an empty list, in the room of s if that is small.
func emptied[T any](s []T) []T {
	if cap(s) > smallCap {
		return nil
	}
	clear(s)
	return s[:0]
}

// doubled returns a list with room for one more. To a long one append adds only a quarter at a time.
func doubled[T any](s []T) []T {
	if len(s) < cap(s) {
		return s
	}
	return slices.Grow(s, len(s)+1)
}

// slab allocates things that go at about the same time together, the more at once the more it is asked.
type slab[T any] struct {
	block []T // its length is what has been taken
}

// take returns n zero values.
func (s *slab[T]) take(n int) []T {
	if n > cap(s.block)-len(s.block) {
		s.block = make([]T, 0, max(n, min(2*cap(s.block), slabSize)))
	}
	from := len(s.block)
	s.block = s.block[:from+n]
	return s.block[from : from+n : from+n]
}

func (s *slab[T]) one() *T { return &s.take(1)[0] }

// reuse lets the slab hand out again what nobody needs any more.
func (s *slab[T]) reuse() {
	clear(s.block)
	s.block = s.block[:0]
}
