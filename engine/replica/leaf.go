package replica

import (
	"slices"
	"strings"
)

// slot is a cell with its key hash. A free slot has no cell, and a hash that keeps the leaf sorted.
type slot struct {
	keyHash uint64
	*cell
}

func (k slot) isFree() bool         { return k.cell == nil }
func (k slot) hashedKey() hashedKey { return hashedKey{k.keyHash, k.key()} }

// leaf holds the keys of a span in a sorted array with gaps, ordered by hash and then by key.
// Hashes are uniform, so interpolation lands close to a key and an insertion moves only a few
// neighbours. The bits parameter of each method is the length of the span's prefix.
type leaf []slot

// stride is the step size with which seek crosses slots when keys are unevenly distributed, as they
// are during a transfer.
const stride = 16

// spread builds a leaf from at most n sorted keys, with a third as many slots again left free.
func spread(keys []slot, n, bits int) leaf {
	if n == 0 {
		return nil
	}
	l := slices.Grow(leaf(nil), n+n/3+2)
	l = l[:cap(l)]
	next := 0
	for _, k := range keys {
		if k.isFree() {
			continue
		}
		for at := min(l.estimate(k.keyHash, bits), len(l)-n); next < at; next++ {
			l[next].keyHash = k.keyHash
		}
		l[next], next, n = k, next+1, n-1
	}
	for ; next < len(l); next++ {
		l[next].keyHash = 1<<64 - 1
	}
	return l
}

// isTight reports whether n keys would leave too few free slots.
func (l leaf) isTight(n int) bool { return n > len(l)-len(l)/10 }

func (l leaf) estimate(keyHash uint64, bits int) int {
	return int((keyHash << bits >> 32) * uint64(len(l)) >> 32)
}

// search returns the index of a key, or its insertion point.
func (l leaf) search(k hashedKey, bits int) (i int, found bool) {
	for i = l.seek(k.keyHash, bits); i < len(l) && l[i].keyHash == k.keyHash; i++ {
		if l[i].isFree() {
			continue
		}
		if order := strings.Compare(l[i].key(), k.key); order >= 0 {
			return i, order == 0
		}
	}
	return i, false
}

// seek returns the index of the first slot whose hash is at least keyHash.
func (l leaf) seek(keyHash uint64, bits int) int {
	i := l.estimate(keyHash, bits)
	for far := i + stride; i < len(l) && l[i].keyHash < keyHash; {
		if i++; i > far {
			i = min(i+stride, len(l))
		}
	}
	for i > 0 && l[i-1].keyHash >= keyHash {
		i--
	}
	return i
}

// insert adds a new key, shifting its neighbours towards the nearest free slot.
func (l leaf) insert(k slot, bits int) {
	i, _ := l.search(k.hashedKey(), bits)
	for n := range len(l) {
		if free := i + n; free < len(l) && l[free].isFree() {
			copy(l[i+1:], l[i:free])
			l[i] = k
			return
		}
		if free := i - 1 - n; free >= 0 && l[free].isFree() {
			copy(l[free:], l[free+1:i])
			l[i-1] = k
			return
		}
	}
	panic("replica: a leaf has no free slot")
}
