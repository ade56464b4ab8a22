package queue

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// Pauses before a refused write is repeated.
const (
	// firstPause follows the first push.Later. It doubles with each further one, up to maxPause.
	firstPause   = 250 * time.Millisecond
	maxPause     = 16 * time.Second
	blockedPause = time.Minute
)

// maxMessageBytes limits what is stored of a core's explanation.
const maxMessageBytes = 512

// refusal says when to repeat a write that was answered, but not delivered.
type refusal struct {
	count int
	round Round
	// due is a value of Time.Elapsed.
	due time.Duration
	// postponed counts the answers push.Later.
	postponed streak
}

// blockedStalled is the reason of a write that keeps failing; see Config.StallAfter.
const blockedStalled kv.BlockReason = "stalled"

// minStallAttempts keeps the time without a core from making a write count as stalled.
const minStallAttempts = 12

// streak counts consecutive failures.
type streak struct {
	count int
	since time.Duration
}

// add counts a failure, and reports whether they have lasted for a limit that is not zero.
func (s *streak) add(now Time, limit time.Duration) (isStalled bool) {
	if s.count++; s.count == 1 {
		s.since = now.Elapsed
	}
	return limit > 0 && s.count >= minStallAttempts && now.Elapsed-s.since >= limit
}

// Next returns the next push, which has no writes if none is due. It has lost kept writes, the oldest small ones, then
// refused ones, and at its end up to two large ones, which the caller sends separately. Call it only when a
// core is connected, because a write that has been sent can no longer absorb later ones, and gets its send
// time. The values in the request must not be modified. Pass the writes that are then not sent to NotApplied.
// Call BeginLargePush before the push of a large one.
func (q *Queue) Next(now Time) (push.Request, Changes) {
	chosen := q.choose(now)
	var request push.Request
	var c Changes
	for _, w := range chosen {
		if w.kept == nil {
			q.markSent(&c, w, now)
		}
		sent := w.Write
		sent.Mark = q.watermark(w)
		switch {
		case w.isRebased():
			sent.Context = push.WithoutVersions(q.creationOfBase(w), true)
		case w.link == awaits:
			// The context only names the write that the core must have first. That write has another value than the
			// base, and the core would use it in place of the base.
			sent.Context = push.WithoutVersions(q.creationOfBase(w), false)
		}
		request.Writes = append(request.Writes, sent)
	}
	return request, q.finish(c)
}

// choose returns the writes of the next push. Of the large ones that it skips on the way, it adds the
// smallest, which should not wait for larger ones, and the first, which must not wait forever.
func (q *Queue) choose(now Time) (chosen []*write) {
	var size int64
	var first, smallest *write
	for w := range q.due(now) {
		if w.IsLarge() {
			first = cmp.Or(first, w)
			if smallest == nil || w.Size() < smallest.Size()/2 {
				smallest = w
			}
			continue
		}
		if size += w.size(); len(chosen) == push.MaxWrites || size > push.MaxBatchBytes {
			break
		}
		chosen = append(chosen, w)
	}
	if smallest != first {
		chosen = append(chosen, smallest)
	}
	if first != nil {
		chosen = append(chosen, first)
	}
	return chosen
}

// BeginLargePush notes that a large write from Next is about to be pushed, after any upload. It returns false if the
// write has been corrected or discarded since, and must not be pushed.
func (q *Queue) BeginLargePush(sent *push.Write) (isPending bool, c Changes) {
	w := q.awaiting(sent)
	if w == nil {
		return q.kept.resent(sent) != nil, Changes{}
	}
	w.attempts = max(w.attempts, lastUnknown)
	w.storeNote(&c)
	return true, q.finish(c)
}

// Progressed notes that a part of a large write has reached a core, so that it does not count as stalled.
func (q *Queue) Progressed(sent *push.Write) {
	if w := q.awaiting(sent); w != nil {
		w.refusal.postponed = streak{}
	}
}

// due yields the writes that may be sent now, in the order of their priority, and at most one of each key.
func (q *Queue) due(now Time) iter.Seq[*write] {
	return func(yield func(*write) bool) {
		resent := map[Key]bool{}
		for w := range q.kept.resendable.all() {
			resent[w.key()] = w.kept.due <= now.Elapsed
			if resent[w.key()] && !yield(w) {
				return
			}
		}
		for w := range q.duePending(now) {
			if !resent[w.key()] && !yield(w) {
				return
			}
		}
	}
}

