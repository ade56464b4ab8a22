package engine

// What a node can say about the entries that devices have set aside. Package lost has the overview.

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
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/model/readinfo"
	"github.com/kvnode/kvnode/kv"
)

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
		return t.hasAttempt(replica.Write{Key: key, Edit: &merge.Edit{Attempt: merge.Attempt{ID: id}}})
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
		from = origin{base: &replica.Ancestor{Version: replica.Version{Value: entry.Base}}}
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
