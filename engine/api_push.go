package engine

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/receipt"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/model/readinfo"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// Pushes.
//
// A device repeats each of its writes, at any core and for any length of time, until one answers with a
// dot. The core makes each count once:
//
//   - It refuses to decide while it may lack receipts, because it started empty and has not synced, or while
//     no member knows of it (push_checks.go).
//   - With all partitions of the table locked, it looks for the write's receipt and for the device's watermark
//     (package receipt). If neither is in the way, it applies the write as an edit of its base, and stores
//     the receipt in the same mutation (this file).
//   - A core that lacks the first attempt applies the write again. The two records have the same ID, so a
//     merge counts them once (package merge).
//   - The device's context may name versions that have not arrived, or never will (push_context.go).
//   - A value that contains a discarded edit is not stored, but only its change (push_rebase.go).
//   - A write with patches is expanded first, or else the device sends it again with fewer (push_context.go).
//   - The answer waits until the write is at the table's level, also if an earlier attempt has applied it.
//     The device then forgets the write (push_wait.go), unless no majority has it (push_kept.go).
//   - Receipts are dropped once all members have a higher watermark, or their key has a later one (push_receipts.go).
//     Those of a device that stays away are dropped too, and a write that they might stand for is refused (push_receipts.go).
//
// A write that cannot be applied yet is answered with push.Later, so that it delays no other.

var (
	errDiverged = errors.New("another copy of this device's directory has used the number of this write, and may have delivered it: " +
		"look at the key, and retry or discard the write")
	errErasedBase = errors.New("the key has been erased since the device read it, and this edit would bring the erased value back: " +
		"discard the write")
	errWrongPushedBase = errors.New("the base of the write is not the value that was read with its context: discard the write, and edit the key again")
	errDelivered       = errors.New("an earlier attempt has applied the write")
	errTableReplaced   = errors.New("the table has been replaced since the write was made")
	errUnsynced        = fmt.Errorf("%w: this node has started without all of the table's data, and has not synced with a member yet: "+
		"bring the absent members back, or forget them", kv.ErrNotReady)
	errReceiptsFull = fmt.Errorf("%w: the device has written too many keys of the table since a write that is still undelivered: "+
		"unblock or remove the table's oldest write", kv.ErrOverloaded)
	errKeyBusy        = fmt.Errorf("%w: many devices are writing the key at once", kv.ErrOverloaded)
	errParentsAwaited = errors.New("the write is an edit of a version that has not arrived at this node: " +
		"if a member is down, bring it back or forget it")
)

// Push applies the pending writes of a device, which has logged in as user, and waits for their
// acknowledgements together. It returns one answer for each write, in order. The caller must have
// checked the user's rights. The writes may be of several tables, of any kind.
//
// An error concerns the whole request, which the device should repeat: ErrNotReady,
// ErrNotAcknowledged, or a request beyond push.MaxWrites. It is for package kvnode.
func (e *Engine) Push(ctx context.Context, user string, writes []push.Write) ([]push.Answer, error) {
	b, err := e.applyPush(ctx, user, writes)
	if err != nil {
		return nil, err
	}
	answered := make(chan struct{})
	b.done = func() { close(answered) }
	e.post(b)
	select {
	case <-answered:
		return b.answers, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", kv.ErrNotAcknowledged, e.interruption(ctx))
	case <-e.ctx.Done():
		return nil, fmt.Errorf("%w: %w", kv.ErrNotAcknowledged, kv.ErrClosed)
	}
}

// KnowsDevice reports whether the table of a write has a receipt of its device ID under this user. It is for
// package kvnode.
func (e *Engine) KnowsDevice(user string, w *push.Write) bool {
	t, err := e.shared.store.table(w.Table)
	return err == nil && slices.ContainsFunc(t.parts[:], func(p *partition) (has bool) {
		p.view(func(r *replica.Replica) { has = r.Receipts().Has(receipt.Sender{User: user, Device: w.Device}) })
		return has
	})
}

