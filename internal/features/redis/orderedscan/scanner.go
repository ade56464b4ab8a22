// Package orderedscan implements SCAN for a table whose keys are stored in byte order, as those of a strong table are.
//
// A position in that order is a key, which does not fit into a cursor. So the cursor is a 53-bit hash of the
// first key of the next page. Any node can find that key by searching the table, and none has to remember
// anything. To make a scan take linear time, a node does keep hints from cursors to keys:
//
//   - It notes each cursor that it returns.
//   - Pages end before the same keys at all nodes, about one in boundaryInterval. A search notes all such keys
//     that it passes, and the next search continues where it stopped. So a client that changes nodes costs
//     each of them about one reading of the table.
//   - One call searches a limited number of keys. If that is not enough, it returns no keys and the same cursor.
//
// If a node has no hint and the key has been deleted, the scan starts again. It then repeats keys, which SCAN
// may do, and misses none, unless two keys have the same hash. The key has not been returned yet, so a client
// that deletes what it finds does not cause this.
package orderedscan

import (
	"sync"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/features/redis/value"
)

const (
	cursorBits       = 53
	boundaryInterval = 256
	// maxExtraCost is how far a page looks for a boundary. With the largest count it still fits into a reply.
	maxExtraCost = 4000
	// maxSearchCost is how far one call searches.
	maxSearchCost = 50_000
	// maxHintBytes applies to each of the two generations of hints.
	maxHintBytes, hintOverheadBytes = 4 << 20, 80
)

// Table is a snapshot of a table.
type Table struct {
	// ID tells it from the other tables of a Scanner.
	ID uint64
	// Walk visits the keys from one on, in byte order, until visit returns false.
	Walk func(from string, visit func(key string, stored []byte) bool) error
}

// Scanner implements redis.Tables.Scan for ordered tables. The zero value is ready, and safe for concurrent use.
type Scanner struct {
	mu           sync.Mutex
	hints, older map[hintID]hint
	bytes        int
}

// hintID has the cursor 0 for where the table's last search has stopped.
type hintID struct{ table, cursor uint64 }

// hint is where a page begins or, until that is found, where the search for it continues.
type hint struct {
	key     string
	isFound bool
	// isLastPass says that the search has begun at the table's first key.
	isLastPass bool
}

// Scan is as in redis.Tables.
func (s *Scanner) Scan(t Table, cursor uint64, count int, visit func(string, value.Kind) bool) (next uint64, err error) {
	var start hint
	if cursor != 0 {
		if start, err = s.find(t, cursor); err != nil || !start.isFound {
			return cursor, err
		}
	}
	extra := 0
	err = t.Walk(start.key, func(key string, stored []byte) bool {
		if count--; count < 0 {
			if extra += costOf(stored); cursorOf(key)%boundaryInterval == 0 || extra > maxExtraCost {
				next = cursorOf(key)
				s.note(hintID{t.ID, next}, hint{key: key, isFound: true})
				return false
			}
		}
		return visit(key, value.Decode(value.Stored{Bytes: stored}).Kind)
	})
	return next, err
}

// find continues the search for a cursor, unless its key is known.
func (s *Scanner) find(t Table, cursor uint64) (_ hint, err error) {
	h, isKnown := s.lookup(hintID{t.ID, cursor})
	if h.isFound {
		return h, nil
	}
	if !isKnown {
		h, _ = s.lookup(hintID{table: t.ID})
	}
	found, stop, err := s.search(t, cursor, h.key)
	if err != nil {
		return hint{}, err
	}
	isLastPass := h.isLastPass || h.key == ""
	if h = (hint{key: stop, isLastPass: isLastPass}); found != "" {
		h = hint{key: found, isFound: true}
	}
	s.note(hintID{table: t.ID}, hint{key: stop})
	s.note(hintID{t.ID, cursor}, h)
	h.isFound = h.isFound || stop == "" && isLastPass // this is not noted, since the key may be created again
	return h, nil
}

// search returns the key of a cursor if it passes it, and the first key that it has left. Either may be "".
func (s *Scanner) search(t Table, cursor uint64, from string) (found, stop string, err error) {
	cost := 0
	err = t.Walk(from, func(key string, stored []byte) bool {
		if cost >= maxSearchCost {
			stop = key
			return false
		}
		cost += costOf(stored)
		if c := cursorOf(key); c == cursor {
			found = key
		} else if c%boundaryInterval == 0 {
			s.note(hintID{t.ID, c}, hint{key: key, isFound: true})
		}
		return true
	})
	return found, stop, err
}

func cursorOf(key string) uint64 { return max(xxh3.HashString(key)>>(64-cursorBits), 1) }

// costOf counts a large value as several keys, since a walk reads it.
func costOf(stored []byte) int { return 1 + len(stored)/(4<<10) }

func (s *Scanner) lookup(id hintID) (h hint, isKnown bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h, isKnown = s.hints[id]; !isKnown {
		h, isKnown = s.older[id]
	}
	return h, isKnown
}

func (s *Scanner) note(id hintID, h hint) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hints == nil || s.bytes >= maxHintBytes {
		s.hints, s.older, s.bytes = map[hintID]hint{}, s.hints, 0
	}
	if old, isKnown := s.hints[id]; isKnown {
		s.bytes -= hintOverheadBytes + len(old.key)
	}
	s.hints[id], s.bytes = h, s.bytes+hintOverheadBytes+len(h.key)
}
