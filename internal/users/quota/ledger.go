package quota

import (
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// KeyOverhead is about the memory of a version apart from its key and value, so that empty values count too.
	KeyOverhead = 128
	// accountBytes is about the memory of an account apart from its prefix.
	accountBytes = 112
	// The garbage of a prefix is kept in one batch for each minute, and the last of maxBatches takes the rest.
	maxBatches = 32
)

// Size is what a node keeps for some keys, in bytes.
type Size struct {
	// Stored is keys, values and siblings. Retained is history, tombstones, and chunks that wait for collection.
	Stored, Retained int64
	// Chunks is the part of those two that is in the chunk stores, and not in a table's memory.
	Chunks int64
}

// Plus returns the sum of two sizes.
func (s Size) Plus(other Size) Size {
	return Size{s.Stored + other.Stored, s.Retained + other.Retained, s.Chunks + other.Chunks}
}

// Minus returns the difference of two sizes.
func (s Size) Minus(other Size) Size {
	return Size{s.Stored - other.Stored, s.Retained - other.Retained, s.Chunks - other.Chunks}
}

// Memory returns the part that is in a table's memory.
func (s Size) Memory() int64 { return s.Stored + s.Retained - s.Chunks }

// ChunkBytes returns what the chunks of a value take. Even the smallest takes a block of the disk.
func ChunkBytes(valueBytes int64) int64 { return max(valueBytes, 4<<10) }

// Ledger has the sizes of one table's prefixes. It has an account only while a prefix takes something, and
// is safe for concurrent use.
type Ledger struct {
	grants []Grant
	// seed keeps users from making different chunks with the same hash.
	seed maphash.Seed

	mu       sync.Mutex // guards the fields below; taken after a partition's lock
	accounts map[string]*account
	garbage  map[string][]batch // by prefix, oldest first
	// leftovers has the chunks of failed uploads, by prefix and hash.
	leftovers map[string]map[uint64]leftover
	bytes     int64
	// dating is when StartDating was called. hasUndated says that the ledger had accounts then.
	dating     time.Time
	hasUndated bool
}

type account struct {
	size Size
	// opened is the time from Ledger.dating to the first key of the prefix, or undated.
	opened time.Duration
}

// undated marks an account whose keys are older than its ledger.
const undated time.Duration = -1

// batch is chunks that had all lost their references by a time.
type batch struct {
	time  time.Time
	bytes int64
}

// NewLedger returns an empty ledger for a table with these grants.
func NewLedger(grants []Grant) *Ledger {
	return &Ledger{
		grants: grants, seed: maphash.MakeSeed(),
		accounts: map[string]*account{}, garbage: map[string][]batch{}, leftovers: map[string]map[uint64]leftover{},
	}
}

// Counts reports whether the ledger has the prefixes of these grants. A nil ledger has none.
func (l *Ledger) Counts(grants []Grant) bool {
	if l == nil {
		return len(grants) == 0
	}
	return slices.EqualFunc(l.grants, grants, func(a, b Grant) bool { return a.String() == b.String() })
}

// Add adds a change of a key to its prefixes. It does not retain key.
func (l *Ledger) Add(key string, change Size) {
	if change != (Size{}) {
		l.update(key, func(prefix string) { l.addLocked(prefix, change) })
	}
}

// update calls do under the lock for each prefix of a key. There are several if one user may write org/7/, and
// another only org/7/anna/.
func (l *Ledger) update(key string, do func(prefix string)) {
	prefixes := make([]string, 0, 4)
	for _, g := range l.grants {
		if prefix, ok := g.PrefixOf(key); ok && !slices.Contains(prefixes, prefix) {
			prefixes = append(prefixes, prefix)
		}
	}
	if len(prefixes) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, prefix := range prefixes {
		do(prefix)
	}
}

func (l *Ledger) addLocked(prefix string, change Size) {
	a := l.accounts[prefix]
	if a == nil {
		a = &account{opened: undated}
		if !l.dating.IsZero() {
			a.opened = time.Since(l.dating)
		}
		l.accounts[strings.Clone(prefix)] = a
		l.bytes += accountBytes + int64(len(prefix))
	}
	a.size = a.size.Plus(change)
	if a.size == (Size{}) {
		delete(l.accounts, prefix)
		l.bytes -= accountBytes + int64(len(prefix))
	}
}

// AddGarbage charges chunks to which a key no longer refers, or never has, until ReleaseGarbage.
func (l *Ledger) AddGarbage(key string, bytes int64, now time.Time) {
	l.update(key, func(prefix string) {
		l.addLocked(prefix, Size{Retained: bytes, Chunks: bytes})
		batches := l.garbage[prefix]
		n := len(batches)
		isSameMinute := n > 0 && batches[n-1].time.Truncate(time.Minute).Equal(now.Truncate(time.Minute))
		if isSameMinute || n == maxBatches {
			batches[n-1] = batch{now, batches[n-1].bytes + bytes}
			return
		}
		l.garbage[strings.Clone(prefix)] = append(batches, batch{now, bytes})
	})
}

// ReleaseGarbage stops charging the chunks that had lost their references before a time.
func (l *Ledger) ReleaseGarbage(before time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.releaseLeftoversLocked(before)
	for prefix, batches := range l.garbage {
		for ; len(batches) > 0 && batches[0].time.Before(before); batches = batches[1:] {
			l.addLocked(prefix, Size{Retained: -batches[0].bytes, Chunks: -batches[0].bytes})
		}
		l.garbage[prefix] = batches
		if len(batches) == 0 {
			delete(l.garbage, prefix)
		}
	}
}

// Size returns the size of a prefix.
func (l *Ledger) Size(prefix string) Size {
	l.mu.Lock()
	defer l.mu.Unlock()
	if a := l.accounts[prefix]; a != nil {
		return a.size
	}
	return Size{}
}

// StartDating follows the first count of the table. The prefixes that have keys by then are older than any age.
func (l *Ledger) StartDating() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dating = time.Now()
	l.hasUndated = len(l.accounts) > 0
}

// IsOlder reports whether a prefix has had keys for longer than age.
func (l *Ledger) IsOlder(prefix string, age time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.accounts[prefix]
	return a != nil && (a.opened == undated || time.Since(l.dating)-a.opened > age)
}

// MayHaveOlder reports whether IsOlder may be true for some prefix.
func (l *Ledger) MayHaveOlder(age time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.hasUndated || time.Since(l.dating) > age
}

// Each visits all prefixes. Writes wait meanwhile, so visit must be quick.
func (l *Ledger) Each(visit func(prefix string, size Size)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for prefix, a := range l.accounts {
		visit(prefix, a.size)
	}
}

// Bytes returns about how much memory the ledger takes.
func (l *Ledger) Bytes() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bytes
}