func (q *Queue) duePending(now Time) iter.Seq[*write] {
	return func(yield func(*write) bool) {
		for w := range q.index.ready.all() {
			if !q.awaitsMove(w) && !yield(w) {
				return
			}
		}
		for w := range q.index.refused.all() {
			if q.pause(w, now) > 0 || !yield(w) {
				return
			}
		}
	}
}

// pause returns the time until a refused write is due.
func (q *Queue) pause(w *write, now Time) time.Duration {
	if w.refusal.round < q.round {
		return 0
	}
	return max(w.refusal.due-now.Elapsed, 0)
}

// Due returns the time until Next has a write, or false if time alone will not give it one.
func (q *Queue) Due(now Time) (time.Duration, bool) {
	for w := range q.index.ready.all() {
		if !q.awaitsMove(w) {
			return 0, true
		}
	}
	var pauses []time.Duration
	if w := q.index.refused.first(); w != nil {
		pauses = append(pauses, q.pause(w, now))
	}
	for w := range q.kept.resendable.all() {
		pauses = append(pauses, max(w.kept.due-now.Elapsed, 0))
	}
	if len(pauses) == 0 {
		return 0, false
	}
	return slices.Min(pauses), true
}

// MakeAllDue makes all refused writes due, except for diverged and erased ones.
func (q *Queue) MakeAllDue() { q.round++ }

// Failed notes why a push got no answer, for listings. Its writes stay due, so the caller must pause.
// If pushes keep failing, their writes are blocked.
func (q *Queue) Failed(now Time, request push.Request, message string) Changes {
	var c Changes
	if q.failure = message; q.unanswered.add(now, q.config.StallAfter) {
		for i := range request.Writes {
			if w := q.awaiting(&request.Writes[i]); w != nil {
				q.stall(&c, w, message, now)
			}
		}
	}
	return q.finish(c)
}

// Deferred is Failed for a push that the core has refused for its login or its rate. That passes by itself, however
// long it takes, so it never blocks a write.
func (q *Queue) Deferred(message string) Changes {
	q.failure, q.unanswered = message, streak{}
	return q.finish(Changes{})
}

// Answer applies the answers to a request from Next. It ignores those to writes that have been discarded
// since. A missing or malformed answer counts as push.Later.
func (q *Queue) Answer(now Time, request push.Request, answers []push.Answer) Changes {
	q.failure, q.unanswered = "", streak{}
	var c Changes
	for i := range request.Writes {
		sent := &request.Writes[i]
		var answer push.Answer
		if i < len(answers) {
			answer = answers[i]
		}
		if w := q.awaiting(sent); w != nil {
			q.answerPending(&c, w, sent, answer, now)
		} else if w := q.kept.resent(sent); w != nil && w.kept.isLost {
			q.answerResent(&c, w, answer, now)
		}
	}
	return q.finish(c)
}

func (q *Queue) answerPending(c *Changes, w *write, sent *push.Write, answer push.Answer, now Time) {
	switch {
	case answer.Outcome == push.Delivered && answer.Context != "":
		if w.freesSpace() {
			q.repeatOverQuota()
		}
		if answer.Reason == push.NoMajority {
			q.keep(c, w, sent, answer)
		}
		q.deliver(c, w, answer)
	case answer.Outcome == push.Blocked && answer.Reason != "":
		q.block(c, w, answer, now)
	default:
		if answer.Reason == push.ReceiptsFull {
			q.dropKeptBelow(c, w)
		}
		q.postpone(c, w, answer, now)
	}
}

func (w *write) freesSpace() bool { return !w.IsNew && (w.IsDelete || len(w.Value) < len(w.Base)) }

// repeatOverQuota makes the writes due that are blocked by the user's quota.
func (q *Queue) repeatOverQuota() {
	for _, w := range slices.Collect(q.index.overQuota.all()) {
		q.index.update(w, func() { w.refusal = refusal{} })
	}
}

// awaiting returns the write that was sent as given, or nil if it no longer needs an answer.
func (q *Queue) awaiting(sent *push.Write) *write {
	for _, w := range q.undelivered(Key{sent.Table, sent.Key}) {
		if w.ID() == sent.ID() && w.state != kv.PendingWaiting {
			return w
		}
	}
	return nil
}

func (q *Queue) deliver(c *Changes, w *write, answer push.Answer) {
	q.removeRetained(c, w.key())
	if previous := q.keys[w.key()][0]; previous != w {
		w.formerlyKept = previous.formerlyKept
		q.remove(c, previous)
	}
	next := q.following(w.key())
	q.update(c, w, func() {
		w.state, w.reason, w.message, w.refusal = kv.PendingDelivered, "", "", refusal{}
		w.Base, w.Context, w.TableID, w.link = nil, answer.Context, cmp.Or(answer.TableID, w.TableID), follows
		w.KeepsExpiry, w.isDated, w.SendTime = false, false, 0
		w.awaitsFrom, w.unconfirmed = 0, nil
		w.endsConflict, w.corrects, w.movedTo = false, 0, ""
	})
	c.Records = append(c.Records, q.versions.add(w)...)
	if next != nil {
		q.release(c, w, next, w.Context)
	}
	c.Keys = append(c.Keys, w.key())
}

