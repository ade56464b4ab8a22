package queue

import (
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// Position is the place of a write in the order in which the device made them.
type Position uint64

// Round counts the calls of MakeAllDue.
type Round uint64

// Progress says how far some writes have come.
type Progress struct {
	// IsDone is set if all of them have been delivered or discarded.
	IsDone bool
	// Blocked is one of them that is blocked, or nil.
	Blocked *kv.PendingWrite
}

// Position returns the position of the latest write.
func (q *Queue) Position() Position { return q.header.position }

// Round returns the current round.
func (q *Queue) Round() Round { return q.round }

// Progress describes the writes up to a position. It reports no blocked write until the refused ones have been
// sent again since the start of a round, and answered, because the reason may be gone.
func (q *Queue) Progress(upTo Position, since Round, now Time) Progress {
	oldest, blocked, refused := q.index.undelivered.first(), q.index.blocked.first(), q.index.refused.first()
	awaitsNewAnswer := refused != nil && refused.refusal.round < since
	isIncluded := func(w *write) bool { return w != nil && w.firstPosition() <= upTo }
	switch {
	case !isIncluded(oldest) && !isIncluded(q.index.corrections.first()):
		return Progress{IsDone: true}
	case !isIncluded(blocked):
		return Progress{}
	case !blocked.needsRetry() && awaitsNewAnswer:
		// An operator has granted the missing right, and now waits for the queue. The old refusal must not end that wait.
		return Progress{}
	}
	return Progress{Blocked: new(q.describe(blocked, now))}
}

// KeyProgress is like Progress for all writes of one key.
func (q *Queue) KeyProgress(key Key, since Round, now Time) Progress {
	writes := q.undelivered(key)
	if len(writes) == 0 {
		return Progress{IsDone: true}
	}
	w := writes[0]
	isBlockedAgain := w.state == kv.PendingBlocked && w.refusal.round >= since
	if w.needsRetry() || isBlockedAgain {
		return Progress{Blocked: new(q.describe(w, now))}
	}
	return Progress{}
}

// Summary describes the undelivered writes. Its bytes are those that count towards the limit.
func (q *Queue) Summary(now Time) kv.PendingSummary {
	s := kv.PendingSummary{Writes: q.index.undelivered.len(), Blocked: q.index.blocked.len(), Bytes: q.index.bytes(), MaxBytes: q.config.MaxBytes}
	if oldest := q.index.undelivered.first(); oldest != nil {
		s.Age = q.describe(oldest, now).Age
	}
	return s
}

// List returns the undelivered writes, oldest first. Their values must not be modified.
func (q *Queue) List(now Time) []kv.PendingWrite {
	list := make([]kv.PendingWrite, 0, q.index.undelivered.len())
	for w := range q.index.undelivered.all() {
		list = append(list, q.describe(w, now))
	}
	return list
}

func (q *Queue) describe(w *write, now Time) kv.PendingWrite {
	p := kv.PendingWrite{
		Table: w.Table, Key: w.Key, Value: w.Value, Deleted: w.IsDelete, Age: max(q.clock.now(now).Sub(w.created), 0),
		State: w.state, Reason: w.reason, Message: w.message,
	}
	switch {
	case w.isRefusedForValue() && w.attempts == earlierUnknown:
		p.Message += uncorrectableAdvice
	case w.state == kv.PendingBlocked:
	case q.awaitsMove(w):
		p.Message = "it waits until the cluster has the key to which the value was moved"
	case q.index.unconfirmed.has(w):
		p.Message = "it waits until the device's node has an earlier write of the key"
	case w.state == kv.PendingSent:
		p.Message = cmp.Or(q.failure, w.message)
	}
	return p
}

// Discard removes undelivered writes, and returns their number. It keeps those that follow a diverged
// one: that is discarded because the cluster has it, which says nothing about later edits.
func (q *Queue) Discard(which kv.PendingKeys) (int, Changes) {
	var c Changes
	held := q.heldMoves()
	followsDiverged := func(w *write) bool { return w.isHeld && q.undelivered(w.key())[0].isDiverged() }
	writes := slices.DeleteFunc(q.selected(which, q.index.undelivered), followsDiverged)
	for _, w := range writes {
		if next := q.following(w.key()); next != nil && w.isDiverged() {
			// The dot of its base is unknown. Without a context it replaces nothing, and adds only its own change.
			restores := q.restoresOf(w, next)
			q.rebaseLater(&c, w)
			q.release(&c, w, next, push.WithoutVersions(q.creationOfBase(w), false))
			for _, restore := range restores {
				q.update(&c, restore, func() { restore.Context = push.RestoreContext })
			}
		}
		q.remove(&c, w)
	}
	q.cancelMoves(&c, held)
	return len(writes), q.finish(c)
}

// Retry turns diverged and erased writes into new ones, and returns their number. A write that follows one of them
// keeps its identity, so it is reported in turn if the other copy of the device may have delivered it.
func (q *Queue) Retry(now Time, which kv.PendingKeys) (int, Changes) {
	var c Changes
	writes := slices.DeleteFunc(q.selected(which, q.index.blocked), func(w *write) bool { return !w.needsRetry() })
	for _, w := range writes {
		if q.last(w.key()).Device == q.header.id { // under one ID, cores accept a key's numbers only in rising order
			q.header.isClone = true
		}
		q.update(&c, w, func() {
			q.identify(w, now)
			w.attempts = noneApplied
			// It is not waiting, since it may have a successor that is based on its value.
			w.state, w.reason, w.message, w.refusal = kv.PendingSent, "", "", refusal{}
		})
	}
	return len(writes), q.finish(c)
}

// selected returns all of a set, or the undelivered writes of one key.
func (q *Queue) selected(which kv.PendingKeys, all writeSet) []*write {
	if which.All {
		return slices.Collect(all.all())
	}
	return slices.Clone(q.undelivered(Key{which.Table, which.Key}))
}
