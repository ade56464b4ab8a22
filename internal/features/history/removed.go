package history

// Where removals win, the base of a removal is not what it has removed. Anna removes a card offline, when it has 3 votes,
// and delivers that a week later, when it has 8. Ben's vote arrives later still, and loses. To take her removal back is to
// bring back the card with 9 votes. So the edits of that one place are replayed as if it had never been removed.

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/kvnode/kvnode/internal/model/jsonplace"
	"github.com/kvnode/kvnode/internal/model/textruns"
	"github.com/kvnode/kvnode/kv"
)

// maxRemovedPlaces bounds the replays for the undo of one edit.
const maxRemovedPlaces = 64

// removedValue is what a history knows about the latest removal of a place.
type removedValue struct {
	removal *Edit
	// value has all edits of the place until it was put back, or until now.
	value []byte
	// merged has the values of the edits that the removal has not seen, and what each has made of the place.
	merged [][]byte
	// edits has those edits.
	edits []Head
	// isBack says that a later edit has put the place back, and isBackWhole that it has put back value.
	isBack, isBackWhole bool
}

// contains reports whether the loser's edit of a report is among the replayed ones.
func (v *removedValue) contains(loser *kv.OverlapSide) bool {
	isItsEdit := func(h Head) bool { return h.Time.Time().UnixMilli() == loser.Time.UnixMilli() && h.User == loser.User }
	isItsValue := func(b []byte) bool { return present(b).isEquivalent(present(loser.Value)) }
	return slices.ContainsFunc(v.edits, isItsEdit) || slices.ContainsFunc(v.merged, isItsValue)
}

func present(b []byte) Value { return Value{b, b != nil} }

// follow is Place.Follow for a value that may be absent, or not JSON.
func follow(place jsonplace.Place, v Value) (jsonplace.Place, []byte) {
	if !v.Exists || !json.Valid(v.Bytes) {
		return place, nil
	}
	return place.Follow(v.Bytes)
}

// placeEdit is an edit with what it has seen and left at one place.
type placeEdit struct {
	*Edit

	// inBase is where the base has the place.
	inBase        jsonplace.Place
	before, after []byte
}

func (e placeEdit) changes() bool { return !present(e.before).isEquivalent(present(e.after)) }
func (e placeEdit) removes() bool { return e.before != nil && e.after == nil }
func (e placeEdit) adds() bool    { return e.before == nil && e.after != nil && !e.LacksBase }

func (r *replay) loadAt(i int, place jsonplace.Place) (placeEdit, error) {
	e, err := r.load(i)
	if err != nil {
		return placeEdit{}, err
	}
	return e.at(place), nil
}

func (e *Edit) at(place jsonplace.Place) placeEdit {
	inBase, before := follow(place, e.base())
	_, after := follow(place, e.value())
	return placeEdit{e, inBase, before, after}
}

// findRemoved returns nil if the history has no removal of the place.
func (r *replay) findRemoved(place jsonplace.Place) (*removedValue, error) {
	start, removal, err := r.findRemoval(place)
	if err != nil || removal == nil {
		return nil, err
	}
	found := &removedValue{removal: removal}
	for i := start; i < len(r.heads) && !found.isBack; i++ {
		e, err := r.loadAt(i, place)
		if err != nil {
			return nil, err
		}
		if err := r.addToRemoved(found, e); err != nil {
			return nil, err
		}
	}
	return found, nil
}

// findRemoval returns the latest edit that has removed a place, and the index of an edit that knows all that came before.
func (r *replay) findRemoval(place jsonplace.Place) (start int, removal *Edit, _ error) {
	for i := range slices.Backward(r.heads) {
		e, err := r.loadAt(i, place)
		if err != nil {
			return 0, nil, err
		}
		if removal == nil && e.removes() {
			removal = e.Edit
		}
		if removal != nil && (e.adds() || e.IsCurrent && e.before != nil) {
			return i, removal, nil
		}
	}
	return 0, removal, nil
}

