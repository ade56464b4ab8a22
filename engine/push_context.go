package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/model/readinfo"
	"github.com/kvnode/kvnode/kv"
)

// A device's context may be months old. It always comes with its base, so the write can be applied without
// it: as an edit that replaces nothing, and whose change the handler adds to whatever the key has. That
// neither loses an edit nor counts one twice, so it is the last resort for any context that cannot be used.
//
// Otherwise the versions that the device has read, the write's parents, decide:
//
//   - One that has arrived is an ordinary parent, also after its actor has been retired.
//   - One that was lost when its actor was finalized may be brought back by its own client, or by a forgotten
//     member. So the context of a put is not used, and merges apply that put last. A delete leaves the parent
//     out, and replaces the versions that its context covers.
//   - If no member knows the actor, even the record of its retirement is gone, and the context is not used.
//   - Any other may still arrive, and the write waits. If it were applied, it could end up in a run at
//     one member and as a duplicate of a part of that run at another.

// parentState says what has become of a write that a device names.
type parentState int

const (
	parentArrived parentState = iota
	parentAwaited
	parentLost
	parentUnknown
)

// parentStateOf returns the state of a write to a key at this node.
func (sh *sharedState) parentStateOf(t *table, key string, d clock.Dot) (state parentState) {
	if sh.store.isRetired(d.Actor) {
		return parentArrived
	}
	t.partition(key).view(func(r *replica.Replica) {
		switch {
		case r.Includes(key, d):
			state = parentArrived
		case r.IsLost(d):
			state = parentLost
		case r.Entry(d.Actor).IsEmpty():
			state = parentUnknown
		default:
			state = parentAwaited
		}
	})
	if state == parentUnknown && !sh.isUnknownToAll(d.Actor) {
		return parentAwaited
	}
	return state
}

// awaitsAny reports whether any of some writes to a key has yet to arrive.
func (sh *sharedState) awaitsAny(t *table, key string, parents []clock.Dot) bool {
	return slices.ContainsFunc(parents, func(d clock.Dot) bool { return sh.parentStateOf(t, key, d) == parentAwaited })
}

// hasLost reports whether the cluster has lost a write, rather than overwritten it.
func (sh *sharedState) hasLost(t *table, key string, d clock.Dot) bool {
	state := sh.parentStateOf(t, key, d)
	if state != parentUnknown {
		return state == parentLost
	}
	// A cluster has lost all its data, and begun again with the same secret, so that old contexts are still valid. It has
	// deleted no record of a retirement, so it has never known the actor.
	return sh.store.retirementHorizon() == 0
}

// wasRetiredWithout reports whether the actor of a write has been retired, and no member had the write by then. A crash
// loses the creation of a note, and a device that has read it returns a day later. Nobody has deleted that note.
func (sh *sharedState) wasRetiredWithout(t *table, key string, d clock.Dot) bool {
	if !sh.store.isRetired(d.Actor) {
		return false
	}
	rec, isKnown := sh.store.retirement(d.Actor)
	return isKnown && isLostIn(t.partition(key), rec, d)
}

// awaitsParent reports whether a version that the client of a write has read may still arrive.
func (sh *sharedState) awaitsParent(t *table, w *replica.Write) bool {
	parents := parentsOfWrite(w)
	// Without parents, the client has found the key absent after a delete that is on its way.
	return len(parents) == 0 || sh.awaitsAny(t, w.Key, parents)
}

// isUnknownToAll reports whether no member knows an actor. Every actor registers in the catalogue before it
// writes, and stays in its clock until it is retired.
func (sh *sharedState) isUnknownToAll(a clock.Actor) bool {
	if sh.awaitsNewcomer() {
		// A node is cut off while it joins, and a person adds a field there. If the save that removes the field were applied
		// here by its base alone, it would change nothing, and the field would return with that node.
		return false
	}
	v := sh.published.Load()
	mayKnow := func(p peerView) bool { return p.actor == a || !p.hasSharedCatalogue.Load() }
	return !v.hasAbsentMembers() && !slices.ContainsFunc(v.peers, mayKnow) && sh.store.catalogue.entry(a).IsEmpty()
}

