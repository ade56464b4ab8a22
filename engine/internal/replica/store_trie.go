package replica

import (
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"slices"
	"strings"
)

const (
	trieFanout = 16  // children of an inner node, and subspans of a span
	trieBits   = 4   // hash bits consumed per level
	leafKeys   = 512 // a leaf with more keys is split
	fewKeys    = 128 // an inner node with fewer keys becomes a leaf
)

// hashKey returns the hash by which all nodes order keys for repair. Ordering by the keys
// themselves would need a sorted index in every table, and its ranges would fill unevenly. The hash
// is cryptographic so that nobody can construct many colliding keys, each of which would cost a
// scan of the others.
func hashKey(key string) uint64 {
	var buf [128]byte
	sum := sha256.Sum256(append(buf[:0], key...))
	return binary.BigEndian.Uint64(sum[:])
}

// span is the range of key hashes that share their first bits bits with lo. bits is a multiple of
// trieBits.
type span struct {
	lo   uint64
	bits int
}

// hi returns the last hash in the span.
func (s span) hi() uint64 {
	if s.bits == 0 {
		return 1<<64 - 1
	}
	return s.lo | (1<<(64-s.bits) - 1)
}

func (s span) has(keyHash uint64) bool {
	return s.lo <= keyHash && keyHash <= s.hi()
}

// part returns the i-th subspan.
func (s span) part(i int) span {
	return span{lo: s.lo | uint64(i)<<(64-s.bits-trieBits), bits: s.bits + trieBits}
}

// branch returns the index of the subspan that contains keyHash, in a span with the given prefix
// length.
func branch(keyHash uint64, bits int) int {
	return int(keyHash >> (64 - trieBits - bits) % trieFanout)
}

// hashedKey is a key with its hash.
type hashedKey struct {
	keyHash uint64
	key     string
}

func hashed(key string) hashedKey { return hashedKey{hashKey(key), key} }

func (k hashedKey) isBefore(other hashedKey) bool {
	return k.keyHash < other.keyHash || k.keyHash == other.keyHash && k.key < other.key
}

// hashTrie indexes all stored keys by hash. Each node keeps the number of keys below it and the sum
// of the low 64 bits of their fingerprints, so the trie also serves as the Merkle tree for repair
// and the audit. Leaves are large, so that the inner nodes are few and stay in the CPU cache.
type hashTrie struct {
	count int
	sum   uint64
	keys  leaf // used only if nodes is nil
	nodes *[trieFanout]hashTrie
}

// leaf returns the leaf for a hash and the length of its prefix in bits.
func (t *hashTrie) leaf(keyHash uint64) (leaf *hashTrie, bits int) {
	for ; t.nodes != nil; bits += trieBits {
		t = &t.nodes[branch(keyHash, bits)]
	}
	return t, bits
}

// updatePath is like leaf, but also adds count and sum to every node on the path.
func (t *hashTrie) updatePath(keyHash uint64, count int, sum uint64) (leaf *hashTrie, bits int) {
	for ; ; bits += trieBits {
		t.count += count
		t.sum += sum
		if t.nodes != nil && t.count < fewKeys {
			t.collapse(bits)
		}
		if t.nodes == nil {
			return t, bits
		}
		t = &t.nodes[branch(keyHash, bits)]
	}
}

// find returns the key's cell, or nil.
func (t *hashTrie) find(k hashedKey) *cell {
	leaf, bits := t.leaf(k.keyHash)
	if i, found := leaf.keys.search(k, bits); found {
		return leaf.keys[i].cell
	}
	return nil
}

// findWhere returns the first cell with the given hash that satisfies is, or nil.
func (t *hashTrie) findWhere(keyHash uint64, is func(*cell) bool) *cell {
	leaf, bits := t.leaf(keyHash)
	for i := leaf.keys.seek(keyHash, bits); i < len(leaf.keys) && leaf.keys[i].keyHash == keyHash; i++ {
		if c := leaf.keys[i].cell; c != nil && is(c) {
			return c
		}
	}
	return nil
}

// put adds a new key. See split for actual.
func (t *hashTrie) put(k slot, actual func(*cell) uint64) {
	leaf, bits := t.updatePath(k.keyHash, 1, k.sum[1])
	if leaf.keys.isTight(leaf.count) {
		leaf.keys = spread(leaf.keys, leaf.count, bits)
	}
	leaf.keys.insert(k, bits)
	if leaf.count > leafKeys && bits < 64 {
		leaf.split(bits, actual)
	}
}

