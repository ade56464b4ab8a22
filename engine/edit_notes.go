package engine

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/readinfo"
	"github.com/kvnode/kvnode/kv"
)

// The notes of a version (merge.Notes) need a handler, a context or the disk. This file gathers that before the write
// takes its lock.

func (t *table) hasNotes() bool { return t.mergeMode() == kv.MergeThreeWay }

// writesStamps reports whether the edits of a table get field stamps, provided that its handler lists changes.
func (t *table) writesStamps() bool { return t.mayHaveStamps() && t.hasNotes() }

// prepareNotes gives writes what their notes need. It is called before each attempt, since only a later one may have
// the base.
func (e *Engine) prepareNotes(ctx context.Context, t *table, ws []replica.Write) {
	if !t.hasNotes() {
		return
	}
	if t.schema == nil {
		e.shared.noteStamps(t)
	}
	for i := range ws {
		w := &ws[i]
		if t.keepsHistory() && !w.IsErasure {
			e.shared.keepLastValue(t, w)
		}
		isEditOfValue := !w.Delete && !w.Settles && w.Fork == nil
		if isEditOfValue && t.mayHaveStamps() {
			e.listChanges(ctx, t, w)
		}
		if w.Edit != nil && w.Edit.PutsBack && e.shared.keepsEditedValues(ctx, t) {
			w.Edit.Mark = merge.Restore
		}
	}
}

// keepsEditedValues reports whether a value that survives a delete is known to be whole, so that a restore can be
// skipped. A handler that counts a delete as 0 leaves -1 of a stock of 100 and one sale, and needs the restore.
func (sh *sharedState) keepsEditedValues(ctx context.Context, t *table) bool {
	rec, ok := sh.store.handler(t)
	isBuiltin := rec.Plugin == kinds.DocumentHandler || rec.Plugin == kinds.TextHandler
	// A handler that is disabled now will merge the restore later. Asking for its exports calls none of them.
	return isBuiltin || ok && sh.loadStampHandler(ctx, rec) != nil
}

// maxListedWithoutTurn is the size in bytes up to which listing changes is quicker than an end user's wait for a turn.
const maxListedWithoutTurn = 32 << 10

// listChanges calls the handler at the expense of the end user, if there is one.
func (c valueChecker) listChanges(ctx context.Context, handler StampHandler, key string, base, value []byte) ([]fieldstamp.Change, error) {
	if len(base)+len(value) > maxListedWithoutTurn {
		endTurn, err := c.takeTurn(ctx)
		if err != nil {
			return nil, err
		}
		defer endTurn()
	}
	changes, fuel, err := handler.ListChanges(ctx, key, base, value)
	c.charge(time.Duration(fuel / fuelPerNanosecond))
	return changes, err
}

// listChanges asks the table's handler what a write changes. If that fails, the version gets no stamps.
func (e *Engine) listChanges(ctx context.Context, t *table, w *replica.Write) {
	mayEditErased := w.BaseCreated != 0 && w.BaseCreated < e.shared.erased(t, w.Key).Latest // which no handler may see
	base := t.baseOf(w, t.partition(w.Key).versions(w.Key))
	if base == nil || mayEditErased {
		return
	}
	isListed := w.Edit != nil && w.Edit.Listed != nil
	if isListed && (w.Edit.IsRebased || bytes.Equal(w.Edit.Listed.Base, base)) {
		return
	}
	handler := e.shared.stampHandler(ctx, t)
	if handler == nil {
		return
	}
	changes, err := e.shared.checkerOf(ctx, t).listChanges(ctx, handler, w.Key, base, w.Value)
	if !e.shared.store.understands(level17) { // the key's home node may be older
		changes = slices.DeleteFunc(changes, func(c fieldstamp.Change) bool { return c.Kind == fieldstamp.Edited })
	}
	if err == nil {
		editOf(w).Listed = &merge.Listed{Base: base, Changes: changes}
	}
}

// fetchBaseOfCondition asks the members for the versions that a condition names, if this node lacks one. The home node
// may have them and accept the write, but only this node lists its changes.
func (e *Engine) fetchBaseOfCondition(ctx context.Context, t *table, w *replica.Write) {
	if len(w.If) != 1 || !t.writesStamps() {
		return
	}
	read := parentsOfWrite(&replica.Write{Read: w.If[0].Standing, Edit: w.If[0].Edit})
	hasAll := func(*[]byte) bool { return !e.shared.awaitsAny(t, w.Key, read) }
	if !hasAll(nil) {
		e.fetchHistory(ctx, t, w.Key, wantedBase{}, hasAll)
	}
}

// stampHandler returns the table's handler if it can list changes now, and otherwise nil.
func (sh *sharedState) stampHandler(ctx context.Context, t *table) StampHandler {
	rec, ok := sh.store.handler(t)
	if !ok || rec.Disabled {
		return nil
	}
	return sh.loadStampHandler(ctx, rec)
}

func (sh *sharedState) loadStampHandler(ctx context.Context, rec catalogue.Handler) StampHandler {
	loaded, _ := sh.loader.load(ctx, rec) // health reports a module that does not load
	if handler, ok := loaded.(StampHandler); ok && handler.ListsChanges() {
		return handler
	}
	return nil
}

// withStamps returns the handler for a call in which the side with the number edit, from 1, is the edit.
func withStamps(loaded LoadedHandler, stamps fieldstamp.List, edit int) LoadedHandler {
	handler, ok := loaded.(StampHandler)
	if !ok || stamps == "" {
		return loaded
	}
	return handler.WithStamps(stamps.Stamps(), edit-1)
}