// readEdited is readContext for an edit that may be very old. Its Edit is never nil if there is no error.
func (sh *sharedState) readEdited(t *table, key, context string) (replica.Precondition, error) {
	seen, err := sh.readContext(t, key, context)
	switch {
	case err != nil, seen.Edit != nil:
	case seen.Standing == nil:
		err = fmt.Errorf("%w (its tag is missing)", kv.ErrBadContext)
	default:
		seen.Edit = editOfTag(seen.Standing.Dots())
		if *seen.Standing == "" {
			seen.Edit.Base.Kind = merge.Absent
		}
	}
	return seen, err
}

// readOfNoVersion returns the read of an edit that replaces nothing, and counts by its base alone.
func readOfNoVersion(base merge.Value) replica.Precondition {
	return replica.Precondition{Context: clock.Context{}, Edit: &merge.Edit{Read: merge.FullRead, IsMerged: true, Base: base, IsBaseBorrowed: true}}
}

// takesDeleteBack reports whether a device puts the value that it has deleted. That needs no context that can be verified.
func takesDeleteBack(t *table, w *push.Write) bool {
	if !w.IsNew || w.IsDelete {
		return false
	}
	return w.Context == push.RestoreContext || isHashOfDeleted(readinfo.Of(w.Context).Hash, t, w.Key, w.Value)
}

// contextInSuccessor returns what remains of the context of a write that was made in a predecessor of its table. A device
// deletes a stock of 100, a restore brings that back, and the device then takes its delete back. That must not give 200.
func contextInSuccessor(t *table, w *push.Write) string {
	if takesDeleteBack(t, w) {
		return push.RestoreContext
	}
	return push.WithoutVersions(push.CreationOf(w.Context), push.IsRebase(w.Context))
}

// usePushedContext makes w an edit of what the device has read.
func (sh *sharedState) usePushedContext(t *table, w *replica.Write, pushed *push.Write) {
	seen, err := sh.readEdited(t, w.Key, pushed.Context)
	if err == nil {
		w.BaseCreated = creationOfBase(&seen)
	}
	if w.BaseCreated == 0 && !pushed.IsNew {
		w.BaseCreated = sh.claimedCreation(t, w.Key, push.CreationOf(pushed.Context))
	}
	hasLostParent := err == nil && sh.numLost(t, w.Key, seen.Edit.Parents) > 0
	isOfPredecessor := err != nil && !sh.store.isTableID(t, pushed.TableID)
	isValueLost := isOfPredecessor || hasLostParent && sh.isWholeReadLost(t, w.Key, seen.Edit.Parents)
	read := seen
	if err != nil || deniesWhatItDeletes(t, pushed) || !sh.dropLostParents(t, w, &seen) {
		unusable := seen
		seen = readWithoutContext(t, pushed)
		seen.Info = unusable.Info
		seen.Edit.LostRead = sh.parentAtForgotten(t, w.Key, unusable.Edit)
		sh.noteLostParents(t, w.Key, seen.Edit, unusable.Edit)
	}
	w.Context, w.Over, w.IsPartial, w.Edit = seen.Context, seen.Over, seen.IsPartial, seen.Edit
	w.Edit.ID, w.Edit.Writer, w.Edit.IsDelete = w.Receipt.ID, merge.Device, pushed.IsDelete
	w.Edit.Base, w.Edit.IsBaseBorrowed = merge.Value{Bytes: pushed.Base}, true
	w.Edit.IsReadLost = hasLostParent || isOfPredecessor
	if handler, _ := sh.store.handler(t); handler.Plugin == lwwHandler {
		merge.AssumeAfterDelete(w.Edit)
	}
	if isValueLost && !pushed.IsDelete {
		t.noteLostValue(w.Key, w.Edit, &read)
	}
	if pushed.IsNew {
		w.Edit.Base = merge.Value{Kind: merge.Absent}
		w.Edit.PutsBack = takesDeleteBack(t, pushed)
	}
	sh.useReadInfo(t, w, &seen)
}