// applyPush applies the writes at this node, and returns what remains to be waited for.
func (e *Engine) applyPush(ctx context.Context, user string, writes []push.Write) (*pushBatch, error) {
	switch {
	case len(writes) > push.MaxWrites:
		return nil, &backend.BatchTooLargeError{Size: len(writes), Limit: push.MaxWrites, Unit: "writes"}
	case !e.Ready():
		return nil, kv.ErrNotReady
	}
	b := &pushBatch{answers: make([]push.Answer, len(writes)), waiters: make([]*waiter, len(writes))}
	for i, w := range writes {
		var checks push.Checks
		w.Context, checks = push.CutChecks(w.Context)
		sentContext := w.Context
		t, err := e.shared.pushedTable(&w)
		if err == nil {
			err = e.expandPushed(ctx, t, &w)
		}
		var made pushResult
		if err == nil {
			made, err = e.pushOne(ctx, t, user, &w, checks, sentContext)
		}
		if err != nil {
			b.answers[i] = refusedPush(err)
			continue
		}
		b.answers[i] = push.Answer{Outcome: push.Delivered, Context: e.shared.tokenOfPush(t, &w, made), TableID: e.shared.store.tableID(t)}
		b.waiters[i] = e.shared.pushWaiter(t, &w, made.Carrier, checks)
	}
	return b, nil
}

// pushedTable returns the table of a write, if that accepts it now. If the write is for a predecessor of the
// table, it loses its context.
func (sh *sharedState) pushedTable(w *push.Write) (*table, error) {
	t, err := sh.store.table(w.Table)
	if isUnknown := err != nil || !sh.store.isTableID(t, w.TableID); isUnknown && sh.hasFoundNobody() {
		return nil, errFoundNobody()
	}
	if err != nil {
		return nil, reword.As(fmt.Sprintf("table %.64q does not exist: create it with --accept-old-writes, or discard the write", w.Table), err)
	}
	if !sh.store.isTableID(t, w.TableID) {
		w.Context = contextInSuccessor(t, w)
		if !t.options.AcceptOldWrites {
			return nil, fmt.Errorf("%w: run 'kvnode table alter %s --accept-old-writes', or discard the write", errTableReplaced, t.name)
		}
	}
	mode := kv.MergeSiblings
	if t.isThreeWay() {
		mode = kv.MergeThreeWay
	}
	if err := kinds.CheckOffline(t.options, mode, t.name); err != nil {
		return nil, err
	}
	if t.isIncomplete() {
		return nil, errUnsynced
	}
	if sh.isNewcomer() {
		return nil, errNewcomer
	}
	return t, nil
}

// pushResult is the receipt of a write, the creation time of its value, and what its device has seen.
type pushResult struct {
	receipt.Receipt

	created  erasure.Time
	lastRead merge.LastRead
}

// pushOne applies a write unless an earlier attempt has.
func (e *Engine) pushOne(ctx context.Context, t *table, user string, w *push.Write, checks push.Checks, sentContext string) (pushResult, error) {
	ws, err := e.shared.pushedWrite(t, user, w)
	if err != nil {
		return pushResult{}, err
	}
	e.shared.completeLastRead(t, ws[0].Edit, w, checks)
	lastRead := ws[0].Edit.LastRead
	ws[0].SetDelivery(e.shared.deliveryOf(t, w, sentContext, checks))
	wrongBase := cmp.Or(e.shared.checkFollowsKept(t, w.Key, checks), checkPushedBase(t, &ws[0], w), e.runChecks(ctx, t, w, checks),
		e.shared.checkClaimedCreation(t, &ws[0], push.CreationOf(w.Context)))
	check := func() (receipt.Receipt, error) { return e.checkPushedLocked(t, ws) }
	var rebased *pushedRebase
	if push.IsRebase(w.Context) && !w.IsDelete {
		rebased = e.prepareRebase(ctx, t, ws, w.Base)
		check = rebased.checkLocked
	}
	if checks.IsResent {
		check = t.prepareResent(&ws[0], checks, check)
	}
	invalid := cmp.Or(wrongBase, e.checkPushed(ctx, t, ws[0], w)) // this does not concern a write that has a receipt
	var violation error
	if rebased == nil && mayMergeIntoValid(t, &ws[0], invalid) {
		violation, invalid = invalid, nil
	}
	if invalid == nil && e.shared.mayImport(t, &ws[0], w) {
		invalid = e.shared.noteImport(t, w.Key, sentContext)
	}
	// The whole table is locked, because the device's watermark is in any partition, and a receipt may be dropped as
	// soon as a higher watermark arrives.
	request := writeRequest{table: t, user: user, level: pushLevel(t, checks), policy: answerLater, locks: t.partitions(), keepsExpiry: w.KeepsExpiry && !w.IsDelete}
	_, request.endUser = caller.Writer(ctx)
	request.violation = violation
	if checks.IsRepeated || checks.IsResent {
		request.repeatsEditAt = max(w.EditTime.UnixMilli(), 1) // an unknown time may be any
		request.repeatsReadAt = readinfo.Of(sentContext).Time
	}
	var earlier receipt.Receipt
	done, err := e.applyOrPostpone(ctx, request, ws, func() (err error) {
		ws[0].Receipt.SendTime = w.SendTime // this may run more than once
		earlier, err = check()
		if err == nil && request.endUser != nil {
			err = e.shared.checkEndUserReceiptsLocked(t, ws[0].Receipt)
		}
		e.shared.dateReceiptLocked(t, ws[0].Receipt)
		return cmp.Or(err, invalid, e.shared.checkTargetLocked(t, w, checks))
	})
	switch {
	case errors.Is(err, errDelivered):
		return pushResult{earlier, e.shared.creationOfRepeated(t, &ws[0], earlier.Dot, erasure.Time(earlier.Time)), lastRead}, nil
	case err != nil:
		return pushResult{}, err
	case rebased != nil:
		rebased.journalOverlaps()
	}
	e.announce(t, ws, done)
	return pushResult{receipt.Receipt{Dot: done[0].Dot, Carrier: done[0].Dot}, e.shared.creationOfWrite(t, &ws[0]), lastRead}, nil
}