func (r *replay) addToRemoved(found *removedValue, e placeEdit) error {
	isAfterRemoval := r.indexOf[e.ID] > r.indexOf[found.removal.ID]
	switch {
	case e.adds() && isAfterRemoval:
		found.isBack = true
		found.isBackWhole = present(e.after).isEquivalent(present(jsonplace.WithoutMoved(found.value, e.Base, found.removal.Base)))
		return nil
	case e.adds():
		found.value = e.after
	case found.value == nil:
		found.value = e.before
	}
	isEditInside := e.before != nil && e.after != nil && e.changes()
	if !isEditInside {
		return nil
	}
	merged, err := r.mergeInside(e, found.value)
	if err != nil {
		return err
	}
	found.value = merged
	if isAfterRemoval || !found.removal.IsCurrent {
		found.merged = append(found.merged, e.after, merged)
		found.edits = append(found.edits, e.Head)
	}
	return nil
}

// mergeInside applies an edit to another value of its place. The rest of the document is the edit's own base, so the rules
// and stamps of that place apply.
func (r *replay) mergeInside(e placeEdit, value []byte) ([]byte, error) {
	document, _ := e.inBase.Set(e.Base, value) // the base has the place
	r.set(present(document))
	if err := r.apply(e.Edit); err != nil {
		return nil, err
	}
	if _, merged := follow(e.inBase, r.value); merged != nil {
		return merged, nil
	}
	return value, nil
}

// undoRemoving is the write of Undo for a table whose removals win. It returns false if the edit has removed nothing.
func (s *Service) undoRemoving(ctx context.Context, t *Table, e *Edit) (acked int, hasRemoved bool, _ error) {
	places := e.removedPlaces()
	if len(places) == 0 {
		return 0, false, nil
	}
	u, err := s.newKeyReplays(ctx, t)
	if errors.Is(err, kv.ErrNotReady) && e.IsCurrent {
		return 0, false, nil // its base lacks only the edits that have lost, whose authors can still restore them
	}
	if err != nil {
		return 0, true, err
	}
	acked, err = u.rewrite(ctx, e.Key, func(r *replay) (*Undo, error) {
		undo := &Undo{Edit: e, ID: e.ID.OfUndo(), Needs: []*Head{&e.Head}}
		undo.Decide = func(shown Shown, handler Handler) (*Result, error) {
			completed, err := r.withUnseenEdits(e, places, shown)
			if err != nil {
				return nil, err
			}
			return completed.decideUndo(shown, handler)
		}
		return undo, nil
	})
	return acked, true, err
}

func (e *Edit) removedPlaces() []jsonplace.Place {
	switch {
	case !e.HasBase() || !json.Valid(e.Base):
		return nil
	case e.Kind == Deleted:
		return []jsonplace.Place{{}}
	case !json.Valid(e.Value):
		return nil
	}
	return jsonplace.Removed(textruns.Strip(e.Base), textruns.Strip(e.Value))
}

// withUnseenEdits returns a removal whose base also has the edits that it has won against.
func (r *replay) withUnseenEdits(e *Edit, places []jsonplace.Place, shown Shown) (*Edit, error) {
	at, isKept := r.indexOf[e.ID]
	hasMissedNothing := isKept && !slices.ContainsFunc(r.heads[at:], func(h *Head) bool { return !h.IsCurrent })
	if hasMissedNothing {
		return e, nil
	}
	if len(places) > maxRemovedPlaces {
		return nil, e.Refuse("it has removed too many values that others may have edited: go back to an earlier version instead")
	}
	completed := *e
	for _, place := range places {
		if _, value := follow(place, shown.Value); value != nil {
			continue
		}
		found, err := r.findRemoved(place)
		if err != nil {
			return nil, err
		}
		if found != nil {
			completed.Base, _ = place.Set(completed.Base, found.value) // the base has the place
		}
	}
	return &completed, nil
}
