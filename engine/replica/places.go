package replica

import (
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"slices"
	"strings"
)

const (
	trieFanout = 16  // branches of a node, and parts of a span
	trieBits   = 4   // bits of a place that choose the branch
	leafKeys   = 512 // a leaf that grows beyond this becomes a node
	fewKeys    = 128 // a node with fewer becomes a leaf
)

// hashKey returns the key's place: the hash by which repair orders the keys, the same at every node. The order of the keys themselves would need an
// ordered index in every table, and ranges of it would fill unevenly. The hash is one of which nobody can make many keys of one place: each of
// those would cost a look at all others.
func hashKey(key string) uint64 {
	var buf [128]byte
	sum := sha256.Sum256(append(buf[:0], key...))
	return binary.BigEndian.Uint64(sum[:])
}

// span is a range of places: those whose first bits are the first bits of lo. bits is a multiple of trieBits.
type span struct {
	lo   uint64
	bits int
}

// hi returns the last place of the span.
func (s span) hi() uint64 {
	if s.bits == 0 {
		return 1<<64 - 1
	}
	return s.lo | (1<<(64-s.bits) - 1)
}

func (s span) has(keyHash uint64) bool {
	return s.lo <= keyHash && keyHash <= s.hi()
}

// part returns the i-th of the spans that s consists of.
func (s span) part(i int) span {
	return span{lo: s.lo | uint64(i)<<(64-s.bits-trieBits), bits: s.bits + trieBits}
}

// branch returns which part of a span of so many bits has the place.
func branch(keyHash uint64, bits int) int {
	return int(keyHash >> (64 - trieBits - bits) % trieFanout)
}

// hashedKey is a key with its place.
type hashedKey struct {
	keyHash uint64
	key     string
}

func hashed(key string) hashedKey { return hashedKey{hashKey(key), key} }

func (k hashedKey) isBefore(other hashedKey) bool {
	return k.keyHash < other.keyHash || k.keyHash == other.keyHash && k.key < other.key
}

// hashTrie is all keys of which something is stored, by place: a trie that knows the number of keys and
// the sum of the low halves of their fingerprints of every span. Its leaves are large, so that the nodes
// are few and stay in the processor's cache. Repair compares and walks spans with it.
type hashTrie struct {
	count int
	sum   uint64
	keys  leaf // unless there are nodes
	nodes *[trieFanout]hashTrie
}

// leaf returns the leaf of a place, and how many bits lead there.
func (p *hashTrie) leaf(keyHash uint64) (leaf *hashTrie, bits int) {
	for ; p.nodes != nil; bits += trieBits {
		p = &p.nodes[branch(keyHash, bits)]
	}
	return p, bits
}

// updatePath is leaf, and adds to the counts and sums on its way.
func (p *hashTrie) updatePath(keyHash uint64, count int, sum uint64) (leaf *hashTrie, bits int) {
	for ; ; bits += trieBits {
		p.count += count
		p.sum += sum
		if p.nodes != nil && p.count < fewKeys {
			p.collapse(bits)
		}
		if p.nodes == nil {
			return p, bits
		}
		p = &p.nodes[branch(keyHash, bits)]
	}
}

// find returns the cell of a key, nil for none.
func (p *hashTrie) find(k hashedKey) *cell {
	leaf, bits := p.leaf(k.keyHash)
	if i, found := leaf.keys.search(k, bits); found {
		return leaf.keys[i].cell
	}
	return nil
}

// findWhere returns the first cell at a place for which is is true, nil for none.
func (p *hashTrie) findWhere(keyHash uint64, is func(*cell) bool) *cell {
	leaf, bits := p.leaf(keyHash)
	for i := leaf.keys.seek(keyHash, bits); i < len(leaf.keys) && leaf.keys[i].keyHash == keyHash; i++ {
		if c := leaf.keys[i].cell; c != nil && is(c) {
			return c
		}
	}
	return nil
}

// put adds a key that is not there. For actual see split.
func (p *hashTrie) put(k slot, actual func(*cell) uint64) {
	leaf, bits := p.updatePath(k.keyHash, 1, k.sum[1])
	if leaf.keys.isTight(leaf.count) {
		leaf.keys = spread(leaf.keys, leaf.count, bits)
	}
	leaf.keys.insert(k, bits)
	if leaf.count > leafKeys && bits < 64 {
		leaf.split(bits, actual)
	}
}

