package engine

import "sync/atomic"

// memo remembers the last result of a pure function whose argument seldom changes. Its zero value is
// empty. Safe for concurrent use.
type memo[K comparable, V any] struct {
	last atomic.Pointer[memoed[K, V]]
}

type memoed[K comparable, V any] struct {
	key   K
	value V
}

// of returns what compute does, which must depend on key alone.
func (m *memo[K, V]) of(key K, compute func() V) V {
	if last := m.last.Load(); last != nil && last.key == key {
		return last.value
	}
	next := &memoed[K, V]{key: key, value: compute()}
	m.last.Store(next)
	return next.value
}
