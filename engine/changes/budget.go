package changes

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
)

const (
	// MaxBytes bounds all logs of a node together. It has room for one log of MaxKeys of the longest keys.
	MaxBytes = 128 << 20

	// recordBytes is what a record takes beside its key, with its share of the slots and of the index.
	recordBytes = 128
	// trimShare is the part of a budget that one trim frees, so that it is seldom needed and never takes long.
	trimShare = 512
)

// Budget bounds the memory of several logs together. Beyond it the largest log forgets its oldest
// changes, so a busy table does not drive out those of a quiet one. Safe for concurrent use.
type Budget struct {
	limit int64
	used  atomic.Int64

	mu   sync.Mutex // guards logs; taken before the lock of a log
	logs []*Log
}

// NewBudget returns a budget of so many bytes.
func NewBudget(bytes int64) *Budget { return &Budget{limit: bytes} }

// Used returns the bytes that the open logs take.
func (b *Budget) Used() int64 { return b.used.Load() }

// Add makes a log count against the budget whenever it is open. Call it once, before the log is used.
func (b *Budget) Add(l *Log) {
	l.budget = b
	b.track(l)
}

// track counts a log if it is open, and else stops counting it. Like trim it does nothing without a budget.
func (b *Budget) track(l *Log) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if b.logs = slices.DeleteFunc(b.logs, func(other *Log) bool { return other == l }); !l.closed {
		b.logs = append(b.logs, l)
	}
	l.chargeLocked()
}

// trim brings the logs back within the budget. The caller holds the lock of none.
func (b *Budget) trim() {
	if b == nil || b.Used() <= b.limit {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.Used() > b.limit && len(b.logs) > 0 {
		largest := slices.MaxFunc(b.logs, func(l, m *Log) int { return cmp.Compare(l.charged.Load(), m.charged.Load()) })
		if largest.charged.Load() == 0 { // the rest belongs to a log that is being reopened
			return
		}
		largest.shrink(max(b.limit/trimShare, 1))
	}
}

// shrink forgets the oldest changes, for at least so many bytes.
func (l *Log) shrink(bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for goal := l.bytes - bytes; l.bytes > goal && len(l.slots) > 0; {
		l.dropFirstLocked()
	}
	l.compactLocked()
	l.chargeLocked()
}

// chargeLocked tells the budget what the log takes now. A closed log is about to be freed, and counts for nothing.
func (l *Log) chargeLocked() {
	bytes := l.bytes
	if l.closed {
		bytes = 0
	}
	if before := l.charged.Load(); l.budget != nil && bytes != before {
		l.charged.Store(bytes)
		l.budget.used.Add(bytes - before)
	}
}
