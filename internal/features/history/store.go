package history

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/kv"
)

// maxKeyBytes bounds the history of one key.
const maxKeyBytes = 16 << 20

// Disk is the engine's disk, of which this package uses the keys that begin with historyTag.
type Disk interface {
	// Write applies changes atomically, and syncs them.
	Write(changes []Change) error
	// Scan yields the rows in [from, until). The slices are valid only during the call.
	Scan(from, until []byte, yield func(key, value []byte) bool) error
	// Lookups calls use with a function that reads single rows, as they are now. use may scan, but must not write.
	Lookups(use func(Lookup))
}

// Lookup returns a copy of a row's value, or nil if there is none. If it fails, the row is read with a scan.
type Lookup = func(key []byte) ([]byte, error)

// Change sets a row. Without a Value it deletes the row, or the range up to Until.
type Change struct {
	Key, Until, Value []byte
}

// Edits is some edits of one table.
type Edits struct {
	Table *Table
	Edits []Edit
}

// Store is the histories on one node's disk. It is safe for concurrent use.
type Store struct {
	codec    record.Codec
	report   func(error)
	keyBytes int64
	memory   *memlimit.Limit
	// cachedBytes is the size of recent, cache and attempts.
	cachedBytes atomic.Int64

	// writeMu is held from the first read of a batch until it is written. Readers do not take it.
	writeMu sync.Mutex

	mu       sync.Mutex // guards what follows; taken after writeMu, and never held while the disk is used
	disk     Disk
	totals   map[TableID]totals
	recent   recentRows
	cache    *rowCache
	attempts *attemptCache
	watches  logWatches
	// isDiscarded says that the rows on disk no longer count. The next write removes them.
	isDiscarded bool
}

// NewStore returns a store without a disk. Its caches scale with memory, which may be nil. report gets the errors that
// fail no call.
func NewStore(memory *memlimit.Limit, report func(error)) *Store {
	return &Store{
		codec: record.NewCodec(), report: report, keyBytes: maxKeyBytes, memory: memory,
		totals: map[TableID]totals{}, cache: &rowCache{}, attempts: &attemptCache{}, watches: logWatches{},
	}
}

// CachedBytes returns the size of the store's caches. It takes no lock.
func (s *Store) CachedBytes() int64 { return s.cachedBytes.Load() }

// SetDisk replaces the disk. With nil, the store is empty and keeps nothing.
func (s *Store) SetDisk(d Disk) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.disk = d
	s.watches.wakeAll()
	s.forgetRowsLocked()
	clear(s.totals)
}

// Discard empties the store. It does not wait for the disk.
func (s *Store) Discard() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isDiscarded = true
	s.forgetRowsLocked()
}

func (s *Store) forgetRowsLocked() {
	s.recent = recentRows{}
	s.emptyCachesLocked()
}

func (s *Store) emptyCachesLocked() {
	s.cache, s.attempts = &rowCache{}, &attemptCache{}
	s.countCachedLocked()
}

func (s *Store) countCachedLocked() {
	s.cachedBytes.Store(int64(s.recent.bytes) + s.cache.rows.Bytes() + s.attempts.bytes())
}

// IsDiscarded reports whether the disk still has what was discarded. The next Commit removes it.
func (s *Store) IsDiscarded() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isDiscarded
}

// Commit calls write with the changes that store some edits, and returns its error. A history that cannot be read
// does not fail the write, and lacks those edits.
func (s *Store) Commit(all []Edits, write func([]Change) error) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	b := s.beginLocked()
	if b.disk == nil {
		return write(nil)
	}
	b.prepareFor(all)
	b.withLookups(func() {
		for _, some := range all {
			s.loadTotals(b, some.Table.ID)
			s.add(b, some.Table, some.Edits)
		}
	})
	if b.err != nil {
		s.report(fmt.Errorf("some edits are left out of the history: %w", b.err))
	}
	return s.finishLocked(b, write)
}

// LastValue returns the base of the key's delete whose read was newest, or nil, and the time of that read. unwritten are
// the key's edits that may not be committed yet.
func (s *Store) LastValue(t *Table, key string, unwritten []Edit) (_ []byte, read clock.Timestamp) {
	b := s.newBatch() // which is never written
	s.loadTotals(b, t.ID)
	s.add(b, t, unwritten)
	k := b.open(t, key)
	if k.Trash == nil {
		return nil, 0
	}
	e, _ := k.edit(k.Trash.ID)
	return e.Base, e.Read
}

// Info describes a table's history.
func (s *Store) Info(id TableID) kv.HistoryInfo {
	t := s.loadTotals(s.newBatch(), id)
	if t.Edits == 0 {
		return kv.HistoryInfo{}
	}
	return kv.HistoryInfo{Bytes: t.Bytes, Edits: t.Edits, Oldest: t.Oldest.Time()}
}

func (s *Store) add(b *batch, t *Table, edits []Edit) {
	for _, e := range edits {
		k := b.open(t, e.Key)
		e.maybeDropSent(afterTrim(s.keyBytes))
		if e.exceeds(afterTrim(s.keyBytes)) && !e.IsUndo { // it would push out all earlier entries, and then itself
			k.HasGap = true
			k.noteLeftOut()
			k.save()
			continue
		}
		k.add(e)
		k.trim(s.keyBytes, e.Kind == Deleted)
		k.save()
	}
}

func (s *Store) newBatch() *batch {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.newBatchLocked()
}

