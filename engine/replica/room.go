package replica

import "slices"

const (
	// smallCap is the capacity up to which a slice is not worth freeing.
	smallCap = 8
	// slabSize limits how many items a slab allocates ahead.
	slabSize = 256
)

// emptied returns an empty slice, reusing the array of s if that is small.
func emptied[T any](s []T) []T {
	if cap(s) > smallCap {
		return nil
	}
	clear(s)
	return s[:0]
}

// doubled returns s with capacity for one more element. It doubles the capacity, whereas append
// grows a large slice by only a quarter.
func doubled[T any](s []T) []T {
	if len(s) < cap(s) {
		return s
	}
	return slices.Grow(s, len(s)+1)
}

// slab allocates items with similar lifetimes in blocks, which grow with demand.
type slab[T any] struct {
	block []T // its length is the number of items handed out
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

// reuse recycles the current block. The items handed out so far must no longer be in use.
func (s *slab[T]) reuse() {
	clear(s.block)
	s.block = s.block[:0]
}
