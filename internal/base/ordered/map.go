package ordered

import (
	"cmp"

	"github.com/tidwall/btree"
)

// Map is a map that is sorted by key. It must come from NewMap or CopyMap.
type Map[K cmp.Ordered, V any] interface {
	Len() int
	Get(key K) (V, bool)
	// Set returns the previous value. Load does the same, and is faster for a new maximum.
	Set(key K, value V) (V, bool)
	Load(key K, value V) (V, bool)
	Delete(key K) (V, bool)
	PopMin() (K, V, bool)
	Keys() []K
}

// DefaultDegree suits a map that is not copied. In one that is, a lower degree makes a change copy less.
const DefaultDegree = 32

// NewMap returns an empty map whose nodes have up to twice as many children as degree.
func NewMap[K cmp.Ordered, V any](degree int) Map[K, V] { return btree.NewMap[K, V](degree) }

// CopyMap takes constant time. The copy may be read while the original changes.
func CopyMap[K cmp.Ordered, V any](m Map[K, V]) Map[K, V] { return m.(*btree.Map[K, V]).Copy() }

// ScanMap visits all entries in ascending order, until visit returns false.
func ScanMap[K cmp.Ordered, V any](m Map[K, V], visit func(K, V) bool) {
	m.(*btree.Map[K, V]).Scan(visit)
}

// WalkMap visits the entries in a range, until visit returns false.
func WalkMap[K cmp.Ordered, V any](m Map[K, V], r Range[K], visit func(K, V) bool) {
	var unbounded K
	tree := m.(*btree.Map[K, V])
	switch {
	case !r.Descending:
		tree.Ascend(r.From, func(key K, v V) bool { return (r.To == unbounded || key < r.To) && visit(key, v) })
	case r.To == unbounded:
		tree.Reverse(func(key K, v V) bool { return key >= r.From && visit(key, v) })
	default:
		tree.Descend(r.To, func(key K, v V) bool { return key == r.To || key >= r.From && visit(key, v) })
	}
}

// Range is the keys in [From, To), and a direction. If To is the zero value, there is no upper bound.
type Range[K cmp.Ordered] struct {
	From, To   K
	Descending bool
}
