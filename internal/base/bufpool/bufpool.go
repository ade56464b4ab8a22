// Package bufpool reuses the buffers of large frames between nodes. Allocating, clearing and
// collecting such a buffer costs several times as much as copying a frame into it.
//
// Returning a buffer is optional. The pool holds only buffers that were in use recently, and the
// garbage collector empties it. All functions are safe for concurrent use.
package bufpool

import (
	"math/bits"
	"sync"
)

const (
	// Only buffers with at least minBytes and less than maxBytes are reused.
	minBytes = 8 << 10
	maxBytes = 1 << maxBits
	maxBits  = 20

	// slack is the spare capacity of a new buffer. A buffer usually comes back without its first
	// bytes, which held a header, and should still fit the next frame of the same size.
	slack = 1 << 10
)

// pools is indexed by the bit length of the capacity.
//
//nolint:gochecknoglobals // like the allocator, it serves the whole process.
var pools [maxBits + 1]sync.Pool

// Get returns a buffer of n bytes with arbitrary contents. Its capacity is at most 2n.
func Get(n int) []byte {
	if !isPooled(n) {
		return make([]byte, n)
	}
	if b, ok := poolOf(n).Get().(*[]byte); ok && cap(*b) >= n {
		return (*b)[:n]
	}
	return make([]byte, n, min(n+slack, 1<<bits.Len(uint(n))-1)) // so that Put chooses the same pool
}

// Put offers b for reuse, up to its capacity. It need not have come from Get. Nothing may read or
// write it afterwards.
func Put(b []byte) {
	if isPooled(cap(b)) {
		poolOf(cap(b)).Put(new(b))
	}
}

func isPooled(n int) bool { return minBytes <= n && n < maxBytes }

func poolOf(n int) *sync.Pool { return &pools[bits.Len(uint(n))] }
