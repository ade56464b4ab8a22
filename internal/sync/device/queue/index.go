package queue

import (
	"bytes"
	"cmp"
	"iter"
	"strings"

	"github.com/kvnode/kvnode/internal/base/ordered"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// index keeps the writes in each order in which the queue needs them.
type index struct {
	// These are sorted by position.
	delivered, undelivered writeSet
	// These are sorted by the position of the oldest edit that a write includes.
	blocked, corrections writeSet
	// chained has the writes that a full queue may combine with the one before, sorted by position.
	chained writeSet
	// unconfirmed and confirmed have the writes that need a confirmation, sorted by position. The former may
	// not be sent.
	unconfirmed, confirmed writeSet
	// ready has the writes that may be sent, and have not been refused. It is sorted by position.
	ready writeSet
	// refused has the other writes that may be sent, sorted by when they are due.
	refused writeSet
	// overQuota has the writes that pause because the user's quota was exceeded, sorted by position.
	overQuota writeSet
	// moves has the undelivered deletes of moves, sorted by position.
	moves writeSet
	// byNumber has the undelivered writes, sorted by table, device ID and number.
	byNumber writeSet

	deliveredBytes, undeliveredBytes int64
}

func newIndex() index {
	return index{
		delivered: newWriteSet(comparePositions), undelivered: newWriteSet(comparePositions), overQuota: newWriteSet(comparePositions),
		moves:   newWriteSet(comparePositions),
		blocked: newWriteSet(compareFirstPositions), corrections: newWriteSet(compareFirstPositions),
		ready: newWriteSet(comparePositions), refused: newWriteSet(compareRefusals), byNumber: newWriteSet(compareNumbers),
		unconfirmed: newWriteSet(comparePositions), confirmed: newWriteSet(comparePositions), chained: newWriteSet(comparePositions),
	}
}

func comparePositions(a, b *write) int { return cmp.Compare(a.position, b.position) }

func compareFirstPositions(a, b *write) int { return cmp.Compare(a.firstPosition(), b.firstPosition()) }

func compareRefusals(a, b *write) int {
	return cmp.Or(cmp.Compare(a.refusal.round, b.refusal.round), cmp.Compare(a.refusal.due, b.refusal.due), comparePositions(a, b))
}

func compareNumbers(a, b *write) int {
	return cmp.Or(strings.Compare(a.Table, b.Table), bytes.Compare(a.Device[:], b.Device[:]), cmp.Compare(a.Number, b.Number))
}

// bytes includes the delivered writes, so that the queue is bounded even if the copy makes no progress.
func (x *index) bytes() int64 { return x.undeliveredBytes + x.deliveredBytes }

func (x *index) add(w *write) {
	sets, size := x.placesOf(w)
	for _, set := range sets {
		set.tree.Set(w)
	}
	*size += w.storedSize()
}

func (x *index) remove(w *write) {
	sets, size := x.placesOf(w)
	for _, set := range sets {
		set.tree.Delete(w)
	}
	*size -= w.storedSize()
}

func (x *index) update(w *write, change func()) {
	x.remove(w)
	change()
	x.add(w)
}

// placesOf returns the sets to which a write belongs, and the size that includes it.
func (x *index) placesOf(w *write) ([]writeSet, *int64) {
	if w.state == kv.PendingDelivered {
		return []writeSet{x.delivered}, &x.deliveredBytes
	}
	sets := []writeSet{x.undelivered, x.byNumber}
	if w.state == kv.PendingBlocked {
		sets = append(sets, x.blocked)
	}
	if w.reason == push.BlockedQuota && w.refusal.count > 0 {
		sets = append(sets, x.overQuota)
	}
	if w.movedTo != "" {
		sets = append(sets, x.moves)
	}
	if w.corrects != 0 {
		sets = append(sets, x.corrections)
	}
	if w.needsConfirmation() && w.isConfirmed {
		sets = append(sets, x.confirmed)
	}
	switch {
	case w.isChained():
		sets = append(sets, x.chained)
	case w.isHeld || w.needsRetry():
	case w.needsConfirmation() && !w.isConfirmed:
		sets = append(sets, x.unconfirmed)
	case w.state == kv.PendingBlocked || w.refusal.count > 0:
		sets = append(sets, x.refused)
	default:
		sets = append(sets, x.ready)
	}
	return sets, &x.undeliveredBytes
}

// watermark returns the lowest number that is undelivered or kept, with the table and the device ID of such a write.
func (q *Queue) watermark(w *write) uint64 {
	return min(q.index.byNumber.lowestNumber(w), q.kept.byNumber.lowestNumber(w))
}

// lowestNumber returns the lowest number with the table and the device ID of w, and at most that of w. The set must be
// sorted by compareNumbers.
func (s writeSet) lowestNumber(w *write) uint64 {
	number := w.Number
	ordered.Ascend(s.tree, firstOfSequence(w), func(lowest *write) bool {
		if lowest.isInSequenceOf(w) {
			number = min(number, lowest.Number)
		}
		return false
	})
	return number
}

// firstOfSequence returns what compareNumbers sorts before all writes with the table and the device ID of w.
func firstOfSequence(w *write) *write {
	return &write{Table: w.Table, Device: w.Device}
}

func (w *write) isInSequenceOf(other *write) bool {
	return w.Table == other.Table && w.Device == other.Device
}

// writeSet is a sorted set of writes.
type writeSet struct{ tree ordered.Tree[*write] }

func newWriteSet(compare func(a, b *write) int) writeSet {
	return writeSet{ordered.NewTree(func(a, b *write) bool { return compare(a, b) < 0 })}
}

func (s writeSet) len() int { return s.tree.Len() }

func (s writeSet) all() iter.Seq[*write] { return ordered.All(s.tree) }

// first returns nil if the set is empty.
func (s writeSet) first() *write {
	w, _ := s.tree.Min()
	return w
}

// after returns the first write that is sorted after w, or nil. w need not be in the set.
func (s writeSet) after(w *write) (next *write) {
	ordered.Ascend(s.tree, w, func(other *write) bool {
		if other != w {
			next = other
		}
		return next == nil
	})
	return next
}

func (s writeSet) has(w *write) bool {
	_, ok := s.tree.Get(w)
	return ok
}
