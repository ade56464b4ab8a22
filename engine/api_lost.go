package engine

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/mergecheck"
	"github.com/kvnode/kvnode/internal/features/history"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/model/readinfo"
	"github.com/kvnode/kvnode/kv"
)

// What a node can say about the entries that devices have set aside. Package lost has the overview.

var errChangedSinceLoss = fmt.Errorf("%w: the key has changed since the entry was lost, perhaps by a pending write of this device, "+
	"and a merge could discard an edit or count one twice: save the value that the key should have, and discard the lost entry", kv.ErrConflict)

var errRecoveryInSplit = fmt.Errorf("%w: another device may recover the key at a member that this node cannot reach: "+
	"bring the absent members back, or forget them", kv.ErrNotReady)

var errBeingRestored = fmt.Errorf("%w: the table is being restored: try again when that has succeeded", kv.ErrNotReady)

// CheckLost says what has become of an entry.
func (e *Engine) CheckLost(ctx context.Context, entry *lost.Entry) (lost.Answer, error) {
	if entry.IsDelivered {
		return e.checkDelivered(ctx, entry)
	}
	if entry.IsFile() {
		return e.checkLostFile(ctx, entry)
	}
	k, err := e.readLost(ctx, entry)
	switch {
	case errors.Is(err, errBeingRestored):
		return lost.Answer{Verdict: lost.Undecided}, nil
	case errors.Is(err, kv.ErrNoTable), errors.Is(err, kv.ErrUnsupported):
		return lost.Answer{Verdict: lost.Replaced}, nil
	case err != nil:
		return lost.Answer{}, err
	case k.verdict == lost.Lost && !entry.IsLost:
		return lost.Answer{Verdict: lost.Lost, Base: k.base()}, nil
	}
	return lost.Answer{Verdict: k.verdict}, nil
}

// PlanRecovery returns the write that brings a lost entry back, or ErrConflict.
func (e *Engine) PlanRecovery(ctx context.Context, entry *lost.Entry, histories *history.Service) (lost.Recovery, error) {
	for attempt := 1; ; attempt++ {
		plan, err := e.planRecovery(ctx, entry, histories)
		if !errors.Is(err, errWrittenMeanwhile) || attempt == replayAttempts {
			return plan, err
		}
	}
}

func (e *Engine) planRecovery(ctx context.Context, entry *lost.Entry, histories *history.Service) (lost.Recovery, error) {
	if entry.IsFile() {
		verdict, err := e.confirmFile(ctx, entry)
		return lost.Recovery{Verdict: verdict}, err
	}
	k, err := e.readLost(ctx, entry)
	if err != nil || k.verdict == lost.Gone || k.verdict == lost.Present {
		return lost.Recovery{Verdict: k.verdict}, err
	}
	if err := e.beginRecovery(ctx, k.table, entry); err != nil {
		return lost.Recovery{}, err
	}
	plan := lost.Recovery{Verdict: lost.Lost, Value: entry.Value}
	if !k.shown.Exists() {
		if wasDeleted := entry.Base != nil || k.isChanged(); wasDeleted {
			return lost.Recovery{}, errChangedSinceLoss
		}
		return plan, nil
	}
	plan.Context = e.shared.tokenOfRead(k.table, k.read, &k.shown)
	if k.isChanged() {
		plan.Value, err = e.replayLost(ctx, &k, entry, histories)
	}
	if errors.Is(err, lost.ErrUnproved) {
		plan.Value, err = e.mergeLostOnce(ctx, &k, entry)
	}
	if bytes.Equal(plan.Value, k.shown.Value) {
		plan.Verdict = lost.Present
	}
	return plan, err
}

// beginRecovery checks what the handler is about to see, and notes the time for runChecks.
func (e *Engine) beginRecovery(ctx context.Context, t *table, entry *lost.Entry) error {
	sh, key := e.shared, string(entry.Key)
	if sh.published.Load().hasAbsentMembers() {
		return errRecoveryInSplit
	}
	if err := cmp.Or(checkValue(key, entry.Value), checkValue(key, entry.Base)); err != nil {
		return err
	}
	asPushed := push.Write{Value: entry.Value, Base: entry.Base, IsNew: entry.Base == nil}
	if err := e.checkPushed(ctx, t, replica.Write{Key: key, Value: entry.Value}, &asPushed); err != nil {
		return err
	}
	// SeenAt is only the client's word, which must not cause a change of the catalogue with every request.
	now := sh.time().UnixMilli()
	if sh.restoreTime(recoveryEvent(t)) > min(max(entry.SeenAt, 0), now-time.Minute.Milliseconds()) {
		return nil
	}
	return sh.setRestoreTime(recoveryEvent(t), now)
}

