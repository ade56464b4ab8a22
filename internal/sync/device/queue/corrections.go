package queue

// Corrections.
//
// A write that a core has refused for its value is combined with the later edits of that value. If a schema
// refuses the change from 10 to 999, and a client changes 999 to 9, the cluster gets one write, from 10 to 9.
// Otherwise the second write would wait behind the first for ever.
//
// A client can correct only what it reads. Suppose that one form saves 10 as 999, and another saves 10 as 11. An edit
// of the 11 says nothing about the 999. So while the first write is refused, readers see it in place of the second.
//
// Combining is safe only if no attempt at the refused write has been applied. Suppose that a core applies it, the
// answer is lost, and another core refuses the repetition under a newer schema. The cluster would then count
// both 10 to 999 and 10 to 9. So the queue keeps track of the attempts, also across restarts.

import (
	"bytes"
	"cmp"
	"iter"
	"slices"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// attempts says whether a core may have applied a write.
type attempts uint8

const (
	// noneApplied means that every attempt, if there was any, has certainly had no effect.
	noneApplied attempts = iota
	// lastUnknown means the same, except that the outcome of the last attempt is not known yet.
	lastUnknown
	// earlierUnknown means that the outcome of some attempt will never be known.
	earlierUnknown
)

const uncorrectableAdvice = "; an earlier attempt may have been applied, so a correction cannot replace this write: " +
	"keep a copy of the value, run 'kvnode pending rm', read the key, and edit it again if necessary"

// NotApplied notes that the latest attempt at some writes from Next was not made, or has certainly had no effect.
// The writes stay due.
func (q *Queue) NotApplied(sent ...push.Write) Changes {
	var c Changes
	for i := range sent {
		if w := q.awaiting(&sent[i]); w != nil {
			q.notApplied(&c, w)
		}
	}
	return q.finish(c)
}

func (q *Queue) notApplied(c *Changes, w *write) {
	if w.attempts == lastUnknown {
		w.attempts = noneApplied
	}
	w.storeNote(c)
	q.combineRefused(c, w.key())
	q.markUnmerged(w.key())
}

// isRefusedForValue reports whether a write is blocked for a reason that another value may remove.
func (w *write) isRefusedForValue() bool {
	return slices.Contains([]kv.BlockReason{kv.BlockedInvalidValue, push.BlockedValueTooLarge, push.BlockedTooLarge, push.BlockedQuota}, w.reason)
}

// hasRefusedValue reports whether the next write of a key is refused for its value.
func (q *Queue) hasRefusedValue(key Key) bool {
	writes := q.undelivered(key)
	return len(writes) > 0 && writes[0].isRefusedForValue()
}

// shown returns the write of a key that readers see, or nil. That is the last one, unless a value needs a correction.
func (q *Queue) shown(key Key) *write {
	if !q.hasRefusedValue(key) {
		return q.last(key)
	}
	writes := q.shownWrites(key)
	return writes[len(writes)-1]
}

// shownWrites returns the undelivered writes of a key whose edits readers see.
func (q *Queue) shownWrites(key Key) []*write {
	all := q.undelivered(key)
	if !q.hasRefusedValue(key) {
		return all
	}
	// A correction stays a separate write while the outcome of an attempt is unknown.
	var writes []*write
	for w := all[0]; w != nil; {
		writes = append(writes, w)
		next, isObsolete := q.nextEdit(w)
		switch {
		case isObsolete:
			return all
		case next == nil && !all[0].isCorrectable():
			next = q.nextEditOfMerge(w)
		}
		w = next
	}
	return writes
}

func (q *Queue) nextEditOfMerge(w *write) *write {
	for later := range q.dependents(w) {
		if later.isEditOfMerge(w) {
			return later
		}
	}
	return nil
}

// isEditOfMerge reports whether a write starts from a merge that an earlier one has shown.
func (w *write) isEditOfMerge(earlier *write) bool {
	return w.parent == earlier.position && w.awaitsFrom != 0 && !w.IsNew
}

func (w *write) isCorrectable() bool { return w.attempts == noneApplied && w.isRefusedForValue() }

// combineRefused combines a key's refused write with its corrections. If nothing is left to send, it removes it.
func (q *Queue) combineRefused(c *Changes, key Key) (placed placement) {
	w := q.undelivered(key)[0]
	if !w.isCorrectable() {
		return placement{}
	}
	for next, _ := q.nextEdit(w); next != nil && !q.awaitsMove(next); next, _ = q.nextEdit(w) {
		if next == q.firstDependent(w) {
			q.moveInto(c, w, next)
			w = next
		} else {
			// 10 was put as 7 and then as 999 in one write, and a save from the 7 awaits that. The correction
			// must be sent before that save.
			q.correctInPlace(c, w, next)
		}
		placed.corrected = w
	}
	if isUndone := placed.corrected != nil && q.firstDependent(w) == nil && w.hasNoEffect(); isUndone {
		q.withdraw(c, w)
		return placement{undone: w}
	}
	return placed
}

// dependents yields the writes whose bases were read from an undelivered one, oldest first.
func (q *Queue) dependents(w *write) iter.Seq[*write] {
	return func(yield func(*write) bool) {
		writes := q.keys[w.key()]
		at, _ := slices.BinarySearchFunc(writes, w, comparePositions)
		for i, later := range writes[at+1:] {
			isSuccessor := i == 0 && later.link == follows
			if isDependent := isSuccessor || later.parent == w.position; isDependent && !yield(later) {
				return
			}
		}
	}
}

func (q *Queue) firstDependent(w *write) *write {
	for later := range q.dependents(w) {
		return later
	}
	return nil
}

// nextEdit returns the oldest write that can be combined with w, or nil. isObsolete says that there will be none,
// because the key was created again after w had deleted it or had expired.
func (q *Queue) nextEdit(w *write) (_ *write, isObsolete bool) {
	for later := range q.dependents(w) {
		switch {
		case later.isEditOf(w):
			return later, false
		case later.IsNew:
			return nil, true
		}
	}
	return nil, false
}

// isEditOf reports whether one write can stand for w and the earlier one on which it depends.
func (w *write) isEditOf(earlier *write) bool {
	if earlier.IsDelete {
		// A delete and a creation would become a change, which is merged by other rules.
		return earlier.IsNew && w.IsNew
	}
	return !w.IsNew && bytes.Equal(w.Base, earlier.Value)
}

func (w *write) hasNoEffect() bool {
	if w.IsNew || w.IsDelete {
		return w.IsNew && w.IsDelete
	}
	if w.awaitsFrom != 0 { // as in isUndoneBy
		return false
	}
	// A key has the siblings 10 and 12, and shows 10. Correcting 999 to 10 must still replace the 12.
	return w.KeepsExpiry && !w.endsConflict && bytes.Equal(w.Value, w.Base)
}

// moveInto removes a write, and lets the next edit of its value start from its base.
func (q *Queue) moveInto(c *Changes, w, next *write) {
	isAdjacent := q.previous(next) == w
	q.withdraw(c, w)
	q.update(c, next, func() {
		next.TableID, next.Base, next.IsNew, next.hasDiscardedBase = w.TableID, w.Base, w.IsNew, w.hasDiscardedBase
		next.Context, next.link, next.parent = w.Context, w.link, 0
		next.awaitsFrom = w.awaitsFrom
		next.created, next.corrects = w.created, w.firstPosition()
		next.KeepsExpiry = next.KeepsExpiry && w.KeepsExpiry
		next.endsConflict = w.endsConflict
		switch {
		case isAdjacent:
			// The old number lets a core notice if a copy of the directory has delivered the refused write.
			next.Device, next.Number, next.isDated, next.SendTime = w.Device, w.Number, w.isDated, w.SendTime
		case next.link == follows:
			// A save of another entry is between the two, and is sent first. The correction is not an edit of that. It
			// keeps its own number, because a key's numbers must rise.
			next.link = branches
		}
	})
	for _, other := range q.keys[w.key()] {
		if other.parent == w.position { // the value that it has read will have no version
			q.update(c, other, func() { other.link, other.parent = awaits, next.position })
		}
	}
	c.Keys = append(c.Keys, w.key())
}

// correctInPlace gives a write the value of its next edit, and removes that.
func (q *Queue) correctInPlace(c *Changes, w, next *write) {
	for _, other := range slices.Collect(q.dependents(w)) { // the value that it has read will have no version
		q.update(c, other, func() { other.link, other.parent = awaits, w.position })
	}
	for _, other := range slices.Collect(q.dependents(next)) {
		q.update(c, other, func() {
			other.parent = w.position
			if other.link == follows {
				other.link = branches
			}
		})
	}
	q.remove(c, next)
	q.update(c, w, func() {
		w.absorb(next)
		w.corrects = w.firstPosition()
		w.state, w.reason, w.message, w.refusal = kv.PendingWaiting, "", "", refusal{}
	})
	c.Keys = append(c.Keys, w.key())
}

// withdraw removes an undelivered write, and lets the key's first remaining one be sent.
func (q *Queue) withdraw(c *Changes, w *write) {
	q.remove(c, w)
	if rest := q.undelivered(w.key()); len(rest) > 0 && rest[0].isHeld {
		q.update(c, rest[0], func() { rest[0].isHeld = false })
	}
}

// firstPosition returns the position of the oldest write whose edit this one includes.
func (w *write) firstPosition() Position { return cmp.Or(w.corrects, w.position) }
