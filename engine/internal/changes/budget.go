package changes

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
)

const (
	// MaxBytes limits the total size of a node's logs. It is enough for one log with MaxKeys keys
	// of the maximum length.
	MaxBytes = 128 << 20

	// recordBytes is the size of a record without its key, including its share of the slots and the
	// index.
	recordBytes = 128
	// One trim frees 1/trimShare of the budget, so that trims are both infrequent and short.
	trimShare = 512
)

// Budget limits the total memory of several logs. Beyond the limit, the largest log drops its
// oldest changes, so a busy table cannot evict those of a quiet one. It is safe for concurrent use.
type Budget struct {
	limit, used atomic.Int64

	mu   sync.Mutex // guards logs; taken before the lock of a log
	logs []*Log
}

// NewBudget returns a budget of the given size.
func NewBudget(bytes int64) *Budget {
	b := new(Budget)
	b.limit.Store(bytes)
	return b
}

// Resize changes the size of the budget, and drops the changes that no longer fit.
func (b *Budget) Resize(bytes int64) {
	b.limit.Store(bytes)
	b.trim()
}

// Used returns the number of bytes that the open logs use.
func (b *Budget) Used() int64 { return b.used.Load() }

// Add makes a log count against the budget whenever it is open. Call it once, before the log is used.
func (b *Budget) Add(l *Log) {
	l.budget = b
	b.track(l)
}

// track starts counting a log if it is open, and stops counting it otherwise. Like trim, it does
// nothing on a nil budget.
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

// trim brings the logs back within the budget. The caller must not hold any log's lock.
func (b *Budget) trim() {
	if b == nil || b.Used() <= b.limit.Load() {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.Used() > b.limit.Load() && len(b.logs) > 0 {
		largest := slices.MaxFunc(b.logs, func(l, m *Log) int { return cmp.Compare(l.charged.Load(), m.charged.Load()) })
		if largest.charged.Load() == 0 { // the excess belongs to a log that is being reopened
			return
		}
		largest.shrink(max(b.limit.Load()/trimShare, 1))
	}
}

// shrink drops the oldest changes until the given number of bytes has been freed.
func (l *Log) shrink(bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for goal := l.bytes - bytes; l.bytes > goal && len(l.slots) > 0; {
		l.dropFirstLocked()
	}
	l.compactLocked()
	l.chargeLocked()
}

// chargeLocked reports the log's current size to the budget. A closed log is about to be freed and
// counts as empty.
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
