package history

// Restoring an edit that has lost must never count it twice, change another element, or replace later work. Where that is in
// doubt, it is refused.
//
// If a removal has won and the history has the edit, the place gets the value that it would have had without the removal
// (removed.go). That is the same for everyone who has lost there. Otherwise there is only the report (restore_report.go).
//
// The ID of each write follows from what it restores, so a repetition counts once.

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/model/jsonplace"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/model/textruns"
	"github.com/kvnode/kvnode/kv"
)

// editRestore is one call of RestoreEdit.
type editRestore struct {
	kv.OverlapReport

	// reported is the report's place, and place is where the loser has left the value.
	reported, place jsonplace.Place
	// id is that of a write which has only the loser's change.
	id    ID
	known knowledge
	// shape is the plugin's, to which upgradeReport brings the places and values.
	shape Shape
	// hasWritten says that a write has been decided, which the engine drops if it knows its ID.
	hasWritten bool
}

// knowledge says what the history has told about the lost edit.
type knowledge uint8

const (
	keyMayHaveIt knowledge = iota
	keyHasIt
	keyLacksIt
)

// RestoreEdit implements [kv.EditRestorer].
func (s *Service) RestoreEdit(ctx context.Context, report kv.OverlapReport) (changed bool, _ error) {
	x, err := newEditRestore(ctx, &report)
	if err != nil {
		return false, err
	}
	t, hasHistory, err := s.engine.ThreeWayTable(ctx, x.Table)
	if err != nil {
		return false, err
	}
	if !x.Loser.Time.IsZero() && t.IsErased(x.Key, x.Loser.Time.UnixMilli(), 0) {
		return false, kv.ErrErased
	}
	unlock, err := s.lockWithMajority(ctx, t, x.Key)
	if err != nil {
		return false, err
	}
	defer unlock()
	before := s.engine.Read(ctx, t, x.Key)
	if x.shape, err = s.engine.Shape(ctx, t, x.Key); err != nil {
		return false, err
	}
	if err := x.upgradeReport(ctx, s.store.newBatch().open(t, x.Key), before); err != nil {
		return false, err
	}
	if hasHistory && x.Winner.Removed && !x.place.EndsWithIndex() {
		err = x.restoreByReplay(ctx, s, t)
	}
	if err == nil && x.known != keyHasIt {
		_, err = s.engine.Undo(ctx, t, &Undo{Edit: x.asEdit(), ID: x.id, Role: AsClient, IsSpliced: true, Decide: x.decideFromReport})
	}
	if err != nil {
		return false, err
	}
	changed = !s.engine.Read(ctx, t, x.Key).isIdentical(before)
	if isRepetition := x.hasWritten && !changed; isRepetition {
		return false, x.refuse("it has been restored before, and " + changedSinceReason)
	}
	return changed, nil
}

func newEditRestore(ctx context.Context, report *kv.OverlapReport) (*editRestore, error) {
	x := &editRestore{OverlapReport: *report}
	path := x.Place
	if x.Loser.MovedTo != nil {
		path = x.Loser.MovedTo
	}
	reported, badPlace := jsonplace.Parse(x.Place)
	place, err := jsonplace.Parse(path)
	if err := cmp.Or(badPlace, err); err != nil {
		return nil, fmt.Errorf("%w: %w", kv.ErrBadPattern, err)
	}
	x.reported, x.place = reported, place
	if x.RepeatedID {
		x.reported, x.place = reported.WithRepeatedID(), place.WithRepeatedID()
	}
	// This is the same for the loser's and the winner's report, however a client has encoded them.
	x.id = restoredFromReport.newID(x.place, x.Loser.User, x.Loser.Device, strconv.FormatInt(x.Loser.Time.UnixMilli(), 10))
	if x.Loser.Time.IsZero() { // a program may make up a report, for a save that it has made without a user
		x.id = restoredFromReport.newID(x.place, caller.User(ctx), string(x.Base), string(x.Loser.Value))
	}
	return x, cmp.Or(x.check(), tablerules.CheckKey(x.Key))
}

func (x *editRestore) check() error {
	isComplete := func(side *kv.OverlapSide) bool { return side.Removed || x.Cut || json.Valid(side.Value) }
	switch {
	case x.Text:
		return x.refuse("its value is not JSON")
	case x.Outcome == kv.OverlapMerged:
		// Saving it again would count the part twice that has been merged.
		return x.refuse("it has been merged, at least in part")
	case x.Loser.MovedTo == nil && x.Loser.Value != nil && isAmong(x.Loser.Value, x.Winner.Value):
		return x.refuse("it is a move within an array, and the report lacks the position")
	case x.place.IsWithinIndex():
		return x.refuse("it is in an element that has no ID of its own, and another may have that index by now")
	case x.Loser.Removed && x.Winner.Removed:
		return fmt.Errorf("%w: only one side can have removed the place", kv.ErrInvalidValue)
	case !isComplete(&x.Loser), !isComplete(&x.Winner), x.Base != nil && !json.Valid(x.Base):
		return fmt.Errorf("%w: the loser and the winner each need a value or 'removed', and all values must be JSON", kv.ErrInvalidValue)
	}
	return nil
}

// checkShown refuses a value into which no part of the report can be put.
func (x *editRestore) checkShown(shown Shown) error {
	if shown.Shape.Number != x.shape.Number {
		return x.asEdit().Refuse("a change of shape has just been activated: try again")
	}
	if len(x.place) > 0 && shown.Conflict == "" && !x.shape.fits(shown.Bytes) {
		return x.shape.errUnfit(x.asEdit())
	}
	return x.asEdit().checkResolved(shown)
}

