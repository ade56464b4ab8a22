package merge

import (
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
)

// A store remembers two things about recent writes, for clients that come late: the IDs, for
// retries, and the overwritten values, which are the bases of late writes. Times are milliseconds on
// any clock that never goes backwards. An entry is dated by the first call of Forget after it was
// added, so it is never taken for older than it is.

// timedQueue holds items in the order of their arrival.
type timedQueue[T interface{ size() int64 }] struct {
	items []T
	// batches divides the dated items, which come first, by their time.
	batches  []batch
	numDated int
	bytes    int64
}

type batch struct {
	count int
	time  int64
}

func (q *timedQueue[T]) push(item T) {
	q.items = append(q.items, item)
	q.bytes += item.size()
}

// forget dates the new items, and removes those from before the given time and the oldest beyond
// maxBytes. It calls gone, unless that is nil, for each.
func (q *timedQueue[T]) forget(now, before, maxBytes int64, gone func(item T, time int64)) {
	if n := len(q.items) - q.numDated; n > 0 {
		q.batches, q.numDated = append(q.batches, batch{n, now}), len(q.items)
	}
	for len(q.batches) > 0 && (q.batches[0].time < before || q.bytes > maxBytes) {
		if gone != nil {
			gone(q.items[0], q.batches[0].time)
		}
		q.bytes -= q.items[0].size()
		clear(q.items[:1])
		q.items, q.numDated = q.items[1:], q.numDated-1
		if q.batches[0].count--; q.batches[0].count == 0 {
			q.batches = q.batches[1:]
		}
	}
	if len(q.items) == 0 {
		*q = timedQueue[T]{}
	}
}

// overwritten is the value of a version that has been replaced.
type overwritten struct {
	key   uint64 // a hash, since the name may be borrowed
	dot   clock.Dot
	value []byte
}

// size includes the header and the key that share the value's allocation.
func (o overwritten) size() int64 { return 128 + int64(len(o.value)) }

// NoteOverwritten remembers the value of a version that has been replaced. It is not copied.
func (s *Store) NoteOverwritten(key string, d clock.Dot, value []byte) {
	s.overwritten.push(overwritten{xxh3.HashString(key), d, value})
}

// findOverwritten searches from the newest value on. That is rare enough not to pay for an index,
// which every write would have to maintain.
func (s *Store) findOverwritten(key string, d clock.Dot) (Value, bool) {
	for _, o := range slices.Backward(s.overwritten.items) {
		if o.dot == d && o.key == xxh3.HashString(key) {
			return Value{Bytes: o.value}, true
		}
	}
	return Value{}, false
}

// OverwrittenBytes returns the approximate memory of the overwritten values.
func (s *Store) OverwrittenBytes() int64 { return s.overwritten.bytes }

// ForgetOverwritten drops the values that were overwritten before the given time, and the oldest
// beyond maxBytes.
func (s *Store) ForgetOverwritten(now, before, maxBytes int64) {
	s.overwritten.forget(now, before, maxBytes, nil)
}

// idLog holds the IDs of the writes whose records have passed through this node. It is neither
// stored nor transferred on its own. Instead it knows since when it is complete, and an older retry
// is refused.
type idLog struct {
	dots  map[ID]clock.Dot
	queue timedQueue[ID]
	now   int64
	// hasGap is set if an ID that this node learned of before since may be missing. isGapNew means
	// that since has yet to be dated.
	hasGap, isGapNew bool
	since            int64
}

// size is that of an ID in the queue and in the map.
func (ID) size() int64 { return 80 }

func (l *idLog) add(id ID, d clock.Dot) {
	if id == (ID{}) {
		return
	}
	if _, known := l.dots[id]; known {
		return
	}
	if l.dots == nil {
		l.dots = map[ID]clock.Dot{}
	}
	l.dots[id] = d
	l.queue.push(id)
}

// retryDelay is how long a retry may have taken to get here.
const retryDelay = 1000

// reachesBack reports whether the log has every ID that this node learned of in the last age
// milliseconds.
func (l *idLog) reachesBack(age int64) bool {
	return !l.isGapNew && (!l.hasGap || l.now-age-retryDelay > l.since)
}

// NoteGap records that writes have arrived without their records, and so without their IDs.
func (s *Store) NoteGap() { s.ids.isGapNew = true }

// IDBytes returns the approximate memory of the ID log.
func (s *Store) IDBytes() int64 { return s.ids.queue.bytes }

// ForgetIDs drops the IDs that were logged before the given time, and the oldest beyond maxBytes.
func (s *Store) ForgetIDs(now, before, maxBytes int64) {
	l := &s.ids
	if l.now = now; l.isGapNew {
		l.hasGap, l.isGapNew, l.since = true, false, now
	}
	l.queue.forget(now, before, maxBytes, func(id ID, time int64) {
		delete(l.dots, id)
		l.hasGap, l.since = true, max(l.since, time)
	})
	if len(l.dots) == 0 {
		l.dots = nil
	}
}