func (s *Store) newBatchLocked() *batch {
	b := &batch{codec: s.codec, changed: map[string][]byte{}, totals: map[TableID]*totals{}, entriesOf: map[keyPrefix][]string{}}
	if !s.isDiscarded && s.disk != nil {
		b.disk, b.attempts = s.disk, s.attempts
	}
	return b
}

// beginLocked returns a batch that will be written.
func (s *Store) beginLocked() *batch {
	s.mu.Lock()
	d, isDiscarded := s.disk, s.isDiscarded
	s.mu.Unlock()
	if isDiscarded && d != nil && removeAll(d) == nil {
		s.mu.Lock()
		s.isDiscarded = false
		s.forgetRowsLocked()
		clear(s.totals)
		s.mu.Unlock()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.newBatchLocked()
	if b.disk != nil {
		b.cache = s.cache
	}
	return b
}

func removeAll(d Disk) error {
	all, isEmpty := Change{Key: []byte{historyTag}, Until: []byte{historyTag + 1}}, true
	err := d.Scan(all.Key, all.Until, func(_, _ []byte) bool {
		isEmpty = false
		return false
	})
	if isEmpty && err == nil {
		return nil
	}
	return d.Write([]Change{all})
}

// loadTotals gives a batch its own copy of a table's totals.
func (s *Store) loadTotals(b *batch, id TableID) *totals {
	if b.totals[id] == nil {
		s.mu.Lock()
		t, isCached := s.totals[id]
		s.mu.Unlock()
		if !isCached || b.disk == nil {
			t, _ = get[totals](b, id.row(totalsTag, ""))
		}
		b.totals[id] = &t
	}
	return b.totals[id]
}

func (s *Store) finishLocked(b *batch, write func([]Change) error) error {
	err := write(b.changes())
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil || b.err != nil {
		s.forgetRowsLocked() // a failed write may have reached the disk
		return err
	}
	s.recent.note(b, s.memory.ScaleDownTo(maxRecentBytes, leastRecentBytes))
	b.cache.note(b, s.memory.ScaleDownTo(maxCachedBytes, leastCachedBytes))
	b.attempts.note(b.changedAttempts, s.memory.Scale(maxAttemptBytes))
	s.countCachedLocked()
	for id, t := range b.totals {
		if t.LastNumber != s.totals[id].LastNumber {
			s.watches.wake(id)
		}
		s.totals[id] = *t
	}
	return nil
}

// update changes a table's history in a batch of its own. A change of only the totals is written with the next batch.
func (s *Store) update(id TableID, change func(*batch)) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	b := s.beginLocked()
	if b.disk == nil {
		return nil
	}
	s.loadTotals(b, id)
	b.withLookups(func() { change(b) })
	return s.finishLocked(b, func(changes []Change) error {
		if len(changes) == 0 {
			return b.err
		}
		return b.disk.Write(changes)
	})
}

// tables lists the histories on disk.
func (s *Store) tables() (ids []TableID, _ error) {
	b := s.newBatch()
	for next := []byte{historyTag}; next != nil; {
		from := next
		next = nil
		b.scan(from, []byte{historyTag + 1}, func(row, _ []byte) bool {
			id := TableID(row[1:])
			ids, next = append(ids, id), prefixEnd(id.prefix())
			return false
		})
	}
	return ids, b.err
}

// drop removes a history.
func (s *Store) drop(id TableID) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	b := s.beginLocked()
	s.mu.Lock()
	delete(s.totals, id)
	s.recent.forget(id)
	s.emptyCachesLocked()
	s.mu.Unlock()
	if b.disk == nil {
		return nil
	}
	return b.disk.Write([]Change{{Key: id.prefix(), Until: prefixEnd(id.prefix())}})
}

// Move copies all histories to a disk that is about to replace the node's. If any row is unreadable or has no room,
// it copies none. Its errors are those of the new disk.
func (s *Store) Move(from, to Disk, hasRoom func() bool) error {
	const batchBytes = 4 << 20
	for next := []byte{historyTag}; ; {
		var changes []Change
		size := 0
		obstacle := from.Scan(next, []byte{historyTag + 1}, func(row, value []byte) bool {
			changes = append(changes, Change{Key: slices.Clone(row), Value: slices.Clone(value)})
			size += len(row) + len(value)
			return size < batchBytes
		})
		if len(changes) > 0 && !hasRoom() {
			obstacle = errors.New("there is no room to copy them")
		}
		if obstacle != nil {
			s.report(fmt.Errorf("the histories on the old disk are lost, unless other members have them: %w", obstacle))
			return removeAll(to)
		}
		if len(changes) == 0 {
			return nil
		}
		if err := to.Write(changes); err != nil {
			return err
		}
		next = successor(changes[len(changes)-1].Key)
	}
}

// keysAfter returns some keys with a prefix that have a row of one kind, with the rows' values.
func keysAfter[T any](b *batch, id TableID, tag byte, prefix, after string) (keys []string, values []T) {
	const limit = 256
	b.scanKeys(id, tag, prefix, after, func(key string, value []byte) bool {
		keys, values = append(keys, key), append(values, decode[T](b, value))
		return len(keys) < limit
	})
	return keys, values
}

// scanKeys is scan for the rows of one kind that are named by their keys.
func (b *batch) scanKeys(id TableID, tag byte, prefix, after string, yield func(key string, value []byte) bool) {
	start := len(id.row(tag, ""))
	b.scan(id.row(tag, max(prefix, after+"\x00")), prefixEnd(id.row(tag, prefix)), func(row, value []byte) bool {
		return yield(string(row[start:]), value)
	})
}
