package engine

// What lost.Replay needs of the engine.

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/history"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/model/readinfo"
	"github.com/kvnode/kvnode/kv"
)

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
