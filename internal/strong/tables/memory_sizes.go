package tables

import (
	"maps"
	"strings"
	"sync/atomic"
)

const (
	// largeRowBytes is the size from which a row's size is remembered, and maxLargeRows for how many.
	largeRowBytes = 256 << 10
	maxLargeRows  = 64
)

type rowName struct{ table, key string }

// rowSizes remembers the sizes of large rows that were read recently. Their next readers can then
// reserve the memory first, instead of each reading a row for which there is no room. It is only a
// hint, so concurrent changes may be lost. It is safe for concurrent use.
type rowSizes struct {
	known atomic.Pointer[map[rowName]int] // replaced, never changed in place
}

// guess returns the size that the row had, or 0.
func (s *rowSizes) guess(name rowName) int {
	if known := s.known.Load(); known != nil {
		return (*known)[name]
	}
	return 0
}

func (s *rowSizes) note(name rowName, bytes int) {
	if bytes < largeRowBytes {
		bytes = 0
	}
	if bytes == s.guess(name) {
		return
	}
	next := map[rowName]int{}
	if known := s.known.Load(); known != nil && len(*known) < maxLargeRows {
		next = maps.Clone(*known)
	}
	next[rowName{strings.Clone(name.table), strings.Clone(name.key)}] = bytes
	s.known.Store(&next)
}

// readNamed is like read, but first reserves what the row took when it was last read.
func (m *reservation) readNamed(sizes *rowSizes, name rowName, get func() (row, error)) (row, error) {
	if guess := sizes.guess(name); guess > 0 && int64(guess) < m.limit.Room() {
		if err := m.grow(m.reads + m.writes + guess); err != nil {
			return row{}, err
		}
	}
	return m.read(func() (row, error) {
		r, err := get()
		if err == nil && m.limit.Bytes() > 0 {
			sizes.note(name, r.memoryBytes())
		}
		return r, err
	})
}