func (sh *sharedState) recoveryID(t *table, entry *lost.Entry) merge.ID {
	if sh.mayReplay(t, entry) {
		return entry.OrderedRecoveryID(formerRead(entry.TableID, entry.Context))
	}
	return entry.RecoveryID()
}

// identifyRecovery completes a write that recovers a lost entry, and leaves any other as it is.
func (sh *sharedState) identifyRecovery(t *table, w *replica.Write, o kv.WriteOptions) {
	if !o.Unchanged && o.Exists == nil {
		return
	}
	entry, _ := o.Internal.Recovers.(*lost.Entry)
	if entry == nil {
		return
	}
	editOf(w).ID = sh.recoveryID(t, entry)
	if o.Exists != nil && t.hasNotes() {
		// The key may have been erased since the plan was made. It is then still absent, so the condition holds.
		w.BaseCreated = sh.claimedCreation(t, w.Key, readinfo.Of(entry.Context).Created)
	}
}

// lostKey is the present state of the key of an entry that a device has set aside.
type lostKey struct {
	table   *table
	shown   kv.Entry
	read    seenKey
	verdict lost.Verdict
	// older has the key's versions from before the entry.
	older []replica.Version
}

// isChanged reports whether the key has been written since it went back.
func (k *lostKey) isChanged() bool { return len(k.older) < len(k.read.versions) }

// editedAt is lost.Entry.EditedAt for the present versions.
func (k *lostKey) editedAt() (at int64) {
	for _, v := range k.read.versions {
		at = max(at, v.Time().Time().UnixMilli())
	}
	return at
}

func (k *lostKey) base() []byte {
	switch {
	case !k.isChanged():
		return k.shown.Value
	case len(k.older) == 1 && !k.older[0].Deleted:
		// A device has delivered a pending write since, which is still a sibling of the restored value.
		return k.older[0].Value
	}
	return nil
}

func (e *Engine) readLost(ctx context.Context, entry *lost.Entry) (k lostKey, err error) {
	k.table, err = e.readable(ctx, entry.Table)
	if e.shared.isDroppedForRestore(entry.Table) {
		return k, errBeingRestored
	}
	fact, isKnown := e.shared.store.tableFact(entry.Table)
	if isDropped := errors.Is(err, kv.ErrNoTable) && isKnown && !fact.Live; isDropped {
		return lostKey{verdict: lost.Gone}, nil
	}
	if err != nil {
		return k, err
	}
	sh, t, key := e.shared, k.table, string(entry.Key)
	if !t.isThreeWay() || t.hasTypedValues() {
		// A browser asks before it repeats an upload that got no answer.
		if erasure.Time(entry.EditedAt) < sh.erased(t, key).Latest {
			return lostKey{verdict: lost.Gone}, nil
		}
		return k, fmt.Errorf("%w: devices cannot write the table %s: put the value instead", kv.ErrUnsupported, t.name)
	}
	k.read = e.readMerged(ctx, &k.shown, t, key, false)
	if t.isIncomplete() {
		return k, errUnsynced
	}
	k.verdict, k.older = sh.verdictOfEntry(&k, entry)
	// A lost sale has made 9 of 10, and so has another one since the restore. So equal values alone prove nothing.
	isEqual := k.shown.Exists() && readinfo.HashOf(k.shown.Value) == entry.Hash
	// Monday's backup was restored by mistake, and lost an entry. Tuesday's has it, although the device saw it before Tuesday.
	isRestoredAgain := k.verdict == lost.Replaced && k.editedAt() == entry.EditedAt
	if isKept := isEqual && (!k.isChanged() || isRestoredAgain); isKept {
		k.verdict = lost.Present
	}
	return k, nil
}