// completeLastRead says what a device has seen if its write has no context, or one that cannot be used for the merge.
func (sh *sharedState) completeLastRead(t *table, e *merge.Edit, pushed *push.Write, checks push.Checks) {
	switch {
	case !t.writesStamps():
	case len(checks.Seen) > 0:
		e.LastRead = sh.lastReadOfAll(t, pushed.Key, checks.Seen...)
	case e.LastRead == "":
		e.LastRead = sh.lastReadOfAll(t, pushed.Key, pushed.Context)
	}
}

func (sh *sharedState) lastReadOfAll(t *table, key string, contexts ...string) merge.LastRead {
	reads := make([]merge.LastRead, len(contexts))
	for i, context := range contexts {
		if seen, err := sh.readEdited(t, key, context); err == nil {
			reads[i] = sh.lastReadOf(t, &seen)
		} else if context == caller.AbsentContext {
			reads[i] = sh.lastReadOf(t, new(readOfNoVersion(merge.Value{Kind: merge.Absent})))
		}
	}
	return merge.JoinLastReads(reads)
}

// deniesWhatItDeletes reports whether a delete says that its key was absent, although the key has a value. Ben sends that
// with the context of Anna's document. If it replaced her version, the history would have no entry by which to undo it.
func deniesWhatItDeletes(t *table, pushed *push.Write) (denies bool) {
	if !pushed.IsNew || !pushed.IsDelete {
		return false
	}
	t.partition(pushed.Key).view(func(r *replica.Replica) {
		denies = slices.ContainsFunc(r.Get(pushed.Key), func(v replica.Version) bool { return !v.Deleted })
	})
	return denies
}

// checkPushedBase refuses a write whose context has the hash of another value than its base, unless this node has the
// value that was read.
func checkPushedBase(t *table, w *replica.Write, pushed *push.Write) error {
	e, hash := w.Edit, readinfo.Of(pushed.Context).Hash
	switch {
	case pushed.IsNew:
		return nil
	case e.MergedID != merge.ID{}:
		e.MatchesHash = mergedID(t, w.Key, pushed.Base) == e.MergedID
	case hash != 0 && len(e.Parents) == 1:
		e.MatchesHash = readinfo.HashOf(pushed.Base) == hash
	default:
		return nil
	}
	if e.MatchesHash || !e.IsMerged && t.partition(w.Key).ValueOf(w.Key, e.Parents[0]) != nil {
		return nil
	}
	return errWrongPushedBase
}

// readWithoutContext returns what a write has read if its context cannot be used, which is no version. But
// a delete that replaces nothing would lose against the very value that the device has deleted, as after
// every restore. So if that value is all that the key has, the delete has read it.
func readWithoutContext(t *table, pushed *push.Write) replica.Precondition {
	seen := readOfNoVersion(merge.Value{})
	v, isSole := t.partition(pushed.Key).sole(pushed.Key)
	hasOnlyBase := isSole && !v.Deleted && !pushed.IsNew && bytes.Equal(v.Value, pushed.Base)
	if pushed.IsDelete && hasOnlyBase {
		seen.Edit = &merge.Edit{Read: merge.PartialRead, Parents: []clock.Dot{v.Dot}}
	}
	return seen
}

// dropLostParents removes the lost versions from a read, and reports whether the rest of it can be used.
func (sh *sharedState) dropLostParents(t *table, w *replica.Write, seen *replica.Precondition) (isUsable bool) {
	e, key := seen.Edit, w.Key
	if !w.Delete && slices.ContainsFunc(e.Parents, func(d clock.Dot) bool { return sh.mayBeBroughtBack(t, key, d) }) {
		return false
	}
	if !w.Delete && sh.mayRepeatLostParent(t, key, e.Parents) {
		return false
	}
	var left []clock.Dot
	for _, d := range e.Parents {
		switch sh.parentStateOf(t, key, d) {
		case parentArrived, parentAwaited:
			left = append(left, d)
		case parentLost:
			e.IsMerged = true // the base is not the value of a parent that is left
		case parentUnknown:
			return false
		}
	}
	e.Parents = left
	return len(left) > 0 || e.Read != merge.PartialRead && !seen.IsPartial
}

