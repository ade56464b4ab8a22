// Package keycache provides a set-associative cache that stands in front of a slower index of keys.
//
// A key hashes to one bucket, which fills a CPU cache line with seven pointers and a byte of the
// hash of each. A full bucket evicts a key, so no choice of keys makes a call do more work; at worst
// the caller has to ask its index. The hash is randomly seeded, so whether a key is found must affect
// nothing but speed.
//
// The cache has room for about as many keys as the index, at nine bytes each. It is never rehashed:
// when the index has grown or shrunk too much, the cache is discarded, and lookups fill a new one. A
// large index gets one only after many lookups, so one that is rarely read pays no memory for it.
package keycache

import (
	"hash/maphash"
	"math/bits"
	"sync/atomic"
)

const (
	// ways is the number of keys in a bucket.
	ways = 7
	// maxSpareKeys limits the extra room of a cache. Buckets fill unevenly, so without any, one key
	// in seven does not fit.
	maxSpareKeys = 1024
	// SmallKeys is the size of the largest index that gets a cache at once. That takes about 160 KiB.
	SmallKeys = 1 << 14
	// A larger index gets a cache after one Add for every keysPerMiss of its keys.
	keysPerMiss = 64
)

// Cache maps keys to pointers without storing the keys. The zero Cache is empty and ready to use.
// Find and Add may run concurrently, as under a read lock; the other methods need exclusive access.
type Cache[T any] struct {
	table  atomic.Pointer[table[T]] // nil until an Add creates it
	misses atomic.Int64             // the calls of Add that found no table since one was last created
}

type table[T any] struct {
	seed    maphash.Seed
	buckets []bucket[T]
}

// bucket holds the values of up to ways keys. Concurrent calls of Add may leave a value under the
// wrong tag or in two places, which causes nothing worse than a miss.
type bucket[T any] struct {
	// tags has a byte for each value, 0 if it is free. The highest byte counts evictions.
	tags   atomic.Uint64
	values [ways]atomic.Pointer[T]
}

// Find returns the value of the key, that of some other key, or nil. The caller must check which.
func (c *Cache[T]) Find(key string) *T {
	t := c.table.Load()
	if t == nil {
		return nil
	}
	b, tag := t.locate(key)
	if i := indexOf(b.tags.Load(), tag); i < ways {
		return b.values[i].Load()
	}
	return nil
}

// Add offers the value of a key to the cache. numKeys is the size of the caller's index.
func (c *Cache[T]) Add(key string, value *T, numKeys int) {
	t := c.table.Load()
	if t == nil {
		if numKeys > SmallKeys && c.misses.Add(1) < int64(numKeys/keysPerMiss) {
			return
		}
		c.misses.Store(0)
		t = &table[T]{seed: maphash.MakeSeed(), buckets: make([]bucket[T], bucketsFor(numKeys))}
		c.table.Store(t)
	}
	b, tag := t.locate(key)
	tags := b.tags.Load()
	i := indexOf(tags, tag)
	if i >= ways {
		i = indexOf(tags, 0)
	}
	if i >= ways {
		tags += 1 << (8 * ways)
		i = int(tags>>(8*ways)) % ways
	}
	b.values[i].Store(value)
	b.tags.Store(withTag(tags, i, tag))
}

// Replace must be called whenever a key's value changes. next is nil if the key was removed.
func (c *Cache[T]) Replace(key string, old, next *T) {
	t := c.table.Load()
	if t == nil {
		return
	}
	b, _ := t.locate(key)
	for i := range b.values {
		if b.values[i].Load() != old {
			continue
		}
		if b.values[i].Store(next); next == nil {
			b.tags.Store(withTag(b.tags.Load(), i, 0))
		}
	}
}

// Fit discards the cache if its size does not suit an index of numKeys keys.
func (c *Cache[T]) Fit(numKeys int) {
	t := c.table.Load()
	if t == nil {
		return
	}
	have, want := len(t.buckets), bucketsFor(numKeys)
	if numKeys == 0 || 4*want > 5*have || 2*want < have {
		c.table.Store(nil)
	}
}

func bucketsFor(numKeys int) int { return (numKeys+min(numKeys, maxSpareKeys))/ways + 1 }

// locate returns the key's bucket and its tag, which is not 0.
func (t *table[T]) locate(key string) (*bucket[T], uint8) {
	hash := maphash.String(t.seed, key)
	i, _ := bits.Mul64(hash, uint64(len(t.buckets)))
	return &t.buckets[i], max(uint8(hash), 1)
}

// indexOf returns the index of the lowest byte of tags that equals tag, or 8 if there is none
// (Warren, Hacker's Delight, section 6-1).
func indexOf(tags uint64, tag uint8) int {
	const ones = 0x0101010101010101
	x := tags ^ ones*uint64(tag)
	return bits.TrailingZeros64((x-ones)&^x&(ones<<7)) / 8
}

func withTag(tags uint64, i int, tag uint8) uint64 {
	return tags&^(0xff<<(8*i)) | uint64(tag)<<(8*i)
}
