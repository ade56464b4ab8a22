// Package recent keeps the values of the most recently written keys, within a bound in bytes.
//
// The two ends of a watch use it to agree on the values that the client still has. Both put and remove the same keys in
// the same order. As long as the node counts each value at least as large as the client does, it knows no key that the
// client has dropped. The Python and JavaScript clients follow the same rule.
package recent

import "container/list"

const (
	// MaxBytes bounds the sum of the sizes.
	MaxBytes = 16 << 20
	// MinBytes is the least that a value counts, which allows for its key and its causal context.
	MinBytes = 64 << 10
)

// Values maps keys to values. The zero value is empty. It is not safe for concurrent use.
type Values[K comparable, V any] struct {
	byKey map[K]*list.Element
	order list.List // of item, oldest first
	bytes int
}

type item[K comparable, V any] struct {
	key   K
	value V
	size  int
}

// Get returns the value of a key, or the zero value. It does not change the order.
func (vs *Values[K, V]) Get(key K) V { return vs.itemAt(vs.byKey[key]).value }

// Bytes returns the sum of the sizes.
func (vs *Values[K, V]) Bytes() int { return vs.bytes }

// Put adds or replaces a value, and drops the oldest ones that exceed the bound.
func (vs *Values[K, V]) Put(key K, value V, size int) {
	vs.Remove(key)
	if vs.byKey == nil {
		vs.byKey = map[K]*list.Element{}
	}
	size = max(size, MinBytes)
	vs.byKey[key], vs.bytes = vs.order.PushBack(item[K, V]{key, value, size}), vs.bytes+size
	for vs.bytes > MaxBytes {
		vs.Remove(vs.itemAt(vs.order.Front()).key)
	}
}

// Remove drops the value of a key, if there is one.
func (vs *Values[K, V]) Remove(key K) {
	if at := vs.byKey[key]; at != nil {
		vs.bytes -= vs.itemAt(at).size
		vs.order.Remove(at)
		delete(vs.byKey, key)
	}
}

func (*Values[K, V]) itemAt(at *list.Element) (it item[K, V]) {
	if at != nil {
		it, _ = at.Value.(item[K, V]) // the list has nothing else
	}
	return it
}
