package journal

import (
	"cmp"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/ordered"
	"github.com/kvnode/kvnode/kv"
)

// The defaults of Config.
const (
	DefaultMaxBytes = 256 << 20
	DefaultMaxAge   = 30 * 24 * time.Hour
)

const (
	// maxMemoryBytes bounds the entries that are not in a file. The newest stays however large it is.
	maxMemoryBytes = 64 << 20
	// maxIndexBytes bounds the memory for the entries in files, each of which takes itemBytes and its key.
	maxIndexBytes = 48 << 20
	itemBytes     = 224
)

// Config configures a Log. The zero Config keeps everything in memory.
type Config struct {
	// Dir is the folder for the segments. It is created when the first one is.
	Dir string
	// MaxBytes bounds the files, and MaxAge the time for which an entry stays there.
	MaxBytes int64
	MaxAge   time.Duration
	// IsLow reports whether the disk is too full for new entries. It must not block.
	IsLow func() bool
	// Report is told of damage, and when writing begins to fail.
	Report func(error)
	// OnEvicted, if set, is told at most once a minute how many more entries with overlaps were evicted.
	OnEvicted func(n uint64)
	Now       func() time.Time
	// Earliest is that of steady.Clock, by which files are deleted for their age. Default: Now.
	Earliest func(period time.Duration) time.Time
	// Memory is the node's memory limit, with which the bounds on the log's memory shrink. Default: none.
	Memory *memlimit.Limit
	// Owner, if set, returns the prefix of end users to which a key belongs, or "", and the bytes that the entries of
	// that prefix may take in files. It must not block.
	Owner func(table, key string) (prefix string, limit int64)
}

// Rank says how much an entry knows about its conflict. The numbers are part of the format.
type Rank uint8

// The ranks, from lowest to highest.
const (
	// Plain is a conflict without known overlaps.
	Plain Rank = iota
	// Heard has the overlaps that another node has reported.
	Heard
	// Merged has the overlaps that the handler has reported at this node, with its calls.
	Merged
)

// Head is what is known about an entry without reading it.
type Head struct {
	ID, Table, Key string
	Epoch          uint64
	// Position orders the entries. It is about the time of the conflict, in Unix nanoseconds.
	Position int64
	// Handler identifies the module and the configuration that reported the overlaps.
	Handler uint64
	// End says how the conflict ended, if that is known.
	End  kv.State
	Rank Rank
}

// IsOlder reports whether h comes before other in the order of the journal.
func (h Head) IsOlder(other Head) bool {
	return h.Position < other.Position || h.Position == other.Position && h.ID < other.ID
}

// item is an entry in the index. Its body is either in a segment or in memory.
type item struct {
	Head

	segment *segment
	offset  int64
	sizes   sizes
	body    []byte
	// wantsFile is set for a body in memory that belongs in a file.
	wantsFile bool
	// prefix is that of the owner of a body in memory.
	prefix string
}

func (it *item) indexBytes() int64 { return itemBytes + int64(len(it.Key)) }

// Log holds entries. It is safe for concurrent use. Add, Load, Maintain and Sync may wait for the
// disk, and the other methods never do.
type Log struct {
	cfg Config

	syncMu      sync.Mutex // held during Sync; taken before filesMu
	hasUnsynced atomic.Bool

	filesMu sync.Mutex // guards files; taken before mu
	files   files

	// offsetsMu is held for reading while a body is read, and for writing while a segment is replaced. It is taken
	// between filesMu and mu.
	offsetsMu sync.RWMutex

	mu    sync.Mutex // guards what follows, and the items
	byID  map[string]*item
	order ordered.Tree[*item]
	// segments lists those whose entries are in the index, and obsolete those whose files must be deleted.
	segments, obsolete []*segment
	inMemory           []*item // oldest first
	memoryBytes        int64
	memoryByOwner      map[owner]int64
	// ended lists the entries in files whose End has yet to be written.
	ended []*item
	// epochs has the current epoch of each table. Entries of earlier epochs are dropped.
	epochs    map[string]uint64
	evictions evictions
	// failure is nil unless the last write has failed, and eraseFailure unless erased entries remain in a file.
	failure, eraseFailure error
}