func (sh *sharedState) verdictOfEntry(k *lostKey, entry *lost.Entry) (_ lost.Verdict, older []replica.Version) {
	t, key := k.table, string(entry.Key)
	backupAt, formerAt := sh.restoreTime(backupEvent(t)), sh.restoreTime(formerBackupEvent(t))
	hasWrite := func(id merge.ID) bool {
		return t.hasAttempt(replica.Write{Key: key, Edit: &merge.Edit{ID: id}})
	}
	switch {
	case sh.isErasedOrExpired(t, entry):
		return lost.Gone, nil
	case hasWrite(entry.RecoveryID()), hasWrite(sh.recoveryID(t, entry)):
		return lost.Present, nil
	case sh.store.isTableID(t, entry.TableID):
		return sh.compareWithClock(k, entry)
	case backupAt == 0 && t.epoch > 0: // the table was dropped, and created again
		return lost.Gone, nil
	case entry.EditedAt < formerAt && formerAt < backupAt:
		// Monday's backup was restored by mistake, and then Tuesday's. The device has seen Monday's values since Tuesday.
		return lost.Replaced, nil
	}
	return compareWithBackup(k, entry, backupAt)
}

// compareWithClock decides on an entry whose context is valid in the table.
func (sh *sharedState) compareWithClock(k *lostKey, entry *lost.Entry) (verdict lost.Verdict, older []replica.Version) {
	seen, err := sh.readEdited(k.table, string(entry.Key), entry.Context)
	if err != nil {
		return lost.Replaced, nil
	}
	verdict = lost.Replaced
	for _, d := range seen.Edit.Parents {
		if ofDot := sh.verdictOfDot(k.table, entry, d); verdict != lost.Lost && ofDot != lost.Replaced {
			verdict = ofDot
		}
	}
	return verdict, slices.DeleteFunc(slices.Clone(k.read.versions), func(v replica.Version) bool { return !seen.Context.Covers(v.Dot) })
}

func (sh *sharedState) verdictOfDot(t *table, entry *lost.Entry, d clock.Dot) lost.Verdict {
	key := string(entry.Key)
	if rec, isFinal := sh.store.retirement(d.Actor); isFinal && isLostIn(t.partition(key), rec, d) {
		return lost.Lost
	}
	switch state := sh.parentStateOf(t, key, d); {
	case state == parentArrived:
		return lost.Replaced
	case state == parentUnknown && entry.SeenAt <= int64(sh.store.retirementHorizon()):
		// The device has been away for so long that even the record of the writer's retirement is gone.
		return lost.Replaced
	case state == parentAwaited && !sh.published.Load().isOnlyMember():
		return lost.Undecided
	}
	return lost.Lost
}

// compareWithBackup decides on an entry of the table's predecessor. backupAt is 0 if the table was not restored.
func compareWithBackup(k *lostKey, entry *lost.Entry, backupAt int64) (_ lost.Verdict, older []replica.Version) {
	if backupAt == 0 || entry.SeenAt < backupAt {
		return lost.Replaced, nil
	}
	older = slices.DeleteFunc(slices.Clone(k.read.versions), func(v replica.Version) bool { return v.Stamp.Time().UnixMilli() > backupAt })
	wasRestored := slices.ContainsFunc(older, func(v replica.Version) bool { return readinfo.HashOf(v.Value) == entry.Hash })
	// An edit that was made offline on Monday and delivered on Friday is older than Wednesday's backup, which lacks it.
	// So its time decides only if a later write has replaced what the backup had.
	isOverwritten := len(older) == 0 && len(k.read.versions) > 0
	if mayBeInBackup := isOverwritten && entry.EditedAt < backupAt; wasRestored || mayBeInBackup {
		return lost.Replaced, older
	}
	return lost.Lost, older
}

// mergeLostOnce adds a lost entry's edits to a key that has changed, and may have got them from another device.
func (e *Engine) mergeLostOnce(ctx context.Context, k *lostKey, entry *lost.Entry) ([]byte, error) {
	if !isDecided(k.shown) {
		return nil, errChangedSinceLoss
	}
	once, err := e.mergeLost(ctx, k.table, k.shown.Value, entry, false)
	if err != nil {
		return nil, err
	}
	// A sum went back from 11 to 10, and is now 12. Nothing tells whether that includes the lost 1.
	twice, err := e.mergeLost(ctx, k.table, once, entry, false)
	if err != nil || !bytes.Equal(once, twice) {
		return nil, cmp.Or(err, errChangedSinceLoss)
	}
	if err := e.checkKeepsBothSides(ctx, k, entry, once); err != nil {
		return nil, err
	}
	return once, nil
}

