package queue

// Delivered writes that no majority of the nodes has; package push has the protocol.
//
// The queue keeps each as it was sent, apart from the pending writes. Nobody waits for it, and it takes no room from
// them. Readers keep seeing its edit (retained.go). It holds the watermark back, so that the cores still recognize its other attempts.
//
// The caller asks a core about the kept writes. One that is lost is sent again, after the earlier ones of its key.
// If that is refused, other than for rights or space, the write is dropped, and what remains of it is the copy's lost entry (package lost).

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/ordered"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

const (
	// The kept writes may take Config.MaxBytes divided by keptShare. Beyond that, the oldest are dropped.
	keptShare = 4
	// resendPause follows an attempt that has delivered nothing.
	resendPause = 2 * time.Second
)

// keeping is the state of a kept write.
type keeping struct {
	// answer is that of the delivery. checks has what the write's own context does not say.
	answer push.Delivery
	checks push.Checks
	// isLost and due are not stored. due is a value of Time.Elapsed.
	isLost bool
	due    time.Duration
}

// keptWrites holds the kept writes.
type keptWrites struct {
	// keys has the writes of each key, oldest first.
	keys map[Key][]*write
	// all and resendable are sorted by position. The latter has the lost writes that are the first of their keys.
	all, resendable writeSet
	byNumber        writeSet
	bytes           int64
}

func newKeptWrites() keptWrites {
	return keptWrites{
		keys: map[Key][]*write{}, all: newWriteSet(comparePositions), resendable: newWriteSet(comparePositions), byNumber: newWriteSet(compareNumbers),
	}
}

func (w *write) keptSize() int64 { return w.size() + int64(len(w.kept.answer.Context)) }

func (k *keptWrites) add(w *write) {
	k.keys[w.key()] = append(k.keys[w.key()], w)
	k.all.tree.Set(w)
	k.byNumber.tree.Set(w)
	k.bytes += w.keptSize()
}

func (k *keptWrites) drop(c *Changes, w *write) {
	key := w.key()
	if k.keys[key] = slices.DeleteFunc(k.keys[key], func(other *write) bool { return other == w }); len(k.keys[key]) == 0 {
		delete(k.keys, key)
	}
	for _, set := range []writeSet{k.all, k.resendable, k.byNumber} {
		set.tree.Delete(w)
	}
	k.bytes -= w.keptSize()
	k.updateResendable(key)
	c.Records = append(c.Records, Record{Key: recordKey(keptRecords | w.position)})
}

// first returns the oldest kept write of a key, or nil.
func (k *keptWrites) first(key Key) *write {
	if writes := k.keys[key]; len(writes) > 0 {
		return writes[0]
	}
	return nil
}

func (k *keptWrites) updateResendable(key Key) {
	if w := k.first(key); w != nil && w.kept.isLost {
		k.resendable.tree.Set(w)
	}
}

// resent returns the kept write that a push has sent again, or nil.
func (k *keptWrites) resent(sent *push.Write) *write {
	if w := k.first(Key{sent.Table, sent.Key}); w != nil && w.ID() == sent.ID() {
		return w
	}
	return nil
}

// keep is called for a write that is about to be marked as delivered. sent is the form in which the core has got it.
func (q *Queue) keep(c *Changes, w *write, sent *push.Write, answer push.Answer) {
	kept := &write{Write: *sent, position: w.position, state: kv.PendingSent, isDated: sent.SendTime != 0, kept: &keeping{
		answer: push.Delivery{Table: w.Table, TableID: cmp.Or(answer.TableID, w.TableID), Key: w.Key, Context: answer.Context},
		checks: q.ownChecks(w),
	}}
	kept.Mark = 0
	q.kept.add(kept)
	c.Records = append(c.Records, kept.keptRecord())
	for q.kept.bytes > q.config.MaxBytes/keptShare {
		q.dropKept(c, q.kept.all.first(), "")
	}
}

// dropKeptBelow lets the watermark of a write rise, because its core has no room for more receipts. It drops the older
// half of the kept writes that hold that back.
func (q *Queue) dropKeptBelow(c *Changes, w *write) {
	limit := q.index.byNumber.lowestNumber(w)
	var below []*write
	ordered.Ascend(q.kept.byNumber.tree, firstOfSequence(w), func(kept *write) bool {
		isBelow := kept.isInSequenceOf(w) && kept.Number < limit
		if isBelow {
			below = append(below, kept)
		}
		return isBelow
	})
	for _, kept := range below[:(len(below)+1)/2] {
		q.dropKept(c, kept, "")
	}
}