// release lets the write after w be sent, and gives the context of w to the writes that are based on it.
func (q *Queue) release(c *Changes, w, next *write, context string) {
	q.releaseBranches(c, w, context)
	q.update(c, next, func() {
		next.isHeld = false
		// A save of an older entry keeps its own context. If it named w, the core would take the value of w as its
		// base.
		if next.link == follows {
			next.Context, next.TableID = context, w.TableID
		}
	})
}

func (q *Queue) block(c *Changes, w *write, answer push.Answer, now Time) {
	if answer.Reason == kv.BlockedDiverged && w.Device == q.header.id {
		// The directory was copied, and the other copy has used this ID for other writes. New writes need a new ID.
		q.header.isClone = true
	}
	if answer.Reason == push.BlockedErased {
		q.forgetOwnDelete(c, w.key())
	}
	w.refusal.postponed = streak{}
	numBlocked, wasRefusedForValue := len(c.Blocked), w.isRefusedForValue()
	q.refuse(c, w, kv.PendingBlocked, answer, now, blockedPause)
	if w.isRefusedForValue() && !wasRefusedForValue {
		q.forgetMerges(c, w.key())
	}
	q.notApplied(c, w)
	if isCorrected := !q.index.undelivered.has(w) || w.state == kv.PendingWaiting; isCorrected {
		c.Blocked = c.Blocked[:numBlocked] // nobody needs to be told
	}
}

func (q *Queue) postpone(c *Changes, w *write, answer push.Answer, now Time) {
	if w.refusal.postponed.add(now, q.config.StallAfter) {
		q.stall(c, w, answer.Message, now)
		return
	}
	pause := min(firstPause<<min(w.refusal.count, 16), maxPause)
	q.refuse(c, w, kv.PendingSent, push.Answer{Message: answer.Message}, now, pause)
}

func (q *Queue) stall(c *Changes, w *write, message string, now Time) {
	q.refuse(c, w, kv.PendingBlocked, push.Answer{Reason: blockedStalled, Message: message}, now, maxPause)
}

// refuse stores the write only if its state or reason changes, so that repetitions do not wear the disk.
func (q *Queue) refuse(c *Changes, w *write, state kv.PendingState, answer push.Answer, now Time, pause time.Duration) {
	isChanged := w.state != state || w.reason != answer.Reason
	shownBefore := q.shown(w.key())
	q.index.update(w, func() {
		w.state, w.reason = state, answer.Reason
		w.message = strings.Clone(strings.ToValidUTF8(answer.Message[:min(len(answer.Message), maxMessageBytes)], ""))
		w.refusal = refusal{count: w.refusal.count + 1, round: w.sentRound, due: now.Elapsed + pause, postponed: w.refusal.postponed}
	})
	q.markUnmerged(w.key())
	if !isChanged {
		return
	}
	if q.shown(w.key()) != shownBefore {
		c.Keys = append(c.Keys, w.key())
	}
	c.Records = append(c.Records, w.record())
	if state == kv.PendingBlocked {
		c.Blocked = append(c.Blocked, q.describe(w, now))
	}
}

// Deliveries yields the delivered writes that the copy is not known to have, oldest first. The queue must
// not be changed meanwhile.
func (q *Queue) Deliveries() iter.Seq[push.Delivery] {
	return func(yield func(push.Delivery) bool) {
		for w := range q.index.delivered.all() {
			if !yield(q.deliveryWithNeeds(w)) {
				return
			}
		}
	}
}

func (w *write) delivery() push.Delivery {
	return push.Delivery{Table: w.Table, TableID: w.TableID, Key: w.Key, Context: w.Context}
}

// Confirm stops showing delivered writes that the stored copy has, and releases the writes that await them. It
// ignores any that it does not know.
func (q *Queue) Confirm(deliveries ...push.Delivery) Changes {
	var c Changes
	for _, d := range deliveries {
		q.confirmAwaited(d)
		if w := q.delivered(Key{d.Table, d.Key}); w != nil && q.deliveryWithNeeds(w) == d {
			q.retainOrRemove(&c, w)
		}
	}
	return q.finish(c)
}
