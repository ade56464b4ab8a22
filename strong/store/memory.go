package store

import (
	"slices"

	"github.com/tidwall/btree"
)

// degree keeps B-tree nodes small, because each write after a Freeze copies a path of them.
const degree = 8

// Memory is an in-memory Store. It is not safe for concurrent use.
type Memory struct{ rows *btree.Map[string, []byte] }

var _ Store = (*Memory)(nil)

// NewMemory returns an empty store.
func NewMemory() *Memory { return &Memory{btree.NewMap[string, []byte](degree)} }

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
func (m *Memory) Clone() *Memory { return &Memory{m.rows.Copy()} }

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
	if value == nil {
		m.rows.Delete(key)
		return
	}
	m.rows.Set(key, value)
}

func walk[V any](tree *btree.Map[string, V], from, to string, order Order, visit func(string, V) bool) {
	if order == Ascending {
		tree.Ascend(from, func(key string, v V) bool { return key < to && visit(key, v) })
		return
	}
	tree.Descend(to, func(key string, v V) bool { return key == to || key >= from && visit(key, v) })
}