// Open reads the index from the files of earlier processes. What it cannot read is reported and skipped.
func Open(cfg Config) *Log {
	cfg.MaxBytes, cfg.MaxAge = cmp.Or(cfg.MaxBytes, DefaultMaxBytes), cmp.Or(cfg.MaxAge, DefaultMaxAge)
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Earliest == nil {
		cfg.Earliest = func(time.Duration) time.Time { return cfg.Now() }
	}
	if cfg.IsLow == nil {
		cfg.IsLow = func() bool { return false }
	}
	if cfg.Report == nil {
		cfg.Report = func(error) {}
	}
	isOlder := func(a, b *item) bool { return a.IsOlder(b.Head) }
	l := &Log{cfg: cfg, byID: map[string]*item{}, order: ordered.NewTree(isOlder)}
	l.memoryByOwner = map[owner]int64{}
	if l.HasFiles() {
		l.readSegments()
		l.Maintain()
	}
	return l
}

// HasFiles reports whether the log has a folder.
func (l *Log) HasFiles() bool { return l.cfg.Dir != "" }

// Persists reports whether the entries of a table belong in files. The values of a table in memory never reach the disk.
func (l *Log) Persists(isTableOnDisk bool) bool {
	return l.HasFiles() && isTableOnDisk
}

// Add stores an entry. A Plain one is kept only if it can be written to a file.
func (l *Log) Add(h Head, c *kv.Conflict, isTableOnDisk bool) {
	if known, ok := l.Find(h.ID); ok && known.Rank > h.Rank {
		return
	}
	it := &item{Head: h, wantsFile: l.Persists(isTableOnDisk)}
	if it.body, it.sizes = encodeBody(c); l.addSpare(it) {
		return
	}
	defer l.reportEvictions()
	if it.wantsFile {
		l.filesMu.Lock()
		defer l.filesMu.Unlock()
		if l.writeEntry(it) {
			return
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if h.Rank > Plain && l.indexLocked(it) {
		o, _ := l.ownerOf(h)
		it.prefix = o.prefix
		l.inMemory = append(l.inMemory, it)
		l.countInMemoryLocked(it, 1)
		l.trimMemoryLocked()
	}
}

func (it *item) memoryBytes() int64 { return it.indexBytes() + it.sizes.total() }

// indexLocked makes an item the entry for its ID, unless that has a higher rank or its table was dropped.
func (l *Log) indexLocked(it *item) bool {
	known := l.byID[it.ID]
	if known != nil && known.Rank > it.Rank || it.Epoch < l.epochs[it.Table] {
		return false
	}
	if known != nil {
		it.End = cmp.Or(it.End, known.End)
		l.order.Delete(known)
	}
	l.byID[it.ID] = it
	l.order.Set(it)
	return true
}

func (l *Log) unindexLocked(it *item) {
	if l.byID[it.ID] != it {
		return
	}
	l.order.Delete(it)
	if delete(l.byID, it.ID); len(l.byID) == 0 {
		l.byID = map[string]*item{} // an empty map would keep its memory
	}
}

func (l *Log) trimMemoryLocked() {
	bound := l.cfg.Memory.Scale(maxMemoryBytes)
	if newest := l.inMemory[len(l.inMemory)-1]; newest.prefix != "" {
		bound += newest.memoryBytes() // or one large entry of an end user would evict all others
	}
	for len(l.inMemory) > 1 && l.memoryBytes > bound {
		i := l.victimInMemoryLocked(bound)
		victim := l.inMemory[i]
		copy(l.inMemory[1:], l.inMemory[:i])
		l.inMemory[0], l.inMemory = nil, l.inMemory[1:]
		l.countInMemoryLocked(victim, -1)
		if victim.segment == nil { // otherwise it has just been written
			l.evictLocked(victim)
		}
	}
}

// removeInMemoryLocked takes items off the list of those in memory, and leaves the index as it is.
func (l *Log) removeInMemoryLocked(goes func(*item) bool) {
	l.inMemory = slices.DeleteFunc(l.inMemory, func(it *item) bool {
		if !goes(it) {
			return false
		}
		l.countInMemoryLocked(it, -1)
		return true
	})
}

// Find returns the head of an entry.
func (l *Log) Find(id string) (Head, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if it := l.byID[id]; it != nil {
		return it.Head, true
	}
	return Head{}, false
}

// Before yields the heads of the entries that are older than start, newest first. It holds no lock while
// it yields.
func (l *Log) Before(start Head) iter.Seq[Head] {
	const batchSize = 128
	return func(yield func(Head) bool) {
		for batch := make([]Head, 0, batchSize); ; start, batch = batch[batchSize-1], batch[:0] {
			batch = l.appendBefore(batch, start)
			if slices.ContainsFunc(batch, func(h Head) bool { return !yield(h) }) || len(batch) < batchSize {
				return
			}
		}
	}
}

// appendBefore fills the capacity of batch.
func (l *Log) appendBefore(batch []Head, start Head) []Head {
	l.mu.Lock()
	defer l.mu.Unlock()
	ordered.Descend(l.order, &item{Head: start}, func(it *item) bool {
		if it.IsOlder(start) {
			batch = append(batch, it.Head)
		}
		return len(batch) < cap(batch)
	})
	return batch
}

// Load reads an entry. Without withValues it is Brief, and the values
// are not read. An entry that turns out to be damaged is reported and forgotten.
func (l *Log) Load(id string, withValues bool) (_ kv.Conflict, ok bool) {
	l.offsetsMu.RLock()
	defer l.offsetsMu.RUnlock()
	l.mu.Lock()
	held := l.byID[id]
	if held == nil {
		l.mu.Unlock()
		return kv.Conflict{}, false
	}
	it := *held
	l.mu.Unlock()
	if it.segment != nil {
		if it.body, ok = l.readBody(&it, withValues); !ok {
			return kv.Conflict{}, false
		}
	}
	c, err := decodeBody(it.body, it.sizes, withValues)
	if err != nil {
		l.reportDamage(it.segment, err)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.unindexLocked(held)
		return kv.Conflict{}, false
	}
	c.ID, c.Table, c.Key = it.ID, it.Table, it.Key
	return c, true
}

// End records how a conflict ended, if it has an entry.
func (l *Log) End(id string, how kv.State) {
	l.mu.Lock()
	defer l.mu.Unlock()
	it := l.byID[id]
	if it == nil || it.End != "" {
		return
	}
	if it.End = how; it.segment != nil {
		l.ended = append(l.ended, it)
	}
}

// SetEpochs drops the entries of each table that are older than its given epoch, now and when they are
// added later. The log keeps the map. The next Maintain deletes the files.
func (l *Log) SetEpochs(epochs map[string]uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.epochs = epochs
	l.removeSegmentsLocked(l.isDroppedLocked)
	l.removeSparesLocked(func(it *item) bool { return it.Epoch < epochs[it.Table] })
	l.removeInMemoryLocked(func(it *item) bool {
		if it.Epoch >= epochs[it.Table] {
			return false
		}
		l.unindexLocked(it)
		return true
	})
}

func (l *Log) isDroppedLocked(s *segment) bool { return s.epoch < l.epochs[s.table] }

// Move gives the entries of a table another epoch, so that SetEpochs does not drop them.
func (l *Log) Move(table string, from, to uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, it := range l.byID {
		if it.Table == table && it.Epoch == from {
			it.Epoch = to
		}
	}
	for _, s := range l.segments {
		if s.table == table && s.epoch == from {
			s.epoch, s.isMoved = to, true
		}
	}
}

func (l *Log) maxIndexBytes() int64 { return l.cfg.Memory.Scale(maxIndexBytes) }

// MemoryBytes returns the memory of the index, and of the entries that are not in a file.
func (l *Log) MemoryBytes() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.usageLocked().indexBytes + l.memoryBytes + l.evictions.spareBytes
}

// FileBytes returns the space that the files take.
func (l *Log) FileBytes() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.usageLocked().bytes
}