// Kept returns up to limit of the oldest kept writes that are not known to be lost. Ask a core about them from time to
// time, and pass its verdicts to DecideKept.
func (q *Queue) Kept(limit int) (questions []lost.Entry) {
	for w := range q.kept.all.all() {
		if len(questions) == limit {
			break
		}
		if a := w.kept.answer; !w.kept.isLost {
			questions = append(questions, lost.Entry{Table: a.Table, TableID: a.TableID, Key: []byte(a.Key), Context: a.Context, IsDelivered: true})
		}
	}
	return questions
}

// NumKept returns the number of kept writes.
func (q *Queue) NumKept() int { return q.kept.all.len() }

// MayResend reports whether a write of an entry's key is kept, and may bring the entry's edits back.
func (q *Queue) MayResend(e *lost.Entry) bool {
	w := q.kept.first(Key{e.Table, string(e.Key)})
	return w != nil && w.kept.answer.TableID == e.TableID
}

// DecideKept applies the answers to the first of some questions from Kept.
func (q *Queue) DecideKept(questions []lost.Entry, answers []lost.Answer) Changes {
	var c Changes
	for i, a := range answers {
		key := Key{questions[i].Table, string(questions[i].Key)}
		writes := q.kept.keys[key]
		at := slices.IndexFunc(writes, func(w *write) bool { return w.kept.answer.Context == questions[i].Context })
		if at < 0 {
			continue
		}
		switch w := writes[at]; a.Verdict {
		case lost.Present:
			// An interrupted repair may have passed on the key's last version with all its edits, but not their dots.
			for _, earlier := range writes[:at] {
				earlier.markRepeated(&c)
			}
			q.dropKept(&c, w, w.kept.answer.Context)
		case lost.Gone:
			q.dropKept(&c, w, "")
		case lost.Replaced: // only its receipt can tell
			w.markRepeated(&c)
			w.kept.isLost = true
		case lost.Lost:
			w.kept.isLost = true
		case lost.Undecided:
		}
		q.kept.updateResendable(key)
	}
	return q.finish(c)
}

// markRepeated notes that the cluster may have an attempt at a kept write, even if it calls that lost.
func (w *write) markRepeated(c *Changes) {
	if !w.kept.checks.IsRepeated {
		w.kept.checks.IsRepeated = true
		c.Records = append(c.Records, w.keptRecord())
	}
}

// answerResent applies the answer to a kept write that was sent again.
func (q *Queue) answerResent(c *Changes, w *write, answer push.Answer, now Time) {
	switch {
	case answer.Outcome == push.Delivered && answer.Context != "":
		if shown := q.delivered(w.key()); shown != nil && shown.position == w.position {
			q.update(c, shown, func() { shown.Context, shown.TableID = answer.Context, cmp.Or(answer.TableID, shown.TableID) })
		}
		q.dropKept(c, w, answer.Context)
		q.followResent(c, w, answer)
	case answer.Reason == kv.BlockedForbidden, answer.Reason == push.BlockedQuota:
		// The right to write may return, and the sale must then still be there. A user who has been removed gets the verdict Gone.
		w.kept.isLost = false
		q.kept.resendable.tree.Delete(w)
	case answer.Outcome == push.Blocked:
		q.dropKept(c, w, "")
	default:
		w.kept.due = now.Elapsed + resendPause
	}
}

// followResent gives the new context of a write to the later ones that have read its lost version. Otherwise a delete
// would lose against the very value that it deletes.
func (q *Queue) followResent(c *Changes, w *write, answer push.Answer) {
	tableID := cmp.Or(answer.TableID, w.kept.answer.TableID)
	if next := q.kept.first(w.key()); next != nil && next.hasRead(w) {
		q.kept.bytes += int64(len(answer.Context) - len(next.Context))
		next.Context, next.TableID = answer.Context, tableID
		c.Records = append(c.Records, next.keptRecord())
	}
	for _, next := range q.undelivered(w.key()) {
		q.index.update(next, func() { next.refusal.due = 0 })
		if next.link != awaits && next.hasRead(w) {
			q.update(c, next, func() { next.Context, next.TableID = answer.Context, tableID })
		}
	}
}

// hasRead reports whether the context of w names only the version that a kept write has made. It may be from the feed.
func (w *write) hasRead(kept *write) bool {
	answered := kept.kept.answer.Context
	if w.Context == answered {
		return true
	}
	hasItsValue := !kept.IsDelete && !w.IsNew && bytes.Equal(w.Base, kept.Value)
	dots := lost.DotsOf(0, w.Context)
	return hasItsValue && len(dots) == 1 && slices.Equal(dots, lost.DotsOf(0, answered))
}
