package replica

import (
	"slices"
	"strings"
)

// slot is a cell at its place. A free one has no cell, and a place that keeps its leaf sorted.
type slot struct {
	keyHash uint64
	*cell
}

func (k slot) isFree() bool         { return k.cell == nil }
func (k slot) hashedKey() hashedKey { return hashedKey{k.keyHash, k.key()} }

// leaf is the keys of a span, by place and then by key, with free slots between them. Places are spread
// evenly, so a key is close to where its place points, and a new one moves only a few others. The methods
// take the bits of the span.
type leaf []slot

// stride is how many slots a search passes at once where keys are not spread evenly, as during a transfer.
const stride = 16

// spread returns a leaf with the keys, which are sorted and n at most, and room for a third more.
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

// isTight reports whether so many keys leave too few slots free.
func (l leaf) isTight(n int) bool { return n > len(l)-len(l)/10 }

func (l leaf) estimate(keyHash uint64, bits int) int {
	return int((keyHash << bits >> 32) * uint64(len(l)) >> 32)
}

// search returns where a key is, or before which slot it would be.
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

// seek returns the first slot that is not before a place.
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

// insert adds a key that is not there, and moves its neighbours towards the nearest free slot.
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