// split turns a leaf into an inner node. If a stored fingerprint is corrupt, the children's sums
// are computed with actual, which hashes a cell again.
func (t *hashTrie) split(bits int, actual func(*cell) uint64) {
	isIntact := t.sumError() == 0
	keys := slices.DeleteFunc(t.keys, slot.isFree)
	t.keys, t.nodes = nil, &[trieFanout]hashTrie{}
	for _, k := range keys {
		part, sum := &t.nodes[branch(k.keyHash, bits)], k.sum[1]
		if !isIntact {
			sum = actual(k.cell)
		}
		part.count++
		part.sum += sum
	}
	for i := range t.nodes {
		part := &t.nodes[i]
		part.keys, keys = spread(keys[:part.count], part.count, bits+trieBits), keys[part.count:]
	}
}

// sumError returns the difference between a leaf's sum and the sum of its stored fingerprints. It
// is 0 unless memory is corrupt.
func (t *hashTrie) sumError() uint64 {
	sum := t.sum
	for _, k := range t.keys {
		if !k.isFree() {
			sum -= k.sum[1]
		}
	}
	return sum
}

// change replaces the cell of an existing key. The caller updates the sums.
func (t *hashTrie) change(k hashedKey, c *cell) {
	leaf, bits := t.leaf(k.keyHash)
	i, _ := leaf.keys.search(k, bits)
	leaf.keys[i].cell = c
}

// remove deletes an existing key whose fingerprint was counted as sum.
func (t *hashTrie) remove(k hashedKey, sum uint64) {
	leaf, bits := t.updatePath(k.keyHash, -1, -sum)
	i, _ := leaf.keys.search(k, bits)
	if leaf.keys[i].cell = nil; leaf.count < len(leaf.keys)/3 {
		leaf.keys = spread(leaf.keys, leaf.count, bits)
	}
}

// collapse turns an inner node with few keys into a leaf.
func (t *hashTrie) collapse(bits int) {
	keys := make([]slot, 0, fewKeys)
	t.each(func(k slot) bool {
		keys = append(keys, k)
		return true
	})
	t.keys, t.nodes = spread(keys, len(keys), bits), nil
}

// descend returns the span's own node (isExact), or else the leaf that contains the span.
func (t *hashTrie) descend(s span) (node *hashTrie, isExact bool) {
	bits := 0
	for ; bits < s.bits && t.nodes != nil; bits += trieBits {
		t = &t.nodes[branch(s.lo, bits)]
	}
	return t, bits == s.bits
}

// within yields the keys of the span, in order.
func (t *hashTrie) within(s span) iter.Seq[slot] {
	return func(yield func(slot) bool) {
		t.ascend(s.lo, func(k slot) bool { return s.has(k.keyHash) && yield(k) })
	}
}

// total returns the number of keys in the span and the sum of their fingerprints.
func (t *hashTrie) total(s span) (count int, sum uint64) {
	if node, isExact := t.descend(s); isExact {
		return node.count, node.sum
	}
	for k := range t.within(s) {
		count, sum = count+1, sum+k.sum[1]
	}
	return count, sum
}

// parts returns the sums of the subspans.
func (t *hashTrie) parts(s span) (sums [trieFanout]uint64) {
	if node, _ := t.descend(s); node.nodes != nil {
		for i := range sums {
			sums[i] = node.nodes[i].sum
		}
		return sums
	}
	for k := range t.within(s) {
		sums[branch(k.keyHash, s.bits)] += k.sum[1]
	}
	return sums
}

// withSum returns the key in the span that has the given fingerprint, if there is one.
func (t *hashTrie) withSum(s span, sum uint64) (key string, found bool) {
	for k := range t.within(s) {
		if k.sum[1] == sum {
			return strings.Clone(k.key()), true
		}
	}
	return "", false
}

// each yields all keys, in order.
func (t *hashTrie) each(yield func(slot) bool) { t.ascend(0, yield) }

// ascend yields the keys in order, starting at the hash from, and reports whether it reached the
// end.
func (t *hashTrie) ascend(from uint64, yield func(slot) bool) bool { return t.ascendAt(0, from, yield) }

func (t *hashTrie) ascendAt(bits int, from uint64, yield func(slot) bool) bool {
	if t.nodes == nil {
		i := t.keys.seek(from, bits)
		return !slices.ContainsFunc(t.keys[i:], func(k slot) bool { return !k.isFree() && !yield(k) })
	}
	for i := branch(from, bits); i < trieFanout; i, from = i+1, 0 {
		if !t.nodes[i].ascendAt(bits+trieBits, from, yield) {
			return false
		}
	}
	return true
}

// slot is a cell with its key hash. A free slot has no cell, and a hash that keeps the leaf sorted.
type slot struct {
	keyHash uint64
	*cell
}

func (k slot) isFree() bool { return k.cell == nil }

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
