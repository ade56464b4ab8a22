package engine

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/partial"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/model/readinfo"
	"github.com/kvnode/kvnode/kv"
)

// Saves.
//
// A save is a put with a context and an idempotency key, for the edit of a person; see kv.Save. Its read may be as
// old as that of a device, and is treated in the same way (push_context.go): versions that will never arrive are left
// out, and a context that cannot be used at all is replaced by one that covers nothing. The edit then counts by its
// base alone. Unlike a device, the client sends that only when it is asked to. It may also name no
// version on purpose, to apply somebody else's edit; see kvnode.Node.Apply.
//
// A save changes only what the person has changed. It keeps the key's expiry time, and of an unresolved key it
// replaces only the sibling that was shown.

var errSaveFromDevice = fmt.Errorf("%w (the entry was read at a device: save it there)", kv.ErrBadContext)

var errBaseNeeded = reword.As("stale context: a save that names no version needs its base: send that too", kv.ErrStaleContext)

var errHandlerAwaited = fmt.Errorf("%w: a save needs a three-way table, and this node has missed a change of the tables or their handlers: "+
	"try again, or at another node", kv.ErrNotReady)

// hasCatalogueGap reports whether a write to the catalogue is missing, although a later one of its actor has arrived.
func (s *store) hasCatalogueGap() bool {
	known := s.catalogue.clock()
	return slices.ContainsFunc(known.Actors(), func(a clock.Actor) bool { return !known.Contiguous(a) })
}

// putSave implements Put for a save, whose options have been validated.
func (e *Engine) putSave(ctx context.Context, name string, ws []replica.Write, kvs []kv.KV, o kv.WriteOptions) (kv.Written, error) {
	t, err := e.routedTable(ctx, name)
	if err != nil {
		return kv.Written{}, err
	}
	lacksHandler := !t.isThreeWay() && !e.shared.store.hasHandler(t)
	if lacksHandler && e.shared.store.hasCatalogueGap() {
		// The record of a new table has overtaken that of its handler. A client would not repeat a refused save.
		return kv.Written{}, errHandlerAwaited
	}
	if t.mergeMode() != kv.MergeThreeWay || t.ordersAtHome() {
		return kv.Written{}, kinds.RefuseSave(t.name)
	}
	w := &ws[0]
	keepsExpiry := o.TTL == nil && w.Ends.IsNever()
	e.shared.applyTTL(t, ws, kvs, o)
	if err := e.shared.identify(ctx, t, ws, o); err != nil {
		return unknownOutcome(len(ws), err), err
	}
	if err := e.useSavedRead(t, w, o); err != nil {
		return unknownOutcome(len(ws), err), err
	}
	r := operationFor(t, o).withRepair(ctx, t).request(ctx, t)
	r.keepsExpiry, r.violation = keepsExpiry, e.checkWrites(ctx, t, ws, o)
	if r.violation != nil && !mayMergeIntoValid(t, w, r.violation) {
		return unknownOutcome(len(ws), r.violation), r.violation
	}
	out, err := e.writeHere(ctx, r, ws)
	if err != nil {
		return out, refusalOfAttempt(t, ws, o, err)
	}
	if v, isSole := t.partition(w.Key).sole(w.Key); !isSole || v.Deleted || merge.NotesOf(v.ForMerge()).HasOverlaps() {
		merged := e.readNow(ctx, t, w.Key)
		out.Conflict, out.Overlaps, out.NumOverlaps = merged.Conflict, merged.Overlaps, merged.NumOverlaps
		out.KeyDeleted = !merged.Exists()
	}
	return out, nil
}

// useSavedRead makes w an edit of what the client of a save has read.
func (e *Engine) useSavedRead(t *table, w *replica.Write, o kv.WriteOptions) error {
	seen, err := e.shared.readSaved(t, w.Key, o)
	if err != nil {
		return err
	}
	w.BaseCreated = creationOfBase(&seen)
	if err := e.useRead(t, w, &seen, o.Base); err != nil {
		return err
	}
	edit := w.Edit
	edit.LostRead = e.shared.parentAtForgotten(t, w.Key, edit)
	mayBeRepeated := edit.RetryAge > 0 && !t.hasAttempt(*w)
	if mayBeRepeated && !edit.LostRead.IsZero() {
		// The client has read at a member that is forgotten, and may have saved there. If that member returns, a run may
		// hide the first attempt.
		return errUndecidable
	}
	if !e.shared.dropLostParents(t, w, &seen) {
		// What is left of the read cannot be used. The save replaces nothing, and counts by its base alone.
		seen = replica.Precondition{Context: clock.Context{}}
		e.shared.noteLostParents(t, w.Key, edit, edit)
		edit.Read, edit.Parents, edit.IsMerged = merge.FullRead, nil, true
	}
	w.Context, w.Over, w.IsPartial = seen.Context, seen.Over, seen.IsPartial
	edit.Writer = merge.Saver
	if isBaseOfNoVersion := len(edit.Parents) == 0 && edit.Base.Kind == merge.Present; isBaseOfNoVersion {
		return e.shared.noteImport(t, w.Key, o.Context)
	}
	return nil
}