// split turns a leaf into a node. If a stored fingerprint has broken, the parts get their sums from
// actual, which computes them anew.
func (p *hashTrie) split(bits int, actual func(*cell) uint64) {
	isIntact := p.sumError() == 0
	keys := slices.DeleteFunc(p.keys, slot.isFree)
	p.keys, p.nodes = nil, &[trieFanout]hashTrie{}
	for _, k := range keys {
		part, sum := &p.nodes[branch(k.keyHash, bits)], k.sum[1]
		if !isIntact {
			sum = actual(k.cell)
		}
		part.count++
		part.sum += sum
	}
	for i := range p.nodes {
		part := &p.nodes[i]
		part.keys, keys = spread(keys[:part.count], part.count, bits+trieBits), keys[part.count:]
	}
}

// sumError returns what the sum of a leaf has beyond the stored fingerprints: 0 unless memory broke.
func (p *hashTrie) sumError() uint64 {
	sum := p.sum
	for _, k := range p.keys {
		if !k.isFree() {
			sum -= k.sum[1]
		}
	}
	return sum
}

// change gives a key that is there another cell, whose fingerprint is greater by so much.
func (p *hashTrie) change(k hashedKey, c *cell, by uint64) {
	leaf, bits := p.updatePath(k.keyHash, 0, by)
	i, _ := leaf.keys.search(k, bits)
	leaf.keys[i].cell = c
}

// remove takes out a key that is there, with its fingerprint.
func (p *hashTrie) remove(k hashedKey, sum uint64) {
	leaf, bits := p.updatePath(k.keyHash, -1, -sum)
	i, _ := leaf.keys.search(k, bits)
	if leaf.keys[i].cell = nil; leaf.count < len(leaf.keys)/3 {
		leaf.keys = spread(leaf.keys, leaf.count, bits)
	}
}

// collapse turns a node with few keys into a leaf.
func (p *hashTrie) collapse(bits int) {
	keys := make([]slot, 0, fewKeys)
	p.each(func(k slot) bool {
		keys = append(keys, k)
		return true
	})
	p.keys, p.nodes = spread(keys, len(keys), bits), nil
}

// descend returns the node of the span, or the leaf that has its keys among others, and which of the two.
func (p *hashTrie) descend(s span) (node *hashTrie, isExact bool) {
	bits := 0
	for ; bits < s.bits && p.nodes != nil; bits += trieBits {
		p = &p.nodes[branch(s.lo, bits)]
	}
	return p, bits == s.bits
}

// within yields the keys of the span, in order.
func (p *hashTrie) within(s span) iter.Seq[slot] {
	return func(yield func(slot) bool) {
		p.ascend(s.lo, func(k slot) bool { return s.has(k.keyHash) && yield(k) })
	}
}

// total returns the number of the span's keys and the sum of their fingerprints.
func (p *hashTrie) total(s span) (count int, sum uint64) {
	if node, isExact := p.descend(s); isExact {
		return node.count, node.sum
	}
	for k := range p.within(s) {
		count, sum = count+1, sum+k.sum[1]
	}
	return count, sum
}

// parts returns the sums of the span's parts.
func (p *hashTrie) parts(s span) (sums [trieFanout]uint64) {
	if node, _ := p.descend(s); node.nodes != nil {
		for i := range sums {
			sums[i] = node.nodes[i].sum
		}
		return sums
	}
	for k := range p.within(s) {
		sums[branch(k.keyHash, s.bits)] += k.sum[1]
	}
	return sums
}

// withSum returns the key of the span that has the fingerprint, if there is one.
func (p *hashTrie) withSum(s span, sum uint64) (key string, found bool) {
	for k := range p.within(s) {
		if k.sum[1] == sum {
			return strings.Clone(k.key()), true
		}
	}
	return "", false
}

// each yields all keys, in order.
func (p *hashTrie) each(yield func(slot) bool) { p.ascend(0, yield) }

// ascend yields the keys from a place on, in order, and reports whether it has come to the end.
func (p *hashTrie) ascend(from uint64, yield func(slot) bool) bool { return p.ascendAt(0, from, yield) }

func (p *hashTrie) ascendAt(bits int, from uint64, yield func(slot) bool) bool {
	if p.nodes == nil {
		i := p.keys.seek(from, bits)
		return !slices.ContainsFunc(p.keys[i:], func(k slot) bool { return !k.isFree() && !yield(k) })
	}
	for i := branch(from, bits); i < trieFanout; i, from = i+1, 0 {
		if !p.nodes[i].ascendAt(bits+trieBits, from, yield) {
			return false
		}
	}
	return true
}
