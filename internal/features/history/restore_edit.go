package history

// Restoring an edit that has lost takes up to two writes. The first brings back what was removed, with all the edits that the
// history has of it (removed.go). The second saves the lost edit from its base, unless it was among those. Without a history
// there is only the second, which puts the author's value back if nobody else has.
//
// The ID of each write follows from what it restores, so a repetition counts once, also at another node.

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/model/jsonplace"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/model/textruns"
	"github.com/kvnode/kvnode/kv"
)

// editRestore is one call of RestoreEdit.
type editRestore struct {
	kv.OverlapReport

	// place is where the loser has left the value.
	place jsonplace.Place
	// id is the write ID of the second write.
	id ID
	// isContained says that the place has the lost edit, by the first write or an earlier one.
	isContained bool
}

// RestoreEdit implements [kv.EditRestorer].
func (s *Service) RestoreEdit(ctx context.Context, report kv.OverlapReport) (changed bool, _ error) {
	x, err := newEditRestore(ctx, &report)
	if err != nil {
		return false, err
	}
	unlock, err := s.lockKey(ctx, x.Table, x.Key)
	if err != nil {
		return false, err
	}
	defer unlock()
	t, hasHistory, err := s.engine.ThreeWayTable(ctx, x.Table)
	if err != nil {
		return false, err
	}
	if !x.Loser.Time.IsZero() && t.IsErased(x.Key, x.Loser.Time.UnixMilli(), 0) {
		return false, kv.ErrErased
	}
	before := s.engine.Read(ctx, t, x.Key)
	if hasHistory && x.Winner.Removed && !x.place.EndsWithIndex() {
		err = x.undoRemoval(ctx, s, t)
	}
	if err == nil && !x.isContained {
		_, err = s.engine.Undo(ctx, t, &Undo{Edit: x.asEdit(), ID: x.id, Role: AsClient, Decide: x.saveAgain})
	}
	return err == nil && !s.engine.Read(ctx, t, x.Key).isIdentical(before), err
}

func newEditRestore(ctx context.Context, report *kv.OverlapReport) (*editRestore, error) {
	x := &editRestore{OverlapReport: *report}
	path := x.Place
	if x.Loser.MovedTo != nil {
		path = x.Loser.MovedTo
	}
	var err error
	if x.place, err = jsonplace.Parse(path); err != nil {
		return nil, fmt.Errorf("%w: %w", kv.ErrBadPattern, err)
	}
	hasValue := json.Valid(x.Loser.Value) && (x.Base == nil || json.Valid(x.Base))
	switch {
	case x.Text:
		return nil, x.asEdit().Refuse("its value is not JSON: " + adviceToSave)
	case x.Outcome == kv.OverlapMerged:
		// Saving it again would count the part twice that has been merged.
		return nil, x.asEdit().Refuse("it has been merged, at least in part: " + adviceToSave)
	case !hasValue && !x.Cut && !x.Loser.Removed:
		return nil, fmt.Errorf("%w: the loser's value is required, and it and the base must be JSON", kv.ErrInvalidValue)
	}
	x.id = x.writeID(caller.User(ctx))
	return x, tablerules.CheckKey(x.Key)
}

// writeID is the same for the loser's and the winner's report, however a client has encoded them. A program may also make
// up a report, for a save that it has made without a user.
func (x *editRestore) writeID(restorer string) ID {
	name := []string{x.Loser.User, x.Loser.Device, strconv.FormatInt(x.Loser.Time.UnixMilli(), 10), x.place.Key()}
	if x.Loser.Time.IsZero() {
		name = append(name, restorer, string(x.Base), string(x.Loser.Value))
	}
	return xxh3.HashString128(fmt.Sprintf("%q", name)).Bytes()
}

func (x *editRestore) asEdit() *Edit {
	return &Edit{Key: x.Key, action: "restore the edit of"}
}

// undoRemoval makes the first write, if the place is absent and the history has its removal.
func (x *editRestore) undoRemoval(ctx context.Context, s *Service, t *Table) error {
	u, err := s.newKeyReplays(ctx, t)
	if err != nil {
		return err
	}
	_, err = u.rewrite(ctx, x.Key, func(r *replay) (*Undo, error) {
		undo := &Undo{Edit: x.asEdit()}
		undo.Decide = func(shown Shown, _ Handler) (*Result, error) { return x.decideReturn(r, undo, shown) }
		return undo, nil
	})
	return err
}