// checkKeepsBothSides refuses a merge in which a change has lost because of its time. The lost entry has a price and a
// note, and the key has got another price since. A handler that lets the newest win may report no overlap, but it gives
// another result when the sides are swapped.
func (e *Engine) checkKeepsBothSides(ctx context.Context, k *lostKey, entry *lost.Entry, merged []byte) error {
	swapped, err := e.mergeLost(ctx, k.table, k.shown.Value, entry, true)
	switch {
	case err != nil, mergecheck.Equal(merged, swapped):
		return err
	case !mergecheck.EqualInAnyOrder(merged, swapped):
		return errChangedSinceLoss
	}
	// Both sides have added to a list, or both have reordered it. Only in the second case does the entry still change it.
	again, err := e.mergeLost(ctx, k.table, merged, entry, true)
	if err != nil || !mergecheck.Equal(merged, again) {
		return cmp.Or(err, errChangedSinceLoss)
	}
	return nil
}

func (e *Engine) mergeLost(ctx context.Context, t *table, present []byte, entry *lost.Entry, isEntryNewer bool) ([]byte, error) {
	handler, _ := e.shared.store.handler(t) // a three-way table has one
	if handler.Disabled {
		return nil, fmt.Errorf("%w: %s", kv.ErrNotReady, handler.WhyDisabled())
	}
	from := origin{isNew: true}
	if entry.Base != nil {
		from = origin{base: &replica.Ancestor{Value: entry.Base}}
	}
	versions := []replica.Version{{Value: entry.Value, Stamp: clock.TimestampOf(time.UnixMilli(entry.EditedAt))}, {Value: present, Stamp: e.shared.stamp()}}
	if isEntryNewer {
		versions[0].Value, versions[1].Value = present, entry.Value
	}
	v, err := e.shared.loader.run(ctx, Job{
		shared: e.shared, t: t, key: string(entry.Key), versions: versions, handler: handler, origin: from,
		isShadow: true, // these are not the key's siblings, so the result must not be cached
	})
	if err != nil {
		return nil, err
	}
	if keepsBoth := v.state == kv.Resolved && !v.absent && v.overlaps.count == 0; !keepsBoth {
		return nil, errChangedSinceLoss
	}
	return v.value, nil
}

// What lost.Replay needs of the engine.

// replayAttempts limits how often a recovery reads a key and its history, because a write came between the two.
const replayAttempts = 8

var errWrittenMeanwhile = fmt.Errorf("%w: the key is being written all the time: recover the entry again in a moment", kv.ErrNotReady)

// mayReplay reports whether an entry is from before the restore of a table with a history.
func (sh *sharedState) mayReplay(t *table, entry *lost.Entry) bool {
	return t.keepsHistory() && !sh.store.isTableID(t, entry.TableID)
}

// formerRead decodes a context of a table's predecessor. It cannot be verified, but its sender may write the key anyway.
func formerRead(tableID uint64, context string) (read lost.Read) {
	_, token, _ := backend.SplitContext(context)
	if !hasTokenForm(token) {
		return read
	}
	body, err := decodeTokenBody(token[:len(token)-tokenCode], true)
	switch {
	case err != nil:
		// The versions stay unknown.
	case body.edit == nil:
		read.Dots = lost.DotsOf(tableID, context)
		read.IsFull = len(read.Dots) == 1
	case len(body.edit.Parents) <= lost.MaxSiblings:
		read.IsFull = body.edit.IsMerged && body.edit.Base.Kind == merge.Missing
		for _, d := range body.edit.Parents {
			read.Dots = append(read.Dots, lost.NewDot(tableID, d))
		}
	}
	return read
}

// deliveryOf returns the lost.Delivery of a write as JSON, for the history. context is the one that the device has sent.
func (sh *sharedState) deliveryOf(t *table, w *push.Write, context string, checks push.Checks) string {
	switch {
	case !t.keepsHistory():
		return ""
	case sh.store.isTableID(t, w.TableID):
		return "{}"
	}
	d := lost.Delivery{Read: formerRead(w.TableID, context).Dots, Hash: readinfo.HashOf(w.Value), IsRepeated: checks.IsRepeated}
	if !w.EditTime.IsZero() {
		d.EditedAt = max(w.EditTime.UnixMilli(), readinfo.Of(context).Time+1) // as the old cluster would have dated it
	}
	return d.Encode()
}

