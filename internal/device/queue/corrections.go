package queue

// Corrections.
//
// A write that a core has refused for its value is combined with the later edits of that value. If a schema
// refuses the change from 10 to 999, and a client changes 999 to 9, the cluster gets one write, from 10 to 9.
// Otherwise the second write would wait behind the first for ever.
//
// That is safe only if no attempt at the refused write has been applied. Suppose that a core applies it, the
// answer is lost, and another core refuses the repetition under a newer schema. The cluster would then count
// both 10 to 999 and 10 to 9. So the queue keeps track of the attempts, also across restarts.

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/internal/device/push"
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
	"run 'kvnode pending rm', read the key, and edit it again if necessary"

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
}

// isRefusedForValue reports whether a write is blocked for a reason that another value may remove.
func (w *write) isRefusedForValue() bool {
	return slices.Contains([]kv.BlockReason{kv.BlockedInvalidValue, push.BlockedValueTooLarge, push.BlockedTooLarge, push.BlockedQuota}, w.reason)
}

// combineRefused combines a key's refused write with its corrections. If nothing is left to send, it returns the
// write that it has removed.
func (q *Queue) combineRefused(c *Changes, key Key) (undone *write) {
	refused := q.undelivered(key)[0]
	if refused.attempts != noneApplied || !refused.isRefusedForValue() {
		return nil
	}
	w, next := refused, q.firstDependent(refused)
	for next != nil && next.isEditOf(w) {
		q.moveInto(c, w, next)
		w, next = next, q.firstDependent(next)
	}
	if isUndone := w != refused && next == nil && w.hasNoEffect(); !isUndone {
		return nil
	}
	q.withdraw(c, w)
	return w
}

// firstDependent returns the oldest write whose base was read from an undelivered one, or nil.
func (q *Queue) firstDependent(w *write) *write {
	writes := q.keys[w.key()]
	for i, later := range writes[slices.Index(writes, w)+1:] {
		if isSuccessor := i == 0 && later.link == follows; isSuccessor || later.parent == w.position {
			return later
		}
	}
	return nil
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
	return w.KeepsExpiry && bytes.Equal(w.Value, w.Base)
}

// moveInto removes a write, and lets the next edit of its value start from its base.
func (q *Queue) moveInto(c *Changes, w, next *write) {
	isAdjacent := q.previous(next) == w
	q.withdraw(c, w)
	q.update(c, next, func() {
		next.TableID, next.Base, next.IsNew, next.hasDiscardedBase = w.TableID, w.Base, w.IsNew, w.hasDiscardedBase
		next.Context, next.link, next.parent = w.Context, w.link, 0
		next.created, next.corrects = w.created, w.firstPosition()
		next.KeepsExpiry = next.KeepsExpiry && w.KeepsExpiry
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

// withdraw removes an undelivered write, and lets the key's first remaining one be sent.
func (q *Queue) withdraw(c *Changes, w *write) {
	q.remove(c, w)
	if rest := q.undelivered(w.key()); len(rest) > 0 && rest[0].isHeld {
		q.update(c, rest[0], func() { rest[0].isHeld = false })
	}
}

// firstPosition returns the position of the oldest write whose edit this one includes.
func (w *write) firstPosition() Position { return cmp.Or(w.corrects, w.position) }
