package scratch

import "math"

const (
	// unitBytes is the unit of allocation. The bitmap takes half a megabyte for each gigabyte.
	unitBytes = 256
	// blockUnits is the usual block of a file system.
	blockUnits = 4096 / unitBytes
	wordUnits  = 64
	// searchSteps bounds the search for one place, beyond the size of that place.
	searchSteps = 4096
)

func unitsOf(bytes int) int64 { return int64(bytes+unitBytes-1) / unitBytes }

// bitmap allocates runs of units by next fit.
type bitmap struct {
	words []uint64
	// end is the size of the file, and next is where the search continues.
	end, next, numTaken int64
}

// take returns the first of n consecutive units, which are now taken.
func (b *bitmap) take(n int64) int64 {
	first, isFound := b.search(n)
	if !isFound {
		first = b.end
		b.end += n
		b.words = append(b.words, make([]uint64, int(b.end/wordUnits)+1-len(b.words))...)
	}
	for i := first; i < first+n; i++ {
		b.words[i/wordUnits] |= 1 << (i % wordUnits)
	}
	b.numTaken += n
	return first
}

// search looks for n free units, unless the file is so full that this would rarely succeed.
func (b *bitmap) search(n int64) (first int64, isFound bool) {
	if b.end-b.numTaken < max(n, b.end/16) {
		return 0, false
	}
	first = b.next
	for left := searchSteps + n; left > 0 || first < b.next; left-- {
		switch {
		case b.next >= b.end:
			b.next, first = 0, 0
		case b.words[b.next/wordUnits] == math.MaxUint64:
			b.next += wordUnits - b.next%wordUnits
			first = b.next
		case b.isTaken(b.next):
			b.next++
			first = b.next
		default:
			b.next++
		}
		if b.next-first == n {
			return first, true
		}
	}
	return 0, false
}

func (b *bitmap) isTaken(i int64) bool { return b.words[i/wordUnits]&(1<<(i%wordUnits)) != 0 }

func (b *bitmap) release(first, n int64) {
	for i := first; i < first+n; i++ {
		b.words[i/wordUnits] &^= 1 << (i % wordUnits)
	}
	b.numTaken -= n
}

// widen adds the free units up to the ends of their blocks to a range. A hole frees only whole blocks.
func (b *bitmap) widen(from, until int64) (_, _ int64) {
	for from%blockUnits != 0 && !b.isTaken(from-1) {
		from--
	}
	for until%blockUnits != 0 && !b.isTaken(until) {
		until++
	}
	return from, until
}
