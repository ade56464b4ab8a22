// Package ordered has sorted collections that are cheap to compile against. They are B-trees of
// github.com/tidwall/btree, without locks.
//
// Go compiles all methods of an instantiated generic type again in every package that reaches it, even through the
// unexported fields of an imported type. One B-tree field thus adds some 150 functions to each importer. The types
// of this package hide the B-tree, so that only a package that creates or iterates over one compiles it.
//
// Iteration is done by functions rather than by methods of the interfaces. A callback that is passed through an
// interface is allocated on the heap, with all variables that it changes.
package ordered

import (
	"iter"

	"github.com/tidwall/btree"
)

// Tree is a set of items in the order of a function. It must come from NewTree or Copy.
type Tree[T any] interface {
	Len() int
	Get(item T) (T, bool)
	GetAt(index int) (T, bool)
	Min() (T, bool)
	// Set returns the equal item that it has replaced. Load does the same, and is faster for a new maximum.
	Set(item T) (T, bool)
	Load(item T) (T, bool)
	Delete(item T) (T, bool)
	PopMin() (T, bool)
	Items() []T
}

// NewTree returns an empty tree.
func NewTree[T any](less func(a, b T) bool) Tree[T] {
	return btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})
}

// Copy takes constant time. The copy may be read while the original changes.
func Copy[T any](t Tree[T]) Tree[T] { return t.(*btree.BTreeG[T]).Copy() }

// All yields the items in ascending order.
func All[T any](t Tree[T]) iter.Seq[T] { return t.(*btree.BTreeG[T]).Scan }

// Scan visits all items in ascending order, until visit returns false.
func Scan[T any](t Tree[T], visit func(T) bool) { t.(*btree.BTreeG[T]).Scan(visit) }

// Ascend is like Scan, but skips the items before from.
func Ascend[T any](t Tree[T], from T, visit func(T) bool) { t.(*btree.BTreeG[T]).Ascend(from, visit) }

// Descend is like Ascend in descending order.
func Descend[T any](t Tree[T], from T, visit func(T) bool) { t.(*btree.BTreeG[T]).Descend(from, visit) }