// readSaved decodes the context of a save. Its Edit is never nil if there is no error.
func (sh *sharedState) readSaved(t *table, key string, o kv.WriteOptions) (replica.Precondition, error) {
	switch {
	case o.Context == caller.AbsentContext:
		return readOfNoVersion(merge.Value{Kind: merge.Absent}), nil
	case o.Context == caller.NoVersionContext:
		return sh.readOfBase(t, key, o.Base)
	case push.IsDeviceContext(o.Context):
		// The device may have queued an earlier attempt, which would count too.
		return replica.Precondition{}, errSaveFromDevice
	}
	seen, err := sh.readEdited(t, key, partial.Narrow(o.Context))
	if err == nil {
		return seen, nil
	}
	wasAbsent, isContext := describeForeignContext(o.Context)
	switch {
	case !isContext:
		return seen, err
	case sh.hasFoundNobody():
		return seen, errFoundNobody()
	case !t.options.AcceptOldWrites:
		return seen, reword.As(fmt.Sprintf("bad context: the entry was read from another key or table, or before this table was created again: "+
			"read the key again, or run 'kvnode table alter %s --accept-old-writes'", t.name), err)
	case wasAbsent:
		seen = readOfNoVersion(merge.Value{Kind: merge.Absent})
		seen.Info.Hash = readinfo.Of(o.Context).Hash // by which a save takes its client's delete back
		return seen, nil
	case o.Base == nil:
		// The replica refuses the write for lack of its base, and the client then sends that.
		seen = readOfNoVersion(merge.Value{Kind: merge.Missing})
	case contradictsForeignContext(o.Context, *o.Base):
		return seen, errWrongBase
	default:
		seen = readOfNoVersion(merge.Value{Bytes: *o.Base})
	}
	t.noteLostValue(key, seen.Edit, &replica.Precondition{})
	seen.Info.Created = int64(sh.claimedCreation(t, key, readinfo.Of(o.Context).Created))
	return seen, checkValue(key, seen.Edit.Base.Bytes)
}

// readOfBase returns the read of a save that names no version. It is an edit of the value that the key has now, even if an
// earlier one was erased. If the key has none, the base may be the erased value, and counts as older than any erasure.
func (sh *sharedState) readOfBase(t *table, key string, base *[]byte) (replica.Precondition, error) {
	if base == nil {
		return replica.Precondition{}, errBaseNeeded
	}
	seen := readOfNoVersion(merge.Value{Bytes: *base})
	if versions := t.partition(key).versions(key); !replica.IsAbsent(versions) {
		seen.Info.Created = int64(sh.creationOfRead(t, key, versions))
	}
	return seen, checkValue(key, *base)
}

// contradictsForeignContext reports whether a well-formed context has the hash of another value than base.
func contradictsForeignContext(context string, base []byte) bool {
	_, token, _ := backend.SplitContext(context)
	info, form, rest, _ := readinfo.Cut(token)
	if isEditToken(token) && form == formMerged {
		id := mergedIDWith(binary.BigEndian.Uint64(token[1:]), base)
		return !bytes.HasPrefix(rest, id[:])
	}
	return info.Contradicts(base)
}

// describeForeignContext looks into a context that cannot be verified, such as one from before a restore. isContext
// is false if no cluster can have issued it.
func describeForeignContext(context string) (wasAbsent, isContext bool) {
	tag, token, err := backend.SplitContext(context)
	isWellFormed := err == nil && tag != nil && hasTokenForm(token)
	if !isWellFormed {
		return false, false
	}
	if !isEditToken(token) {
		return len(tag) == 1+tagCheck, true // its tag lists no version
	}
	_, form, _, _ := readinfo.Cut(token)
	return form == formAbsent || form == formOwnDelete, true
}

// keepExpiryLocked gives a write the expiry time of its key. If readers see that as absent, the write keeps its own,
// unless it is a device's edit of a value whose time has been shortened since.
func (sh *sharedState) keepExpiryLocked(t *table, w *replica.Write) {
	rule, rep := t.expiryRule(), t.partition(w.Key).rep
	if versions := rule.Unexpired(rep.Get(w.Key), sh.time()); !replica.IsAbsent(versions) {
		w.Ends = rule.ExpiryOf(t.visible(replica.Canonical(versions)))
		return
	}
	// A device edits a key while it is offline. Somebody shortens the key's time to live, and it expires. With the
	// expiry time that the device knew, the edit would bring the key back.
	isPushedEdit := w.Edit.Writer == merge.Device && w.Edit.Base.Kind != merge.Absent
	if end := rep.ShortenedExpiry(w.Key); isPushedEdit && !end.IsNever() {
		w.Ends = end
	}
}