// baseOf returns the value that a write edits, or nil if there is none or this node does not know it. versions are those
// of the key before the write.
func (t *table) baseOf(w *replica.Write, versions []replica.Version) []byte {
	parents := parentsOfWrite(w)
	if e := w.Edit; e != nil {
		hasBase := e.Read != merge.NoRead || e.IsBaseBorrowed
		if hasBase && (e.Base.Kind != merge.Missing || e.IsMerged) {
			return e.Base.Bytes
		}
	}
	switch {
	case len(parents) == 1:
		return t.partition(w.Key).ValueOf(w.Key, parents[0])
	case w.Context == nil && len(versions) == 1: // the write edits whatever the key has
		return versions[0].Value
	case w.Context == nil && len(t.shown(versions)) == 1: // the others are hidden deletes
		return t.shown(versions)[0].Value
	}
	return nil
}

// useReadInfo gives a write what its context says about the read.
func (sh *sharedState) useReadInfo(t *table, w *replica.Write, seen *replica.Precondition) {
	if seen.Info.Time != 0 {
		editOf(w).ReadTime = clock.TimestampOf(timeOf(replica.InstantOf(seen.Info.Time)))
	}
	if read := sh.lastReadOf(t, seen); read != "" {
		editOf(w).LastRead = read
	}
	useHashOfRead(t, w, seen)
}

// lastReadOf returns what the client of a context has seen of the edits of others, or "" if the context does not say.
func (sh *sharedState) lastReadOf(t *table, seen *replica.Precondition) merge.LastRead {
	isOnlyOneSibling := seen.IsPartial || seen.Edit != nil && seen.Edit.Read == merge.PartialRead
	foundAbsent := seen.Edit != nil && seen.Edit.Base.Kind == merge.Absent
	switch {
	case !t.writesStamps() || !sh.store.understands(level17):
		return ""
	case seen.Info.LastRead != "":
		return merge.LastRead(seen.Info.LastRead)
	case foundAbsent:
		return merge.NewLastRead(0)
	case isOnlyOneSibling, len(seen.Context)+len(seen.Over) == 0, seen.Info.Time == 0:
		return ""
	}
	return merge.NewLastRead(seen.Info.Time, seen.Context, seen.Over)
}

// useHashOfRead notes what a delete or a partial write has read, and recognizes the put that takes it back.
func useHashOfRead(t *table, w *replica.Write, seen *replica.Precondition) {
	if w.Edit != nil {
		w.Edit.ReadCreated = seen.Info.Created
	}
	foundAbsent := seen.Edit != nil && seen.Edit.Base.Kind == merge.Absent
	hash := seen.Info.Hash
	if seen.Edit != nil && seen.Edit.MergedID != (merge.ID{}) {
		hash = hashOfMerged(seen.Edit.MergedID)
	}
	switch {
	case hash == 0, !t.hasNotes():
	case w.Delete, !foundAbsent && w.Edit != nil && w.Edit.Read == merge.PartialRead:
		editOf(w).ReadHash = hash
	case !foundAbsent:
	case isHashOfDeleted(hash, t, w.Key, w.Value):
		editOf(w).PutsBack = true
	case w.If == nil && t.hasValueOf(w.Key, seen.Edit.Parents):
		// The client's delete has lost at another node (tokenOfLosingDelete), and it now writes a new value. That must not
		// replace the deleted one here, since the delete would then count after all.
		forgetRead(w)
		seen.Context, seen.Over = w.Context, w.Over
	}
}

// hasValueOf reports whether one of these writes is a current version of a key, and not a delete.
func (t *table) hasValueOf(key string, writes []clock.Dot) bool {
	return slices.ContainsFunc(t.partition(key).versions(key), func(v replica.Version) bool {
		return !v.Deleted && slices.Contains(writes, v.Dot)
	})
}

func hashOfMerged(id merge.ID) uint64 { return binary.BigEndian.Uint64(id[:]) }

// isHashOfRead reports whether a read of the value, as one version or merged, has this hash.
func isHashOfRead(hash uint64, t *table, key string, value []byte) bool {
	return hash == readinfo.HashOf(value) || hash == hashOfMerged(mergedID(t, key, value))
}

// isHashOfDeleted reports whether the context of a delete of the value has this hash; see infoOfWrite.
func isHashOfDeleted(hash uint64, t *table, key string, value []byte) bool {
	if hash == 0 {
		return false
	}
	return isHashOfRead(hash, t, key, value) || t.schema != nil && hash == readinfo.HashOfDeleted(value)
}

// infoOfDelete is infoOf for the context that a delete returns. deleted may be nil.
func infoOfDelete(t *table, created erasure.Time, deleted []byte) readinfo.Info {
	info := infoOf(t, created, nil)
	switch {
	case deleted == nil, !t.hasNotes():
	case t.schema == nil: // its writes parse no JSON
		info.Hash = readinfo.HashOf(deleted)
	default:
		info.Hash = readinfo.HashOfDeleted(deleted)
	}
	return info
}

// timeOfRead returns readinfo.Info.Time for a client that has got these versions.
func timeOfRead(t *table, versions []replica.Version) (newest int64) {
	if !t.writesStamps() {
		return 0
	}
	for i := range versions {
		if versions[i].Stamp != 0 { // a home node tells only the dots
			newest = max(newest, versions[i].Time().Time().UnixMilli())
		}
	}
	return newest
}

// timeOfWrite is timeOfRead for a client that has only its own write, which may be among the versions.
func (sh *sharedState) timeOfWrite(t *table, versions []replica.Version, own clock.Dot) int64 {
	at := slices.IndexFunc(versions, func(v replica.Version) bool { return v.Dot == own })
	if at < 0 {
		return 0
	}
	return timeOfRead(t, versions[at:at+1])
}
