// Package changes remembers which keys of a table have changed at one node, by which mutations, so
// that a watcher can follow them there and go on at another node.
//
// Nodes learn mutations in different orders, so a place in one node's log means nothing to another.
// A [Position] names mutations instead: those whose keys a watcher has been given, and those that it
// may have seen. A log goes on from it when it has all of the second kind, and still knows the keys
// of all that it has beyond the first. The package reads no clock and starts no goroutine.
package changes

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/engine/keyed"
)

const (
	// Partitions is the number of a table's replicas, in each of which an actor counts by itself.
	Partitions = 16
	// MaxKeys bounds the keys of a log. Those that changed longest ago go first.
	MaxKeys = 110_000
	// Retention is how long a change is remembered that no reader waits for.
	Retention = 10 * time.Minute

	// maxRecords bounds a log in which many actors change the same keys.
	maxRecords = 8 * MaxKeys
	// minSlots is the length below which outdated slots are not worth removing.
	minSlots = 1024
	// shrinkFactor is how many times larger than its content a log may have been before its room is given back.
	shrinkFactor = 4
)

// Log is the changed keys of a table, each at the place of its latest change. A reader is little
// more than a place in it, so one that never reads costs nothing. The zero Log is empty and ready.
// Safe for concurrent use; it never waits for a reader.
type Log struct {
	// budget is nil unless the log shares one, and charged is what that knows of bytes.
	budget  *Budget
	charged atomic.Int64

	mu      sync.Mutex           // guards what follows; taken after the lock of a partition
	slots   []slot               // by place, outdated ones included
	keys    keyed.Index[*record] // the first record of each key
	spare   *record              // the one that was dropped last, to be used again
	records int
	peak    int    // the most records since room was given back
	next    uint64 // the place of the next change
	dropped uint64 // no record before this place is left
	ages    []age
	bytes   int64 // of the records and their keys

	checkpoints   []checkpoint // by place
	checkpointDue uint64       // the place of the next
	unexplained   []uint64     // the places of the records of that kind, in order

	actors  []*actorState
	eras    []era
	numEras int

	readers map[*Reader]struct{}
	wakeup  chan struct{} // closed when something happens; nil while nobody waits
	closed  bool
	// generation counts how often the log was reopened: readers of an earlier one have ended.
	generation int
}

// slot is a place in the log. It is outdated when its record has moved on.
type slot struct {
	offset uint64
	*record
}

func (s slot) isOutdated() bool { return s.offset != s.last }

// record is the changes of one key that are of one kind and one actor.
type record struct {
	key   string
	other *record // of the same key
	// first and last are the places of the earliest and the latest of these changes.
	first, last uint64
	// state is the actor's, counter the greatest of the mutations, and base that of the line after
	// the latest. Only records of mutations have them.
	state         *actorState
	counter, base uint64
	hash          keyed.Hash
	partition     uint8
	kind          kind
}

// kind says why a key is in the log.
type kind uint8

const (
	// visible: a mutation has changed what readers see.
	visible kind = iota
	// invisible: a mutation has changed nothing here. At a node that learnt it earlier it may have.
	invisible
	// skipped: versions have gone by mutations below the floor of some line.
	skipped
	// unexplained: versions have changed by no mutation that was learnt with it.
	unexplained
	// reresolved: the same versions may be shown as something else.
	reresolved
)

// age says that all changes before a place are older than a time.
type age struct {
	at     time.Duration
	offset uint64
}

// Rejudge tells the readers that keys may show something else, though their versions are the same.
func (l *Log) Rejudge(keys ...string) {
	defer l.budget.trim()
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.readers) == 0 || len(keys) == 0 {
		return
	}
	for _, key := range keys {
		l.appendLocked(key, reresolved, nil)
		l.boundLocked()
	}
	l.wakeLocked()
}

// Wake tells the readers that wait that there is news, though no key has changed.
func (l *Log) Wake() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wakeLocked()
}

// Close ends all readers once they have seen what is in the log.
func (l *Log) Close() {
	defer l.budget.track(l)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	l.wakeLocked()
}

// Reopen lets new readers in again.
func (l *Log) Reopen() {
	defer l.budget.track(l)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = false
	l.generation++
	l.wakeLocked()
}

// Len returns the number of places that take memory.
func (l *Log) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.slots)
}

// Age forgets what is older than Lasts and all readers have seen. A change is as old as the first
// call after it; now must not go back.
func (l *Log) Age(now time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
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
	l.forgetErasLocked(before)
	for r := range l.readers {
		if r.offset >= l.dropped && r.generation == l.generation {
			before = min(before, r.offset)
		}
	}
	for len(l.slots) > 0 && l.slots[0].offset < before {
		l.dropFirstLocked()
	}
	l.compactLocked()
	l.chargeLocked()
}

// appendLocked moves the key's record to the end of the log, or makes one there. Changes without a
// mutation keep their places: behind these a reader takes for known what has caused them.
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
			key = head.key // one copy of its bytes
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
	r.last = l.next
	if len(l.slots) == cap(l.slots) { // a full log moves through its room, and append would add little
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

// unlinkLocked takes out a record that no slot has any more.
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

// firstLocked returns the first record of a key, nil for none.
func (l *Log) firstLocked(key string) *record {
	return l.keys.Find(key, func(r *record) bool { return r.key == key })
}

// compactLocked gives room back, which slices keep.
func (l *Log) compactLocked() {
	if l.records*shrinkFactor >= l.peak {
		return
	}
	l.slots, l.ages = append([]slot(nil), l.slots...), slices.Clone(l.ages)
	l.unexplained = append([]uint64(nil), l.unexplained...)
	l.peak = l.records
}

// fromLocked returns the slots from a place on.
func (l *Log) fromLocked(offset uint64) []slot {
	i, _ := slices.BinarySearchFunc(l.slots, offset, func(s slot, p uint64) int { return cmp.Compare(s.offset, p) })
	return l.slots[i:]
}

func (l *Log) wakeLocked() {
	if l.wakeup != nil {
		close(l.wakeup)
		l.wakeup = nil
	}
}