// decideReturn also chooses the ID and the role of the write.
func (x *editRestore) decideReturn(r *replay, undo *Undo, shown Shown) (*Result, error) {
	if err := undo.Edit.checkResolved(shown); err != nil {
		return nil, err
	}
	found, err := r.findRemoved(x.place)
	if err != nil {
		return nil, err
	}
	x.isContained = r.k.has(x.id)
	if found == nil {
		return nil, nil
	}
	if _, value := follow(x.place, shown.Value); value != nil {
		// Anna has put the card back by hand, and the merge may still have added Ben's vote to it.
		isWhole := found.isBackWhole || present(value).isEquivalent(present(found.value))
		x.isContained = x.isContained || isWhole && found.contains(&x.Loser)
		return nil, nil
	}
	if len(x.place) > 0 && !json.Valid(shown.Bytes) {
		return nil, x.errNoParent()
	}
	value := jsonplace.WithoutMoved(found.value, shown.Bytes, found.removal.Base)
	restored, hasParent := x.place.Insert(shown.Bytes, value, found.removal.Base)
	if !hasParent {
		return nil, x.errNoParent()
	}
	x.isContained = x.isContained || found.contains(&x.Loser)
	undo.Edit.Creation = found.removal.Creation
	undo.ID, undo.Role = x.returnOf(r, found.removal)
	return &Result{Value: present(restored)}, nil
}

// returnOf describes the first write. It counts as the undo of an edit that has done nothing else.
func (x *editRestore) returnOf(r *replay, removal *Edit) (ID, Role) {
	at, _ := follow(x.place, removal.base())
	rest, _ := at.Set(removal.Base, nil)
	if present(textruns.WithoutOrphans(rest)).isEquivalent(removal.value()) && !r.k.has(removal.ID.OfUndo()) {
		return removal.ID.OfUndo(), AsUndo
	}
	return xxh3.HashString128(removal.ID.String() + x.place.Key()).Bytes(), FromHistory
}

// saveAgain decides the second write.
func (x *editRestore) saveAgain(shown Shown, handler Handler) (*Result, error) {
	if err := x.asEdit().checkResolved(shown); err != nil {
		return nil, err
	}
	restored, err := x.applyTo(shown.Value, handler)
	if err != nil || restored.isEquivalent(shown.Value) {
		return nil, err
	}
	return &Result{Value: restored}, nil
}

// applyTo returns a document with the lost change.
func (x *editRestore) applyTo(document Value, handler Handler) (Value, error) {
	at, value := follow(x.place, document)
	switch {
	case x.Loser.Removed:
		return x.removeAgain(document, at, value)
	case x.Cut:
		return Value{}, x.asEdit().Refuse("the report lacks its value: " + adviceToSave)
	case len(x.place) > 0 && !json.Valid(document.Bytes):
		return Value{}, x.errNoParent()
	case value == nil, x.isRemovedElementWithoutID(value):
		return x.insert(document.Bytes, x.withoutMoved(document))
	case x.Loser.MovedTo != nil && !x.Winner.Removed:
		// Both have moved a card. Only the move has lost, and the card has the other changes of both.
		return x.move(document, at, value)
	}
	edited, _ := at.Set(document.Bytes, x.Loser.Value) // the document has the place
	if x.Base == nil {
		return present(edited), nil
	}
	base, _ := at.Set(document.Bytes, x.Base)
	merged, _, err := handler(document, present(edited), present(base))
	if err != nil || x.Loser.MovedTo == nil {
		return merged, err
	}
	at, value = follow(at, merged)
	return x.move(merged, at, value)
}

// withoutMoved returns the loser's lane without the cards that somebody has moved out of it.
func (x *editRestore) withoutMoved(document Value) []byte {
	if !x.Winner.Removed {
		return x.Loser.Value
	}
	return jsonplace.WithoutMoved(x.Loser.Value, document.Bytes, x.Loser.Value)
}

func (x *editRestore) removeAgain(document Value, at jsonplace.Place, value []byte) (Value, error) {
	if value == nil {
		return document, nil
	}
	if x.place.EndsWithIndex() && !present(value).isEquivalent(present(x.Winner.Value)) {
		return Value{}, x.asEdit().Refuse("another element may have that index by now: " + adviceToSave)
	}
	rest, _ := at.Set(document.Bytes, nil) // the document has the place
	return present(textruns.WithoutOrphans(rest)), nil
}

func (x *editRestore) move(document Value, from jsonplace.Place, value []byte) (Value, error) {
	if value == nil || slices.Equal(from, x.place) {
		return document, nil
	}
	rest, _ := from.Set(document.Bytes, nil) // the document has the place
	return x.insert(rest, value)
}

func (x *editRestore) insert(document, value []byte) (Value, error) {
	restored, hasParent := x.place.Insert(document, value, nil)
	if !hasParent {
		return Value{}, x.errNoParent()
	}
	return present(restored), nil
}

// isRemovedElementWithoutID tells the successor of a removed element from the element.
func (x *editRestore) isRemovedElementWithoutID(there []byte) bool {
	return x.place.EndsWithIndex() && x.Winner.Removed && !present(there).isEquivalent(present(x.Loser.Value))
}

func (x *editRestore) errNoParent() error {
	return x.asEdit().Refuse("what it was in has been removed too: bring that back first")
}
