package changes

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/engine/internal/keyed"
)

const (
	// Partitions is the number of partitions of a table. An actor has a separate counter in each.
	//
	// A partition is the unit of locking, clocks and repair. Sixteen are enough to keep writers apart, and few
	// enough to compare all clocks every second. The number is not configurable, because nodes that disagreed on
	// it could not repair each other.
	Partitions = 16
	// MaxKeys limits the keys in a log. The least recently changed are dropped first.
	MaxKeys = 110_000
	// Retention is how long a change is kept if no reader is waiting for it.
	Retention = 10 * time.Minute

	// longRetention applies instead after RetainFrom.
	longRetention = 24 * time.Hour
	// maxRecords limits a log in which many actors change the same keys.
	maxRecords = 8 * MaxKeys
	// minSlots is the length below which outdated slots are not worth removing.
	minSlots = 1024
	// A log frees its spare capacity once it has shrunk to 1/shrinkFactor of its peak size.
	shrinkFactor = 4
)

// Log holds the changed keys of a table, each at the offset of its latest change. The zero Log is
// empty and ready to use. It is safe for concurrent use and never waits for a reader.
type Log struct {
	// budget is nil unless the log shares one. charged is the size last reported to it.
	budget  *Budget
	charged atomic.Int64
	// rejudged is nil unless OnRejudge has set it.
	rejudged func(keys []string)

	mu      sync.Mutex           // guards the fields below; taken after a partition's lock
	slots   []slot               // sorted by offset, including outdated ones
	keys    keyed.Index[*record] // the first record of each key
	spare   *record              // the last record dropped, kept for reuse
	records int
	peak    int    // the most records since the last compaction
	next    uint64 // the offset of the next change
	dropped uint64 // all records before this offset are gone
	ages    []age
	bytes   int64 // size of the records and their keys

	checkpoints   []checkpoint // sorted by offset
	checkpointDue uint64       // the offset of the next checkpoint
	unexplained   []uint64     // the offsets of the records of kind unexplained, sorted

	actors  []*actorState
	eras    []era
	numEras int
	// currentEra is the ID of the last of eras, or 0. It is also read without mu.
	currentEra atomic.Uint64

	readers map[*Reader]struct{}
	filters filters
	wakeup  chan struct{} // closed on the next change; nil while no reader waits
	closed  bool
	// generation counts calls of Reopen. Readers of an earlier generation are closed.
	generation int
	// bookmarked is nil while there are no bookmarks, or only outdated ones.
	bookmarked *bookmarked
	// retained is nil unless RetainFrom has set it.
	retained *age
}

// slot is one offset in the log. It is outdated once its record has moved to a later offset.
type slot struct {
	offset uint64
	*record
}

func (s slot) isOutdated() bool { return s.offset != s.last }

// record summarizes the changes of one key that have the same kind and actor.
type record struct {
	key   string
	other *record // the next record of the same key
	// first and last are the offsets of the earliest and the latest of the changes.
	first, last uint64
	// state is the actor's, counter is the greatest among the mutations, and base is the actor's
	// base after the latest one. They are set only for changes caused by a mutation.
	state         *actorState
	counter, base uint64
	hash          keyed.Hash
	partition     uint8
	kind          kind
}

// kind is the reason why a key is in the log.
type kind uint8

const (
	// visible: a mutation changed what readers see.
	visible kind = iota
	// invisible: a mutation changed nothing here, but may have on a node that received it earlier.
	invisible
	// skipped: a full transfer removed versions, by mutations whose keys the log never learned.
	skipped
	// unexplained: the versions changed, but no new mutation came with the change.
	unexplained
	// reresolved: the versions are the same, but may now resolve to a different value.
	reresolved
)

// age records that all changes before an offset happened before a time.
type age struct {
	at     time.Duration
	offset uint64
}

// Rejudge tells readers that the keys may resolve to different values although their versions are
// unchanged.
func (l *Log) Rejudge(keys ...string) {
	if l.rejudged != nil {
		l.rejudged(keys)
	}
	defer l.budget.trim()
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.readers) == 0 || len(keys) == 0 {
		return
	}
	for _, key := range keys {
		l.unparkForLocked(key)
		l.appendLocked(key, reresolved, nil)
		l.boundLocked()
	}
	l.wakeLocked()
}

// OnRejudge passes the keys of every Rejudge to a function, even while the log has no readers. It must be
// called before the log is shared.
func (l *Log) OnRejudge(do func(keys []string)) { l.rejudged = do }

// Wake wakes the waiting readers without recording a change. For bookmarks, all keys count as changed.
func (l *Log) Wake() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wakeAllLocked()
}

// Close makes every reader return ErrClosed once it has read the rest of the log.
func (l *Log) Close() {
	defer l.budget.track(l)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	l.wakeAllLocked()
}

// Reopen accepts new readers again after Close.
func (l *Log) Reopen() {
	defer l.budget.track(l)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = false
	l.generation++
	l.wakeAllLocked()
}

// Len returns the number of slots, including outdated ones.
func (l *Log) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.slots)
}

// RetainFrom keeps the changes that a reader has yet to read for a day, or until the next call, within the log's bounds.
// Otherwise a backup whose upload takes longer than Retention would have to start over, again and again.
func (l *Log) RetainFrom(r *Reader) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.retained = &age{offset: r.offset} // Age dates it
}

