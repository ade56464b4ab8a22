package userlimit

import (
	"sync"
	"time"
)

const (
	// maxTableBytes bounds each of Users and Storage.
	maxTableBytes = 16 << 20
	// entryBytes is about the memory of an entry apart from its name.
	entryBytes = 256
	// sweepInterval is the time between two searches for entries that can be forgotten.
	sweepInterval = time.Minute
	// maxEvictionTries bounds the search for an entry that is not in use.
	maxEvictionTries = 16
)

// entry is what a table keeps under a name.
type entry interface {
	isInUse() bool
	// isStale reports whether a new entry would do as well.
	isStale(now time.Time) bool
}

// table is a map that is bounded in bytes, and that drops its stale entries. When it is full, it evicts
// others at random, whose users then start afresh.
type table[E entry] struct {
	mu      sync.Mutex // guards the fields below, and the entries
	entries map[string]E
	bytes   int
	sweeper *time.Timer // nil while there are no entries
}

// findLocked returns the entry of a name, and adds the result of create if there is none.
func (t *table[E]) findLocked(name string, create func() E) E {
	if e, ok := t.entries[name]; ok {
		return e
	}
	if t.entries == nil {
		t.entries, t.sweeper = map[string]E{}, time.AfterFunc(sweepInterval, t.sweep)
	}
	t.bytes += entryBytes + len(name)
	tries := 0
	for other, e := range t.entries {
		if tries++; t.bytes <= maxTableBytes || tries > maxEvictionTries {
			break
		}
		if !e.isInUse() {
			t.bytes -= entryBytes + len(other)
			delete(t.entries, other)
		}
	}
	e := create()
	t.entries[name] = e
	return e
}

// sweep builds a new map, because a map does not shrink.
func (t *table[E]) sweep() {
	t.mu.Lock()
	defer t.mu.Unlock()
	now, kept := time.Now(), map[string]E{}
	for name, e := range t.entries {
		if e.isInUse() || !e.isStale(now) {
			kept[name] = e
		} else {
			t.bytes -= entryBytes + len(name)
		}
	}
	if t.entries = kept; len(kept) == 0 {
		t.clearLocked()
		return
	}
	t.sweeper.Reset(sweepInterval)
}

func (t *table[E]) clearLocked() {
	if t.sweeper != nil {
		t.sweeper.Stop()
	}
	t.entries, t.bytes, t.sweeper = nil, 0, nil
}

// Close forgets everything, and stops the timer that would have done so.
func (t *table[E]) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.clearLocked()
}

// Bytes returns about how much memory is in use.
func (t *table[E]) Bytes() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return int64(t.bytes)
}
