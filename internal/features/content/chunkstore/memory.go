package chunkstore

import (
	"io/fs"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/internal/model/ref"
)

// Memory keeps chunks in memory, for a node without a data directory.
type Memory struct {
	mu     sync.Mutex // guards chunks
	chunks map[ref.Hash][]byte
}

var _ Files = (*Memory)(nil)

// NewMemory returns an empty Memory.
func NewMemory() *Memory { return &Memory{chunks: map[ref.Hash][]byte{}} }

// keepsBytesInMemory marks a Memory, and the types that embed one, for Store.IsInMemory.
func (*Memory) keepsBytesInMemory() {}

// List implements [Files].
func (m *Memory) List(visit func(ref.Hash, int)) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for h, data := range m.chunks {
		visit(h, len(data))
	}
	return nil
}

// Read implements [Files].
func (m *Memory) Read(h ref.Hash) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if data, ok := m.chunks[h]; ok {
		return data, nil
	}
	return nil, fs.ErrNotExist
}

// Size implements [Files].
func (m *Memory) Size(h ref.Hash) int {
	data, _ := m.Read(h)
	return len(data)
}

// Check implements [Files].
func (*Memory) Check() error { return nil }

// Free implements [Files].
func (*Memory) Free() int64 { return Unlimited }

// Write implements [Files].
func (m *Memory) Write(h ref.Hash, data []byte) error {
	data = slices.Clone(data)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.chunks[h] = data
	return nil
}

// Remove implements [Files].
func (m *Memory) Remove(h ref.Hash) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.chunks, h)
	return nil
}