func (x *editRestore) asEdit() *Edit {
	return &Edit{Key: x.Key, action: "restore the edit of"}
}

func (x *editRestore) refuse(reason string) error {
	return x.asEdit().Refuse(reason + ": " + adviceToSave)
}

func (x *editRestore) errNoParent() error {
	return x.asEdit().Refuse("what it was in has been removed too: first restore the report of that, or undo its removal")
}

func (x *editRestore) restoreByReplay(ctx context.Context, s *Service, t *Table) error {
	u, err := s.newKeyReplays(ctx, t)
	if err != nil {
		return err
	}
	_, err = u.rewrite(ctx, x.Key, func(r *replay) (*Undo, error) {
		undo := &Undo{Edit: x.asEdit(), IsSpliced: true, Needs: r.latestHeads()}
		undo.Decide = func(shown Shown, _ Handler) (*Result, error) { return x.decideByReplay(r, undo, shown) }
		return undo, nil
	})
	return err
}

// decideByReplay also chooses the ID and the role of the write.
func (x *editRestore) decideByReplay(r *replay, undo *Undo, shown Shown) (*Result, error) {
	if err := x.checkShown(shown); err != nil {
		return nil, err
	}
	found, err := r.findRemoved(x.place, &x.Loser)
	if err != nil || found == nil {
		return nil, err
	}
	at, value := follow(x.place, shown.Value)
	x.known = x.knowledgeFrom(r, found, value != nil)
	undo.Edit.Creation = found.removal.Creation
	undo.ID, undo.Role = restoredByReplay.newID(x.place, found.removal.ID.String(), strconv.Itoa(found.numRestores)), FromHistory
	isRemovedAgain := found.hasReturned && found.loser != notReplayed && !x.Winner.Time.IsZero() && !isOfSide(&found.removal.Head, &x.Winner)
	switch {
	case value == nil && isRemovedAgain:
		return nil, x.asEdit().Refuse(fmt.Sprintf("it has been brought back, and removed again: undo edit %.8s instead", found.removal.ID))
	case value != nil && found.hasNewValue && x.known == keyMayHaveIt:
		return nil, x.refuse(mayBeContainedReason)
	case x.known == keyMayHaveIt:
		return nil, nil
	case value == nil:
		if x.isOnlyChangeOf(found.removal) && !r.k.has(found.removal.ID.OfUndo()) {
			undo.ID, undo.Role = found.removal.ID.OfUndo(), AsUndo
		}
		return x.putBack(found, shown)
	case found.loser != onlyReplayed, r.k.has(x.id):
		return nil, nil
	}
	// Anna has put the card back as she had it, without Ben's vote.
	completed, _ := at.Set(shown.Bytes, found.valueBeside(shown.Bytes)) // the document has the place
	restored, err := x.moveIfUnmoved(present(completed))
	if err != nil {
		return nil, err
	}
	return x.resultOf(restored, shown)
}

// knowledgeFrom says what is true of the key after the write of decideByReplay.
func (x *editRestore) knowledgeFrom(r *replay, found *removedValue, isPresent bool) knowledge {
	// A table with a check stores an edit of a deleted key as a delete, or not at all. A report without a time is made up for
	// such an edit. But an edit that the history lacks may also have become too old, and the replay then begins with its
	// result. That cannot be if the removal had seen all earlier edits.
	isNeverStored := x.Loser.Time.IsZero() || r.indexOfSide(&x.Loser) >= 0 || found.removal.IsCurrent && found.isExact
	switch {
	case r.k.has(x.id), found.loser == savedAgain:
		return keyHasIt
	case found.loser == onlyReplayed && (found.isExact || !isPresent):
		return keyHasIt
	case found.loser == notReplayed && isNeverStored && !found.hasNewValue:
		return keyLacksIt
	}
	return keyMayHaveIt
}

func (x *editRestore) putBack(found *removedValue, shown Shown) (*Result, error) {
	if len(x.place) > 0 && !json.Valid(shown.Bytes) {
		return nil, x.errNoParent()
	}
	// Anna has moved the card to another lane, and then removed it. It returns there, unless Ben has moved it too.
	places := []jsonplace.Place{found.place, x.place}
	if x.Loser.MovedTo != nil {
		places = places[1:]
	}
	value := found.valueBeside(shown.Bytes)
	for _, place := range places {
		if restored, hasParent := place.Insert(shown.Bytes, value, found.removal.Base); hasParent {
			return x.resultOf(present(restored), shown)
		}
	}
	return nil, x.errNoParent()
}

// isOnlyChangeOf reports whether an edit has done nothing but remove the place. Putting that back then counts as its undo.
func (x *editRestore) isOnlyChangeOf(removal *Edit) bool {
	at, _ := follow(x.place, removal.base())
	rest, _ := at.Set(removal.Base, nil)
	return present(textruns.WithoutOrphans(rest)).isEquivalent(removal.value())
}

// resultOf returns nil if there is nothing to write. Ben has moved a card out of a lane that Anna has removed, and put back.
// His lane lacks the card, which restoring that must not remove.
func (x *editRestore) resultOf(restored Value, shown Shown) (*Result, error) {
	if restored.isEquivalent(shown.Value) {
		return nil, nil
	}
	addsToRemoved := x.Winner.Removed && json.Valid(shown.Bytes)
	if addsToRemoved && !jsonplace.ElementsOf(restored.Bytes).HasAllOf(jsonplace.ElementsOf(shown.Bytes)) && !x.hasWritten {
		return nil, x.refuse("what was removed is back, and that would remove one of its elements")
	}
	x.hasWritten = true
	return &Result{Value: restored}, nil
}
