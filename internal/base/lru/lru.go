// Package lru has a map that counts the bytes of its values, and knows which was used least recently.
//
// It has no limit of its own, because the limits of its users change with the node's memory, and some of them release
// what they evict. They call Trim, or RemoveOldest in a loop.
package lru

import "iter"

// Cache maps keys to values in the order of their use. The zero value is empty. It is not safe for concurrent use.
type Cache[K comparable, V any] struct {
	byKey          map[K]*item[K, V]
	oldest, newest *item[K, V]
	bytes          int64
}

type item[K comparable, V any] struct {
	key          K
	value        V
	bytes        int64
	older, newer *item[K, V]
}

// Len returns the number of keys.
func (c *Cache[K, V]) Len() int { return len(c.byKey) }

// Bytes returns the sum of the sizes that were given to Put.
func (c *Cache[K, V]) Bytes() int64 { return c.bytes }

// Get returns the value of a key, and makes it the newest.
func (c *Cache[K, V]) Get(key K) (value V, ok bool) {
	it := c.byKey[key]
	if it == nil {
		return value, false
	}
	c.unlink(it)
	c.linkAsNewest(it)
	return it.value, true
}

// Peek is Get that leaves the order as it is.
func (c *Cache[K, V]) Peek(key K) (value V, ok bool) {
	if it := c.byKey[key]; it != nil {
		return it.value, true
	}
	return value, false
}

// Put adds or replaces a value, and makes it the newest. Replacing one allocates nothing.
func (c *Cache[K, V]) Put(key K, value V, bytes int64) {
	it := c.byKey[key]
	if it == nil {
		if c.byKey == nil {
			c.byKey = map[K]*item[K, V]{}
		}
		it = &item[K, V]{key: key}
		c.byKey[key] = it
	} else {
		c.unlink(it)
	}
	c.bytes += bytes - it.bytes
	it.value, it.bytes = value, bytes
	c.linkAsNewest(it)
}

// Remove removes a key, and returns its value.
func (c *Cache[K, V]) Remove(key K) (value V, ok bool) {
	it := c.byKey[key]
	if it == nil {
		return value, false
	}
	c.unlink(it)
	c.bytes -= it.bytes
	delete(c.byKey, key)
	if len(c.byKey) == 0 {
		c.byKey = nil // an empty map would keep its memory
	}
	return it.value, true
}

// RemoveOldest removes the least recently used value, and returns it. The cache must not be empty.
func (c *Cache[K, V]) RemoveOldest() V {
	value, _ := c.Remove(c.oldest.key)
	return value
}

// Trim removes the oldest values until the others fit into maxBytes.
func (c *Cache[K, V]) Trim(maxBytes int64) {
	for c.oldest != nil && c.bytes > maxBytes {
		c.RemoveOldest()
	}
}

// All yields the keys and values, oldest first. The caller may remove the key that it has just got.
func (c *Cache[K, V]) All() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		for it := c.oldest; it != nil; {
			next := it.newer
			if !yield(it.key, it.value) {
				return
			}
			it = next
		}
	}
}

func (c *Cache[K, V]) linkAsNewest(it *item[K, V]) {
	it.older, it.newer = c.newest, nil
	if c.newest == nil {
		c.oldest = it
	} else {
		c.newest.newer = it
	}
	c.newest = it
}

func (c *Cache[K, V]) unlink(it *item[K, V]) {
	if it.older == nil {
		c.oldest = it.newer
	} else {
		it.older.newer = it.newer
	}
	if it.newer == nil {
		c.newest = it.older
	} else {
		it.newer.older = it.older
	}
}