// Age drops the changes that are older than Retention and that all readers have passed. A change is
// dated by the first call after it. now must never decrease.
func (l *Log) Age(now time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.retained != nil && l.retained.at == 0 {
		l.retained.at = now
	}
	if n := len(l.ages); n == 0 || l.ages[n-1].offset < l.next {
		l.ages = append(l.ages, age{at: now, offset: l.next})
	}
	for len(l.ages) > 1 && now-l.ages[1].at >= Retention {
		l.ages = l.ages[1:]
	}
	if now-l.ages[0].at < Retention {
		return
	}
	before := l.ages[0].offset
	if l.retained != nil && now-l.retained.at < longRetention {
		before = min(before, l.retained.offset)
	}
	l.forgetErasLocked(before)
	for r := range l.readers {
		if r.parked == nil && r.offset >= l.dropped && r.generation == l.generation {
			before = min(before, r.offset)
		}
	}
	for len(l.slots) > 0 && l.slots[0].offset < before {
		l.dropFirstLocked()
	}
	l.compactLocked()
	l.chargeLocked()
}

// appendLocked moves the key's record to the end of the log, or creates one there. Skipped and
// unexplained changes always get a new record and never move, because a reader that has passed them
// treats their cause as delivered.
func (l *Log) appendLocked(key string, k kind, state *actorState) *record {
	first, hash := l.keys.Enter(key, func(r *record) bool { return r.key == key })
	head := *first
	r := head
	for r != nil && (r.kind != k || r.state != state) {
		r = r.other
	}
	if r == nil || k == skipped || k == unexplained {
		if r, l.spare = l.spare, nil; r == nil {
			r = &record{}
		}
		if head != nil {
			key = head.key // share one copy of the key
		} else {
			l.bytes += int64(len(key))
		}
		if k == unexplained {
			l.unexplained = append(l.unexplained, l.next)
		}
		l.bytes += recordBytes
		*r = record{key: key, hash: hash, other: head, first: l.next, state: state, kind: k}
		*first = r
		l.records++
		l.peak = max(l.peak, l.records)
	}
	if r == head && r.other == nil {
		r.key = key // the next comparison with the same copy need not read it
	}
	r.last = l.next
	if len(l.slots) == cap(l.slots) { // a full log slides through its array, and append would add too little
		l.slots = slices.Grow(l.slots, len(l.slots)/2+1)
	}
	l.slots = append(l.slots, slot{offset: l.next, record: r})
	l.next++
	return r
}

func (l *Log) boundLocked() {
	for l.keys.Len() > MaxKeys || l.records > maxRecords {
		l.dropFirstLocked()
	}
	if len(l.slots) >= max(minSlots, 2*l.records) {
		l.slots = slices.DeleteFunc(l.slots, slot.isOutdated)
		l.thinCheckpointsLocked()
	}
	l.checkpointLocked()
	l.chargeLocked()
}

func (l *Log) dropFirstLocked() {
	s := l.slots[0]
	l.slots[0] = slot{}
	l.slots = l.slots[1:]
	for len(l.checkpoints) > 0 && l.checkpoints[0].offset <= s.offset {
		l.checkpoints[0] = checkpoint{}
		l.checkpoints = l.checkpoints[1:]
	}
	if s.isOutdated() {
		return
	}
	l.dropped = s.offset + 1
	if s.state != nil {
		s.state.floor.raise(s.partition, s.counter)
	}
	if s.kind == unexplained {
		l.unexplained = l.unexplained[1:]
	}
	l.unlinkLocked(s.record)
}

// unlinkLocked removes a record that no slot refers to any more.
func (l *Log) unlinkLocked(r *record) {
	l.records--
	l.bytes -= recordBytes
	if !l.keys.Replace(r.hash, r, r.other) {
		before := l.firstLocked(r.key)
		for before.other != r {
			before = before.other
		}
		before.other = r.other
	} else if r.other == nil {
		l.bytes -= int64(len(r.key))
	}
	*r, l.spare = record{}, r
}

// firstLocked returns the key's first record, or nil.
func (l *Log) firstLocked(key string) *record {
	return l.keys.Find(key, func(r *record) bool { return r.key == key })
}

// compactLocked frees the spare capacity of the slices after the log has shrunk.
func (l *Log) compactLocked() {
	if l.records*shrinkFactor >= l.peak {
		return
	}
	l.slots, l.ages = append([]slot(nil), l.slots...), slices.Clone(l.ages)
	l.unexplained = append([]uint64(nil), l.unexplained...)
	l.peak = l.records
}

// fromLocked returns the slots at or after offset.
func (l *Log) fromLocked(offset uint64) []slot {
	i, _ := slices.BinarySearchFunc(l.slots, offset, func(s slot, p uint64) int { return cmp.Compare(s.offset, p) })
	return l.slots[i:]
}

func (l *Log) wakeupLocked() <-chan struct{} {
	if l.wakeup == nil {
		l.wakeup = make(chan struct{})
	}
	return l.wakeup
}

// wakeLocked wakes the waiting readers that are not parked.
func (l *Log) wakeLocked() {
	if l.wakeup != nil {
		close(l.wakeup)
		l.wakeup = nil
	}
}
