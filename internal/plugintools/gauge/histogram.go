package gauge

import (
	"math"
	"math/bits"
)

// Each power of two has 1<<precision buckets of equal width, so the relative error is at most 1/32.
const (
	precision  = 5
	numBuckets = (64 - precision + 1) << precision
)

// Histogram estimates quantiles in constant space. Its zero value is empty.
type Histogram struct {
	buckets [numBuckets]uint64
	count   uint64
	highest uint64
}

// Add counts a number. Not safe for concurrent use.
func (h *Histogram) Add(v uint64) { h.AddMany(v, 1) }

// AddMany counts v the given number of times.
func (h *Histogram) AddMany(v, times uint64) {
	if times > 0 {
		h.buckets[bucketOf(v)] += times
		h.count += times
		h.highest = max(h.highest, v)
	}
}

func (h *Histogram) merge(other *Histogram) {
	for i, n := range other.buckets {
		h.buckets[i] += n
	}
	h.count += other.count
	h.highest = max(h.highest, other.highest)
}

// Quantile returns the given percentile, rounded up to the end of its bucket.
func (h *Histogram) Quantile(percent float64) uint64 {
	want := uint64(math.Ceil(float64(h.count) * percent / 100))
	seen := uint64(0)
	for i, n := range h.buckets {
		if seen += n; seen >= want && n > 0 {
			return min(lastOf(i), h.highest)
		}
	}
	return h.highest
}

// bucketOf is the bucket of v: numbers below 1<<precision have one each.
func bucketOf(v uint64) int {
	shift := max(0, bits.Len64(v)-precision-1)
	return shift<<precision + int(v>>shift)
}

// lastOf is the largest number in bucket i.
func lastOf(i int) uint64 {
	shift := max(0, i>>precision-1)
	return (uint64(i-shift<<precision)+1)<<shift - 1
}
