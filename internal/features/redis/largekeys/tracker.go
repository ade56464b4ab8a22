// Package largekeys keeps track of the large values that a node's Redis commands change.
package largekeys

import (
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis"
)

const (
	// The log names at most maxWarnings keys in each warningPeriod, and each of them once.
	maxWarnings, warningPeriod = 10, 10 * time.Minute
	// At most maxRecentKeys large keys are remembered, each for recentPeriod after its last write.
	maxRecentKeys, recentPeriod = 64, 2 * time.Second
)

// Tracker counts the large values that groups write, warns about them, and recognizes further writes to
// them. It implements redis.LargeKeys, and is safe for concurrent use.
type Tracker struct {
	logger *slog.Logger
	// hasRecent spares batches the lock while recent is empty.
	hasRecent atomic.Bool

	mu              sync.Mutex // guards what follows
	versions, bytes uint64
	recent          map[tableKey]recentWrite
	// warned has the keys that have been logged since periodStart.
	warned      map[tableKey]bool
	periodStart time.Time
}

type tableKey struct{ table, key string }

type recentWrite struct {
	bytes int
	at    time.Time
}

// New returns a Tracker that warns in a log.
func New(logger *slog.Logger) *Tracker {
	return &Tracker{logger: logger, recent: map[tableKey]recentWrite{}}
}

// Note implements redis.LargeKeys.
func (t *Tracker) Note(table, key string, bytes int) {
	if t.note(tableKey{table, key}, bytes) {
		t.logger.Warn("large Redis value: each change copies and replicates all of it, so its writers are queued; spread it over several keys",
			"table", table, "key", key, "bytes", bytes)
	}
}

func (t *Tracker) note(k tableKey, bytes int) (mustWarn bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if delete(t.recent, k); bytes < redis.LargeBytes {
		return false
	}
	now := time.Now()
	if t.expireLocked(now); len(t.recent) < maxRecentKeys {
		t.recent[k] = recentWrite{bytes, now}
		t.hasRecent.Store(true)
	}
	if t.versions, t.bytes = t.versions+1, t.bytes+uint64(bytes); now.Sub(t.periodStart) >= warningPeriod {
		t.warned, t.periodStart = map[tableKey]bool{}, now
	}
	if mustWarn = !t.warned[k] && len(t.warned) < maxWarnings; mustWarn {
		t.warned[k] = true
	}
	return mustWarn
}

func (t *Tracker) expireLocked(now time.Time) {
	maps.DeleteFunc(t.recent, func(_ tableKey, w recentWrite) bool { return now.Sub(w.at) > recentPeriod })
	t.hasRecent.Store(len(t.recent) > 0)
}

// Predict implements redis.LargeKeys.
func (t *Tracker) Predict(table string, b *redis.Batch) error {
	if !t.hasRecent.Load() || len(b.Commands) > redis.LargeBytes {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.expireLocked(time.Now())
	var args [][]byte
	for rest := b.Commands; len(rest) > 0; {
		args, rest = resp.Split(rest, args[:0])
		for _, key := range redis.KeysToChange(args) {
			if w, isRecent := t.recent[tableKey{table, string(key)}]; isRecent {
				return &redis.LargeWriteError{Key: string(key), Bytes: w.bytes}
			}
		}
	}
	return nil
}

// Counts returns how many large values have been committed, and their size in all.
func (t *Tracker) Counts() (versions, bytes uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.versions, t.bytes
}
