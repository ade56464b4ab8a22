package queue

// Combining writes.
//
// An edit must mean the same whether or not others wait before it. A write has one time and one base, so
// combining two changes their meaning. Suppose that the device sets a price on Monday and a note on Friday, and
// that the office sets the price on Wednesday. One write with both changes would undo the office's newer price.
//
// So an edit takes the place of a waiting write only within combineWindow, and only if both change an
// existing value. A delete and a creation are merged by other rules: a creation competes in all its fields, and a put
// only in those that it changes. An edit that undoes the write within that time removes it. Edits of
// different fields stay apart even then (places.go).
//
// A write that was loaded from disk takes no further edit. The directory may be a copy, and the original may
// have delivered the write since. Unchanged, it matches its receipt, and the later edit counts by itself.
//
// A full queue combines its oldest writes, of any age and kind, because the alternative is to refuse new ones.
// The result has the number of the first, so if another copy has delivered that, it is blocked as diverged.

import (
	"bytes"
	"slices"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// combineWindow is how long after its first edit a waiting write takes further ones.
const combineWindow = time.Minute

// effect is what an edit does to the queue.
type effect uint8

const (
	addsWrite effect = iota
	changesNothing
	replacesValue
	undoesWrite
)

// effectOf compares an edit with what its client sees, and with the write that is shown.
func (q *Queue) effectOf(e *Edit, now Time) effect {
	last := q.shown(e.key())
	seen := seenBy(e, last)
	switch {
	case e.isUnchanged(seen):
		return changesNothing
	case e.branch != nil, !last.takesEdits(now):
		// 10 was saved as 7, and another client then saves its entry 10 as 9. If that save took the place of the
		// waiting write, the change from 10 to 7 would be lost.
		return addsWrite
	case e.MovedTo != "":
		return addsWrite
	case e.editsMerge(last):
		// Two forms have saved 10 as 7 and as 9, and the device shows 6. A put of 5 is no change of the 9.
		return addsWrite
	case last != q.last(e.key()):
		// A waiting correction is shown in place of a later save, which may be based on its value.
		return addsWrite
	case last.isUndoneBy(e, seen):
		return undoesWrite
	case !last.areBothChanges(e, seen), !e.canShareTimeWith(last):
		return addsWrite
	case !last.setsOtherExpiryThan(e, seen):
		return replacesValue
	}
	// Each of the two sets another expiry time, and a key with siblings expires with the last of them.
	return addsWrite
}

// areBothChanges reports whether a write and the edit after it both change an existing value.
func (w *write) areBothChanges(e *Edit, seen entry) bool {
	return !w.IsNew && seen.exists && !e.IsDelete
}

// canShareTimeWith remembers its result, because that parses three values, and a save asks three times.
func (e *Edit) canShareTimeWith(w *write) bool {
	if e.sharesTime == nil {
		e.sharesTime = new(canShareTime(w.Base, w.Value, e.Value))
	}
	return *e.sharesTime
}

// setsOtherExpiryThan reports whether a write and the edit after it both set an expiry time, and not the same.
func (w *write) setsOtherExpiryThan(e *Edit, seen entry) bool {
	return !w.KeepsExpiry && !e.keepsExpiry(seen) && !e.repeatsExpiryOf(w)
}

// takesEdits reports whether a write, which may be nil, can still be changed by an edit.
func (w *write) takesEdits(now Time) bool {
	if w == nil || w.state != kv.PendingWaiting {
		return false
	}
	// A correction includes a write that was sent, which a copy of the directory may have too.
	mayBeCopied := w.isLoaded || w.corrects != 0
	return !mayBeCopied && now.Elapsed-w.startedAt < combineWindow
}

// isUnchanged reports whether an edit puts the very value and expiry time that its client has read.
func (e *Edit) isUnchanged(seen entry) bool {
	if !e.keepsExpiry(seen) {
		return false
	}
	if e.branch != nil {
		return !e.branch.IsNew && bytes.Equal(e.Value, e.branch.Base)
	}
	return seen.exists && !seen.isUnresolved && bytes.Equal(e.Value, seen.value)
}

// isUndoneBy reports whether an edit returns the key to what it was before the write.
func (w *write) isUndoneBy(e *Edit, seen entry) bool {
	if w.IsNew || e.IsDelete {
		return w.IsNew && e.IsDelete
	}
	if w.awaitsFrom != 0 {
		// The write stays, so that a save from its entry still waits for all the writes in the merge.
		return false
	}
	restoresExpiry := w.KeepsExpiry && e.keepsExpiry(seen) || e.expiry().isSame(w.expiryBefore)
	// A write to an unresolved key replaces its siblings, so it has an effect even with the value that was shown.
	return restoresExpiry && !w.endsConflict && bytes.Equal(e.Value, w.Base)
}

// hasRoom reports whether the queue can take some edits, once it has combined all the writes that it can.
func (q *Queue) hasRoom(edits []Edit, now Time) bool {
	var growth, saved int64
	for i := range edits {
		e, last := &edits[i], q.shown(edits[i].key())
		switch q.effectOf(e, now) {
		case addsWrite:
			w := q.successor(last, e)
			w.Value, w.merge = e.value(), e.merge
			editsLast := last != nil && (e.branch == nil && w.isEditOf(last) || w.isEditOfMerge(last))
			if editsLast && last.isCorrectable() {
				// A queue that is full of refused values could otherwise never be emptied by correcting them.
				growth += int64(len(w.Value) - len(last.shownValue()))
				continue
			}
			growth, saved = growth+w.storedSize(), saved+bytesSaved(last, w)
		case replacesValue:
			growth += int64(len(e.value()) + len(e.merge.value) - len(last.Value) - len(last.merge.value))
		case changesNothing, undoesWrite:
		}
	}
	excess := q.index.bytes() + growth - saved - q.config.MaxBytes
	for w := range q.index.chained.all() {
		if excess <= 0 {
			break
		}
		excess -= bytesSaved(q.previous(w), w)
	}
	return growth <= 0 || excess <= 0
}

// bytesSaved returns what combining a write with the one before it frees, or zero if that is not possible.
func bytesSaved(first, second *write) int64 {
	if !second.isChained() || first.state != kv.PendingWaiting {
		return 0
	}
	if first.movedTo != "" || second.movedTo != "" {
		return 0
	}
	// A creation after an expiry cannot take a base that has a value, which has expired in the cluster too.
	followsExpiry := second.IsNew && !first.IsDelete && !first.IsNew
	// A write from an earlier run may have been delivered by another copy of the directory. An edit of this run
	// that was folded into it would be blocked with it as diverged.
	if followsExpiry || first.isLoaded != second.isLoaded {
		return 0
	}
	return second.size() - int64(len(second.Value)) + int64(len(first.Value)+len(first.merge.value))
}

// isChained reports whether a write is an edit of the undelivered one before it.
func (w *write) isChained() bool { return w.isHeld && w.link == follows }

// previous returns the write before a held one.
func (q *Queue) previous(w *write) *write {
	writes := q.keys[w.key()]
	i, _ := slices.BinarySearchFunc(writes, w, comparePositions)
	return writes[i-1]
}

// shrink combines the oldest writes until the queue is within its limit.
func (q *Queue) shrink(c *Changes) {
	for w := q.index.chained.first(); w != nil && q.index.bytes() > q.config.MaxBytes; w = q.index.chained.after(w) {
		if first := q.previous(w); bytesSaved(first, w) > 0 {
			q.combine(c, first, w)
		}
	}
}

// combine moves the edits of a write into the one before it.
func (q *Queue) combine(c *Changes, first, second *write) {
	for _, w := range q.keys[first.key()] {
		if w.parent == first.position { // the value that it has read will have no version
			q.update(c, w, func() { w.link = awaits })
		}
		if w.parent == second.position {
			q.update(c, w, func() { w.parent = first.position })
		}
	}
	q.remove(c, second)
	// The device has created the key and deleted it again, and no later write depends on either.
	if cancelsOut := first.IsNew && second.IsDelete; cancelsOut && q.last(first.key()) == first {
		q.remove(c, first)
		return
	}
	q.update(c, first, func() { first.absorb(second) })
}

// absorb gives a write the value of a later one.
func (w *write) absorb(later *write) {
	w.Value, w.IsDelete, w.TTL, w.Expires = later.Value, later.IsDelete, later.TTL, later.Expires
	w.EditTime, w.editedAt, w.request = later.EditTime, later.editedAt, later.request
	w.merge = later.merge
	w.KeepsExpiry = w.KeepsExpiry && later.KeepsExpiry
}
