// Package recent keeps the values of the most recently written keys, within a bound in bytes.
//
// The two ends of a watch use it to agree on the values that the client still has. Both put and remove the same keys in
// the same order. As long as the node counts each value at least as large as the client does, it knows no key that the
// client has dropped. The Python and JavaScript clients follow the same rule.
package recent

import "github.com/kvnode/kvnode/internal/base/lru"

const (
	// MaxBytes bounds the sum of the sizes.
	MaxBytes = 16 << 20
	// MinBytes is the least that a value counts, which allows for its key and its causal context.
	MinBytes = 64 << 10
)

// Values maps keys to values. The zero value is empty. It is not safe for concurrent use.
type Values[K comparable, V any] struct{ cache lru.Cache[K, V] }

// Get returns the value of a key, or the zero value. It does not change the order.
func (vs *Values[K, V]) Get(key K) V {
	value, _ := vs.cache.Peek(key)
	return value
}

// Bytes returns the sum of the sizes.
func (vs *Values[K, V]) Bytes() int { return int(vs.cache.Bytes()) }

// Put adds or replaces a value, and drops the oldest ones that exceed the bound.
func (vs *Values[K, V]) Put(key K, value V, size int) {
	vs.cache.Put(key, value, int64(max(size, MinBytes)))
	vs.cache.Trim(MaxBytes)
}

// Remove drops the value of a key, if there is one.
func (vs *Values[K, V]) Remove(key K) { vs.cache.Remove(key) }