// pushedWrite validates and converts a device's write.
func (sh *sharedState) pushedWrite(t *table, user string, w *push.Write) ([]replica.Write, error) {
	if err := cmp.Or(tablerules.CheckKey(w.Key), tablerules.CheckTTL(w.TTL), checkValue(w.Key, w.Value), checkValue(w.Key, w.Base)); err != nil {
		return nil, err
	}
	ws := []replica.Write{{Key: w.Key, Value: w.Value, Delete: w.IsDelete, EditTime: sh.editTime(w.EditTime), Receipt: sh.receiptOf(user, w)}}
	// A node whose clock is ahead erases a key, and a device creates it again. If the answer is lost, this time must
	// show that the creation came after the mark, or the device's next edit would be refused.
	ws[0].Receipt.Time = max(ws[0].Receipt.Time, int64(sh.erased(t, w.Key).Latest))
	sh.usePushedContext(t, &ws[0], w)
	if w.IsDelete {
		return ws, nil
	}
	if !w.IsNew && bytes.Equal(w.Value, w.Base) {
		backdate(t, &ws[0])
	}
	ws[0].Ends = instantAt(w.Expires)
	sh.applyTTL(t, ws, []kv.KV{{}}, kv.WriteOptions{TTL: w.TTL})
	return ws, nil
}

// backdate makes a put that changes only the expiry time older than any other value of its key. Otherwise it would
// bring its old value back where the newest version wins.
func backdate(t *table, w *replica.Write) {
	for _, v := range t.partition(w.Key).versions(w.Key) {
		if !v.Deleted && !bytes.Equal(v.Value, w.Edit.Base.Bytes) {
			w.EditTime = replica.InstantOf(min(w.EditTime.UnixMilli(), v.Time().Time().UnixMilli()-1))
		}
	}
}

// checkPushedLocked is the guard of a device's write. With errDelivered it returns the receipt of an earlier
// attempt.
func (e *Engine) checkPushedLocked(t *table, ws []replica.Write) (receipt.Receipt, error) {
	earlier, isFound, err := e.shared.findReceiptLocked(t, &ws[0])
	switch {
	case err != nil:
	case isFound:
		err = errDelivered
	case !t.isThreeWay():
		err = fmt.Errorf("%w: the table's merge mode has just changed", kv.ErrNotReady)
	case e.settling.before(t.name, ws) != nil:
		err = fmt.Errorf("%w: the key's conflict is being settled", kv.ErrOverloaded)
	}
	return earlier, err
}