// mayRepeatLostParent reports whether an edit must leave a lost parent to that write's own client. A device sells one of 10,
// another reads the 9, and the node crashes before it has stored or answered the sale. The first device repeats it. If the
// second one's edit of the 9 replaced the 10, the sale would count twice.
//
// A parent that is awaited must still delay the edit.
func (sh *sharedState) mayRepeatLostParent(t *table, key string, parents []clock.Dot) bool {
	isLost := func(d clock.Dot) bool { return sh.wasFinalizedWithout(t, key, d) }
	return slices.ContainsFunc(parents, isLost) && !sh.awaitsAny(t, key, parents)
}

// wasFinalizedWithout reports whether the members have agreed that a write is lost. Its actor may have been retired since.
func (sh *sharedState) wasFinalizedWithout(t *table, key string, d clock.Dot) bool {
	return sh.parentStateOf(t, key, d) == parentLost || sh.wasRetiredWithout(t, key, d)
}

// noteLostParents tells an edit that counts by its base alone which versions of its read are lost. read may be nil.
func (sh *sharedState) noteLostParents(t *table, key string, e, read *merge.Edit) {
	if read == nil {
		return
	}
	for _, d := range read.Parents {
		if sh.wasFinalizedWithout(t, key, d) {
			merge.NoteLostParent(e, d)
		}
	}
}

// mayBeBroughtBack reports whether a write is lost, but a forgotten member may have it.
func (sh *sharedState) mayBeBroughtBack(t *table, key string, d clock.Dot) bool {
	rec, isFinal := sh.store.finals.load().find(d.Actor)
	return isFinal && t.isReplicated() && sh.published.Load().hasForgotten && isLostIn(t.partition(key), rec, d)
}

// parentAtForgotten returns a version of a read that a forgotten member has made and not passed on, or the zero Dot. An
// unknown actor may be a later incarnation of that member. read may be nil.
func (sh *sharedState) parentAtForgotten(t *table, key string, read *merge.Edit) clock.Dot {
	if read == nil || !sh.published.Load().hasForgotten || !t.hasNotes() {
		return clock.Dot{}
	}
	for _, d := range read.Parents {
		isOfForgotten := slices.ContainsFunc(sh.store.forgottenMembers(), func(m forgottenMember) bool { return m.Actor == d.Actor })
		if isOfForgotten && sh.mayBeBroughtBack(t, key, d) || sh.parentStateOf(t, key, d) == parentUnknown {
			return d
		}
	}
	return clock.Dot{}
}

// HasDelivery reports whether reads of the key at this node include a delivered write, or waiting for that
// cannot help. Ask before reading the changes that go to the device. It is for package kvnode.
func (e *Engine) HasDelivery(d push.Delivery) bool {
	if !e.Ready() {
		return false
	}
	t, err := e.shared.store.table(d.Table)
	if err != nil || !e.shared.store.isTableID(t, d.TableID) {
		return true
	}
	own, needs := push.CutNeeds(d.Context)
	isAwaited := func(context string) bool {
		seen, err := e.shared.readEdited(t, d.Key, context)
		return err == nil && e.shared.awaitsAny(t, d.Key, seen.Edit.Parents)
	}
	lacksKept := func(context string) bool { return e.shared.lacksKept(t, d.Key, context) }
	return !isAwaited(own) && !slices.ContainsFunc(needs.With, isAwaited) && !slices.ContainsFunc(needs.Kept, lacksKept)
}

var errUnexpanded = errors.New("send the write in another encoding")

// expandPushed makes a write whole if it has a patch, or only the name of its base.
func (e *Engine) expandPushed(ctx context.Context, t *table, w *push.Write) error {
	if w.Encoding == push.Whole {
		return nil
	}
	key, read := w.Key, w.Context
	if err := w.Expand(func(isBase func([]byte) bool) []byte { return e.findValue(ctx, t, key, read, isBase) }); err != nil {
		return fmt.Errorf("%w: %w", errUnexpanded, err)
	}
	return nil
}