// keepSentChange adds a device's own change to the delivery of its rebased write, if its base may contain lost edits.
func (x *examination) keepSentChange() {
	w := &x.stored
	d := lost.ParseDelivery(w.Delivery())
	isChange := x.base.Kind == merge.Present && !x.sent.Delete && !w.Delete
	if d == nil || !isChange {
		return
	}
	isFromBeforeRestore := d.Hash != 0
	// The device has not read the key since its last write, which may have been such a one.
	continuesOwnWrite := x.sent.Edit.Read == merge.PartialRead
	if (isFromBeforeRestore || continuesOwnWrite) && x.engine.shared.historyReachesRestore(x.t) {
		d.Sent = lost.NewSentChange(x.base.Bytes, x.sent.Value, w.Value)
		w.SetDeliveryToKeep(d.Encode())
	}
}

// historyReachesRestore reports whether a table was restored recently enough for a replay.
func (sh *sharedState) historyReachesRestore(t *table) bool {
	backupAt := sh.restoreTime(backupEvent(t))
	return backupAt != 0 && sh.historyOf(t).Reaches(clock.TimestampOf(time.UnixMilli(backupAt)))
}

// replayLost returns the value that a changed key has with a lost entry's edits, or lost.ErrUnproved.
func (e *Engine) replayLost(ctx context.Context, k *lostKey, entry *lost.Entry, histories *history.Service) ([]byte, error) {
	sh, t, key := e.shared, k.table, string(entry.Key)
	if k.verdict != lost.Lost || !sh.mayReplay(t, entry) || !isDecided(k.shown) {
		return nil, lost.ErrUnproved
	}
	backupAt := sh.restoreTime(backupEvent(t))
	edits, newestInBackup, err := histories.SinceRestore(ctx, t.name, key, clock.TimestampOf(time.UnixMilli(backupAt)))
	isBehindBackup := newestInBackup.Time().UnixMilli() > entry.EditedAt
	switch {
	case errors.Is(err, history.ErrIncomplete), isBehindBackup:
		return nil, lost.ErrUnproved
	case err != nil:
		return nil, err
	}
	replay := lost.Replay{Entry: entry, Read: formerRead(entry.TableID, entry.Context), Merge: e.replayHandler(ctx, t, key)}
	// An edit that is replayed although the read lacks it would count again as a sibling.
	hasReadAll := true
	for i := range edits {
		edit := &edits[i]
		hasReadAll = hasReadAll && (sh.hasApplied(t.partition(key), edit.Dot()) || sh.isOfForgottenActor(&edit.Head))
		replay.WasAbsent = replay.WasAbsent || edit.Creation >= backupAt
		replay.Edits = append(replay.Edits, editSinceRestore(edit))
	}
	switch {
	case replay.IsRecovered():
		return k.shown.Value, nil
	case !hasReadAll, !t.isCurrent(key, k.read.versions):
		return nil, errWrittenMeanwhile
	case len(edits) == 0:
		return nil, lost.ErrUnproved // the history does not explain why the key has changed
	}
	return replay.Run()
}

func editSinceRestore(e *history.Edit) lost.Edit {
	out := lost.Edit{ID: e.ID, Base: e.Base, Value: e.Value, IsChange: e.HasBase() && e.HasValue(), IsUndo: e.IsUndo}
	out.Delivery = lost.ParseDelivery(e.Delivery)
	if out.Delivery == nil && e.Device == "" {
		out.Delivery = &lost.Delivery{}
	}
	return out
}

func (e *Engine) replayHandler(ctx context.Context, t *table, key string) func(older, newer, base []byte) ([]byte, error) {
	now := e.shared.stamp()
	version := func(value []byte, n uint64) replica.Version {
		return replica.Version{Dot: clock.Dot{Actor: e.shared.cfg.Actor, Counter: n}, Stamp: now + clock.Timestamp(n), Value: value}
	}
	return func(older, newer, base []byte) ([]byte, error) {
		verdict, err := e.callHandler(ctx, t, key, []replica.Version{version(older, 2), version(newer, 3)}, version(base, 1), history.Stamps{})
		if _, isTrap := asTrap(err); err != nil && !isTrap {
			return nil, err
		}
		hasOverlaps := verdict.NumOverlaps > 0 || len(verdict.Overlaps) > 0
		if keepsBoth := err == nil && verdict.Kind == kv.VerdictValue && !hasOverlaps; !keepsBoth {
			return nil, lost.ErrUnproved
		}
		return verdict.Value, nil
	}
}

