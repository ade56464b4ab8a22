package history

// The undo of a removal also brings back the edits that it has won against, which removed.go replays.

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
			undo.IsSpliced = completed != e
			return r.k.guardAfterGoingBack(e, completed.decideUndo)(shown, handler)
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
	mayDiffer := func(h *Head) bool { return !h.IsCurrent || h.ID.isRestore() }
	if hasMissedNothing := isKept && !slices.ContainsFunc(r.heads[at:], mayDiffer); hasMissedNothing {
		return e, nil
	}
	if len(places) > maxRemovedPlaces {
		return nil, e.Refuse("it has removed too many values that others may have edited: go back to an earlier version instead")
	}
	if !r.shape.fits(e.Base) {
		return nil, r.shape.errUnfit(e)
	}
	completed := *e
	for _, place := range places {
		if _, value := follow(place, shown.Value); value != nil {
			// Ben has restored one of the two cards that the edit has removed. The undo brings back the other.
			if len(place) > 0 {
				completed.Base, _ = place.Set(completed.Base, nil) // the base has the place
			}
			continue
		}
		found, err := r.findRemoved(place, &kv.OverlapSide{})
		if err != nil {
			return nil, err
		}
		if found != nil {
			completed.Base, _ = place.Set(completed.Base, found.valueBeside(shown.Bytes))
		}
	}
	return &completed, nil
}
