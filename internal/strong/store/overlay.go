package store

import (
	"slices"

	"github.com/tidwall/btree"
)

// overlay is a Reader that layers changes over another Reader.
type overlay struct {
	base    Reader
	changes *btree.Map[string, []byte] // nil means deleted
}

func newOverlay(base Reader) overlay { return overlay{base, btree.NewMap[string, []byte](degree)} }

// over returns a snapshot of the changes, layered over another base. It takes constant time.
func (o overlay) over(base Reader) Reader {
	if o.changes.Len() == 0 {
		return base
	}
	return overlay{base, o.changes.Copy()}
}

// forget drops the changes to the keys in [from, to).
func (o overlay) forget(from, to string) {
	var keys []string
	walk(o.changes, from, to, Ascending, func(key string, _ []byte) bool {
		keys = append(keys, key)
		return true
	})
	for _, key := range keys {
		o.changes.Delete(key)
	}
}

// appendTo appends the changes to ops, in key order.
func (o overlay) appendTo(ops []Op) []Op {
	ops = slices.Grow(ops, o.changes.Len())
	for key, value := range o.changes.Scan {
		ops = append(ops, Op{Key: key, Value: value})
	}
	return ops
}

// Get implements Reader.
func (o overlay) Get(key string) ([]byte, error) {
	if value, ok := o.changes.Get(key); ok {
		return value, nil
	}
	return o.base.Get(key)
}

// Scan implements Reader.
func (o overlay) Scan(from, to string, order Order, visit func(string, []byte) bool) error {
	m := NewMerge(o.changes, from, to, order, func(key string, value []byte) bool { return value == nil || visit(key, value) })
	if err := o.base.Scan(from, to, order, m.Below); err != nil {
		return err
	}
	m.Finish()
	return nil
}

// Merge merges the keys of a tree into a scan of an underlying map. If both have a key, the tree's
// value wins.
type Merge[V any] struct {
	tree     *btree.Map[string, V]
	from, to string // the part of the tree not yet visited
	order    Order
	visit    func(string, V) bool

	key         string // the tree's next key
	value       V
	has, isOver bool
}

// NewMerge starts a merged scan. The arguments are those of [Reader.Scan].
func NewMerge[V any](tree *btree.Map[string, V], from, to string, order Order, visit func(string, V) bool) *Merge[V] {
	m := &Merge[V]{tree: tree, from: from, to: to, order: order, visit: visit}
	m.seek()
	return m
}

// Below takes the next key of the underlying scan, and reports whether to continue.
func (m *Merge[V]) Below(key string, value V) bool {
	for m.has && !m.isOver && m.key != key && (m.key < key) == (m.order == Ascending) {
		m.emit()
	}
	switch {
	case m.isOver:
	case m.has && m.key == key:
		m.emit()
	default:
		m.isOver = !m.visit(key, value)
	}
	return !m.isOver
}

// Finish visits the tree's keys that come after the last underlying key.
func (m *Merge[V]) Finish() {
	for m.has && !m.isOver {
		m.emit()
	}
}

func (m *Merge[V]) emit() {
	m.isOver = !m.visit(m.key, m.value)
	if m.order == Ascending {
		m.from = m.key + "\x00"
	} else {
		m.to = m.key
	}
	m.seek()
}

func (m *Merge[V]) seek() {
	m.has = false
	walk(m.tree, m.from, m.to, m.order, func(key string, value V) bool {
		m.key, m.value, m.has = key, value, true
		return false
	})
}
