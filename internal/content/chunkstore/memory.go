package chunkstore

import (
	"io/fs"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/internal/content/ref"
)

// Memory keeps chunks in memory, for a node without a data directory.
type Memory struct {
	mu     sync.Mutex // guards chunks
	chunks map[ref.Hash][]byte
}

var _ Files = (*Memory)(nil)

// NewMemory returns an empty Memory.
func NewMemory() *Memory { return &Memory{chunks: map[ref.Hash][]byte{}} }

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

// Exists implements [Files].
func (m *Memory) Exists(h ref.Hash) bool {
	_, err := m.Read(h)
	return err == nil
}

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
