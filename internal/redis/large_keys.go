package redis

import (
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/format/resp"
)

const (
	// The log names at most maxWarnings keys in each warningPeriod, and each of them once.
	maxWarnings, warningPeriod = 10, 10 * time.Minute
	// At most maxRecentKeys large keys are remembered, each for recentPeriod after its last write.
	maxRecentKeys, recentPeriod = 64, 2 * time.Second
)

// LargeKeys is what a node knows of the large values that its groups write. It counts them, warns about
// them, and recognizes further writes to them. It is safe for concurrent use. A nil one does nothing.
type LargeKeys struct {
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

// NewLargeKeys returns a LargeKeys that warns in a log.
func NewLargeKeys(logger *slog.Logger) *LargeKeys {
	return &LargeKeys{logger: logger, recent: map[tableKey]recentWrite{}}
}

// Note records a value of any size that a group has committed.
func (l *LargeKeys) Note(table, key string, bytes int) {
	if l != nil && l.note(tableKey{table, key}, bytes) {
		l.logger.Warn("large Redis value: each change copies and replicates all of it, so its writers are queued; spread it over several keys",
			"table", table, "key", key, "bytes", bytes)
	}
}

func (l *LargeKeys) note(k tableKey, bytes int) (mustWarn bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if delete(l.recent, k); bytes < LargeBytes {
		return false
	}
	now := time.Now()
	if l.expireLocked(now); len(l.recent) < maxRecentKeys {
		l.recent[k] = recentWrite{bytes, now}
		l.hasRecent.Store(true)
	}
	if l.versions, l.bytes = l.versions+1, l.bytes+uint64(bytes); now.Sub(l.periodStart) >= warningPeriod {
		l.warned, l.periodStart = map[tableKey]bool{}, now
	}
	if mustWarn = !l.warned[k] && len(l.warned) < maxWarnings; mustWarn {
		l.warned[k] = true
	}
	return mustWarn
}

func (l *LargeKeys) expireLocked(now time.Time) {
	maps.DeleteFunc(l.recent, func(_ tableKey, w recentWrite) bool { return now.Sub(w.at) > recentPeriod })
	l.hasRecent.Store(len(l.recent) > 0)
}

// Predict returns the LargeWriteError at which a batch will probably stop, or nil. The batch can then be
// queued without a run, which would read the value while others wait. A wrong guess costs only time.
func (l *LargeKeys) Predict(table string, b *Batch) error {
	if l == nil || !l.hasRecent.Load() || len(b.Commands) > LargeBytes {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.expireLocked(time.Now())
	var args [][]byte
	for rest := b.Commands; len(rest) > 0; {
		args, rest = resp.Split(rest, args[:0])
		for _, key := range keysToChange(args) {
			if w, isRecent := l.recent[tableKey{table, string(key)}]; isRecent {
				return &LargeWriteError{Key: string(key), Bytes: w.bytes}
			}
		}
	}
	return nil
}

// keysToChange returns the key of a command that writes a single one, or those that a script declares.
func keysToChange(args [][]byte) (keys [][]byte) {
	if len(args) < 2 {
		return nil
	}
	switch c := Lookup(args[0]); {
	case c == nil || !c.Is(Write) || !c.Accepts(len(args)):
	case c.Name == "eval":
		keys, _, _ = splitScriptArguments(args) // a malformed command has none
	case c.keys == oneKey:
		keys = args[1:2]
	}
	return keys
}

// Counts returns how many large values have been committed, and their size in all.
func (l *LargeKeys) Counts() (versions, bytes uint64) {
	if l == nil {
		return 0, 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.versions, l.bytes
}