// What a node can say about the files that browsers have cached from a content table. Package lost has the overview.

// IsErased reports whether a mark applies to a key or prefix in any of some tables.
func (e *Engine) IsErased(tables []string, key string) bool {
	return slices.ContainsFunc(tables, func(table string) bool { return e.shared.store.marks.Lookup(table, key).Latest != 0 })
}

func (e *Engine) checkLostFile(ctx context.Context, entry *lost.Entry) (lost.Answer, error) {
	sh := e.shared
	if sh.isDroppedForRestore(entry.Table) || sh.awaitsFiles(entry.Table) {
		return lost.Answer{Verdict: lost.Undecided}, nil
	}
	t, err := e.readable(ctx, entry.Table)
	_, isKnown := sh.store.tableFact(entry.Table)
	switch {
	case errors.Is(err, kv.ErrNoTable) && isKnown: // it was dropped
		return lost.Answer{Verdict: lost.Gone}, nil
	case errors.Is(err, kv.ErrNoTable): // it is newer than the backup, or still to be restored
		return lost.Answer{Verdict: lost.Lost}, nil
	case err != nil:
		return lost.Answer{}, err
	case sh.isErasedOrExpired(t, entry):
		return lost.Answer{Verdict: lost.Gone}, nil
	}
	verdict := sh.verdictOfUpload(t, entry)
	// A second restore has a backup that is newer than the file, and lacks it only because of the first.
	staysLost := verdict == lost.Replaced && entry.IsLost
	if verdict != lost.Lost && !staysLost {
		return lost.Answer{Verdict: verdict}, nil
	}
	return lost.CompareFile(entry, sh.uploadTime(t, entry), sh.recoveryOfFile(t, entry.Key)), nil
}

func (sh *sharedState) isErasedOrExpired(t *table, entry *lost.Entry) bool {
	isErased := max(erasure.Time(readinfo.Of(entry.Context).Created), erasure.LongAgo) < sh.erased(t, string(entry.Key)).Latest
	hasExpired := entry.Expires != 0 && entry.Expires <= sh.time().UnixMilli()
	return isErased || hasExpired
}

// verdictOfUpload says whether the table has lost the write of a file, whatever its key has now.
func (sh *sharedState) verdictOfUpload(t *table, entry *lost.Entry) lost.Verdict {
	backupAt := sh.restoreTime(backupEvent(t))
	if !kinds.Has(t.options, kinds.References) || entry.EditedAt < backupAt {
		return lost.Replaced
	}
	if _, err := sh.readEdited(t, string(entry.Key), entry.Context); err == nil {
		verdict, _ := sh.compareWithClock(&lostKey{table: t}, entry)
		return verdict
	}
	switch {
	case backupAt != 0:
		return lost.Lost
	case t.epoch > 0: // the table was dropped, and created again
		return lost.Gone
	case sh.hasRestoreTimes(): // the backup lacked the table, so the operator has created it
		return lost.Lost
	}
	return lost.Replaced
}

// uploadTime returns the time of the newest file under an entry's key, or 0 if there is none.
func (sh *sharedState) uploadTime(t *table, entry *lost.Entry) (at int64) {
	key := string(entry.Key)
	for _, v := range sh.unexpired(t, t.partition(key).versions(key)) {
		if !v.Deleted {
			at = max(at, v.Stamp.Time().UnixMilli())
		}
	}
	return at
}

// confirmFile follows the upload by which a browser has recovered a file.
func (e *Engine) confirmFile(ctx context.Context, entry *lost.Entry) (lost.Verdict, error) {
	sh := e.shared
	t, err := e.readable(ctx, entry.Table)
	switch {
	case err != nil:
		return "", err
	case sh.isErasedOrExpired(t, entry):
		return lost.Gone, nil
	case sh.verdictOfUpload(t, entry) != lost.Lost:
		return lost.Present, nil
	}
	// The upload may have gone to another node, and not have arrived here yet.
	at := max(sh.uploadTime(t, entry), sh.time().UnixMilli())
	return lost.Present, sh.noteRecoveredFile(lost.RecoveredFile{Key: fileKey(t, entry.Key), EditedAt: entry.EditedAt, RecoveredAt: at})
}
