package store

import (
	"slices"

	"github.com/tidwall/btree"
)

// degree keeps B-tree nodes small, because each write after a Freeze copies a path of them.
const degree = 8

// Memory is an in-memory Store. It is not safe for concurrent use.
type Memory struct {
	rows  *btree.Map[string, []byte]
	bytes int64
}

var _ Store = (*Memory)(nil)

// NewMemory returns an empty store.
func NewMemory() *Memory { return &Memory{rows: btree.NewMap[string, []byte](degree)} }

// Get implements Reader.
func (m *Memory) Get(key string) ([]byte, error) {
	value, _ := m.rows.Get(key)
	return value, nil
}

// Scan implements Reader.
func (m *Memory) Scan(from, to string, order Order, visit func(string, []byte) bool) error {
	walk(m.rows, from, to, order, visit)
	return nil
}

// Clone returns a store with the same keys, in constant time.
func (m *Memory) Clone() *Memory { return &Memory{m.rows.Copy(), m.bytes} }

// Bytes estimates the memory of the rows.
func (m *Memory) Bytes() int64 { return m.bytes }

// Freeze implements Store.
func (m *Memory) Freeze() Frozen { return m.Clone() }

// Close implements Frozen. It does nothing.
func (*Memory) Close() {}

// Write applies a batch.
func (m *Memory) Write(b Batch) {
	for _, op := range b.Ops {
		if op.Kind == Set {
			m.set(op.Key, append(slices.Clip(op.Value), op.Tail...))
			continue
		}
		walk(m.rows.Copy(), op.Key, op.To, Ascending, func(key string, value []byte) bool {
			if op.Kind == Lift {
				m.set(key[len(op.Key):], value)
			} else {
				m.set(key, nil)
			}
			return true
		})
	}
}

func (m *Memory) set(key string, value []byte) {
	var old []byte
	if value == nil {
		old, _ = m.rows.Delete(key)
	} else {
		old, _ = m.rows.Set(key, value)
	}
	m.bytes += rowBytes(key, value) - rowBytes(key, old)
}

func rowBytes(key string, value []byte) int64 {
	if value == nil {
		return 0
	}
	const treeBytes = 80 // a slot in a half-empty node
	return int64(len(key) + cap(value) + treeBytes)
}

func walk[V any](tree *btree.Map[string, V], from, to string, order Order, visit func(string, V) bool) {
	if order == Ascending {
		tree.Ascend(from, func(key string, v V) bool { return key < to && visit(key, v) })
		return
	}
	tree.Descend(to, func(key string, v V) bool { return key == to || key >= from && visit(key, v) })
}
