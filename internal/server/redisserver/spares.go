package redisserver

import (
	"slices"
	"sync"
	"weak"
)

const (
	// minSpareBytes is the size from which a buffer is worth reusing.
	minSpareBytes = 256 << 10
	maxSpares     = 32
)

// spares reuses large buffers. Clients can turn them into garbage faster than the collector frees it,
// which would take the process beyond its limit. The references are weak, so a spare lives no longer
// than garbage does, and needs no reservation. The zero value is ready for concurrent use.
type spares struct {
	mu  sync.Mutex
	all []spare
}

type spare struct {
	buffer   weak.Pointer[[]byte]
	capacity int
}

// get returns an empty buffer with a capacity of size, or up to an eighth more.
func (s *spares) get(size int) []byte {
	if size >= minSpareBytes {
		if b := s.take(size); b != nil {
			return b
		}
	}
	return make([]byte, 0, size)
}

func (s *spares) take(size int) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, candidate := range slices.Backward(s.all) {
		if candidate.capacity < size || candidate.capacity > size+size/8 {
			continue
		}
		s.all = slices.Delete(s.all, i, i+1)
		if b := candidate.buffer.Value(); b != nil {
			return *b
		}
	}
	return nil
}

// put offers a buffer that nothing uses any more.
func (s *spares) put(b []byte) {
	if cap(b) < minSpareBytes {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.all) == maxSpares {
		s.all = slices.Delete(s.all, 0, 1)
	}
	s.all = append(s.all, spare{weak.Make(new(b[:0])), cap(b)})
}