// findReceiptLocked looks for an earlier attempt at a write. The error says that it must not be applied here,
// although there is none.
func (sh *sharedState) findReceiptLocked(t *table, w *replica.Write) (found receipt.Receipt, ok bool, err error) {
	rep := t.partition(w.Key).rep
	found, ok = rep.Receipts().Find(w.Key, w.Receipt)
	isBelowWatermark := func(p *partition) bool { return w.Receipt.Number < p.rep.Receipts().Mark(w.Receipt.Sender) }
	switch {
	case ok && found.ID != w.Receipt.ID:
		return found, false, errDiverged
	case ok:
		return found, true, nil
	case slices.ContainsFunc(t.parts[:], isBelowWatermark): // it may be a clone's, so calling it delivered could lose it
		return found, false, errDiverged
	case rep.Receipts().HasLater(w.Key, w.Receipt): // likewise
		return found, false, errDiverged
	case w.Receipt.SendTime != 0 && w.Receipt.SendTime < t.horizonLocked():
		return found, false, errForgotten(w.Receipt.SendTime)
	case slices.ContainsFunc(t.parts[:], (*partition).mayLackReceiptsLocked) && !sh.published.Load().isOnlyMember():
		return found, false, errUnsynced
	case rep.Receipts().IsFull(w.Key, w.Receipt):
		return found, false, errReceiptsFull
	}
	return found, false, nil
}

// tokenOfPush returns the partial context that names only a device's own write.
func (sh *sharedState) tokenOfPush(t *table, w *push.Write, made pushResult) string {
	form, own := formOwnValue, []clock.Dot{made.Dot}
	var info readinfo.Info
	switch {
	case w.IsDelete:
		form, info = formOwnDelete, infoOfDelete(t, made.created, w.Base)
	case push.IsRebase(w.Context): // it has stored another value than the device has
		info = infoOf(t, made.created, nil)
	default:
		info = infoOf(t, made.created, &w.Value)
	}
	stored := t.partition(w.Key).versions(w.Key)
	wasRebased := differsFromSent(made.Dot, stored, w.Value, w.IsDelete)
	info.Time = sh.timeOfWrite(t, stored, made.Dot)
	if !w.IsDelete {
		info.LastRead = string(made.lastRead)
	}
	switch read := readinfo.Of(w.Context).Time; {
	case wasRebased && info.Time != 0:
		// A device edits the note on Monday and the price on Tuesday, and the office sets a price on Wednesday. The version
		// with the note is dated Wednesday. If the answer had that time, Tuesday's price would beat the office's.
		info.Time = max(sh.editTime(w.EditTime).UnixMilli(), read+1)
	case info.Time == 0 && read != 0 && t.writesStamps():
		// A device with a slow clock has repeated a write that has been replaced since. Without a time in this answer, its
		// next edit would be dated before the changes that it has read, and lose against them.
		info.Time = read + 1
	}
	return sh.editToken(t, w.Key, form, info, merge.Edit{Parents: own}, own, versionsOfOwnTag(made.Dot, wasRebased))
}

// refusedPush returns the answer to a write that has failed with err. It is blocked if only a person can
// remove the cause.
func refusedPush(err error) push.Answer {
	if errors.Is(err, errUnexpanded) {
		return push.Answer{Outcome: push.Unexpanded}
	}
	if errors.Is(err, errReceiptsFull) || errors.Is(err, errUserReceiptsFull) {
		return push.Answer{Outcome: push.Later, Reason: push.ReceiptsFull, Message: err.Error()}
	}
	if errors.Is(err, kv.ErrErased) {
		err = errErasedBase
	}
	for _, blocked := range [...]struct {
		err    error
		reason kv.BlockReason
	}{
		{errDiverged, kv.BlockedDiverged},
		{errTableReplaced, kv.BlockedTableReplaced},
		{kv.ErrNoTable, kv.BlockedTableReplaced},
		{errDiscardedBase, "discarded_base"},
		{errWrongPushedBase, "bad_context"},
		{errTargetExists, "conflict"},
		{errErasedBase, push.BlockedErased},
		{caller.ErrForbidden, kv.BlockedForbidden},
		{kv.ErrUnsupported, "unsupported"},
		{kv.ErrInvalidValue, kv.BlockedInvalidValue},
		{kv.ErrBadKey, "bad_key"},
		{kv.ErrBadTTL, "bad_ttl"},
		{kv.ErrValueTooLarge, "value_too_large"},
		{caller.ErrQuotaExceeded, "quota_exceeded"},
		{kv.ErrTooManySiblings, "too_many_siblings"},
	} {
		if errors.Is(err, blocked.err) {
			return push.Answer{Outcome: push.Blocked, Reason: blocked.reason, Message: err.Error()}
		}
	}
	return push.Answer{Outcome: push.Later, Message: err.Error()}
}
