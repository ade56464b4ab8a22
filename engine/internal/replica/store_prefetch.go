package replica

import (
	"runtime"
	"slices"
)

const (
	// prefetchKeys is the number of cells that are fetched from memory together.
	prefetchKeys = 32
	// cacheLineBytes is the unit in which processors fetch memory.
	cacheLineBytes = 64
)

// ascendPrefetching is ascend for a caller that reads the values of many keys. Neighbours in hash
// order are scattered over the heap, so such a caller would mostly wait for one cache miss after
// another.
func (t *hashTrie) ascendPrefetching(from uint64, yield func(slot) bool) bool {
	batch := make([]slot, 0, prefetchKeys)
	flush := func() bool {
		prefetch(batch)
		stopped := slices.ContainsFunc(batch, func(k slot) bool { return !yield(k) })
		batch = batch[:0]
		return !stopped
	}
	return t.ascend(from, func(k slot) bool {
		batch = append(batch, k)
		return len(batch) < prefetchKeys || flush()
	}) && flush()
}

// prefetch loads cells and their values into the cache. Go has no instruction for that, but the
// processor overlaps the misses of a loop that does nothing except read.
func prefetch(keys []slot) {
	var sum byte
	for _, k := range keys {
		sum += k.flags
	}
	for _, k := range keys {
		value := k.inlineValue()
		for i := len(value) - 1; i >= 0; i -= cacheLineBytes {
			sum += value[i]
		}
	}
	runtime.KeepAlive(sum) // or the compiler would drop the reads
}
