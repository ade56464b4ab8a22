package history

// A redo usually inverts its undo, like any other edit. That is wrong if another undo has taken back some of the same edits,
// which would return although they still count as undone. Such a redo is a replay without that one undo.

import (
	"context"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/kv"
)

// needsReplayToRedo reports false at a node without a history. The other nodes then correct its result.
func (k *keyHistory) needsReplayToRedo(ctx context.Context, e *Edit) bool {
	if !e.IsUndo || !k.HasBulkUndos {
		return false
	}
	caller.KeyLimiterOf(ctx).ChargeRead(int(k.Edits), 0)
	if isOnlyRecord := e.keepsValue(); isOnlyRecord {
		return true // there is no change to invert
	}
	r := emptyReplay(ctx, k)
	if _, knowsItsEdits := r.firstUndoneBy(&e.Head); !knowsItsEdits {
		return slices.ContainsFunc(r.heads, func(h *Head) bool { return h.IsUndo && h.ID != e.ID })
	}
	return r.sharesEdit(&e.Head)
}

// undoByReplay takes back an undo, or an expiry. The key must be locked.
func (s *Service) undoByReplay(ctx context.Context, t *Table, e *Edit) (acked int, _ error) {
	u, err := s.newKeyReplays(ctx, t)
	if err != nil {
		return 0, err
	}
	err = u.retryIfBusy(ctx, func() (err error) {
		k := s.store.newBatch().open(t, e.Key)
		u.limiter.ChargeRead(int(k.Edits), 0)
		r := newReplay(ctx, k, kv.UndoQuery{Group: e.ID.String()}, e.ID)
		switch {
		case r == nil:
			return e.Refuse(isIncomplete)
		case k.has(e.ID.OfUndo()):
			return e.Refuse("it has just been undone at another node")
		}
		r.id, r.isRedo = e.ID.OfUndo(), true
		acked, err = u.write(ctx, r, func(shown Shown, handler Handler) (*Result, error) { return r.decideRedo(e, shown, handler) })
		return err
	})
	return acked, err
}

func (r *replay) decideRedo(undo *Edit, shown Shown, handler Handler) (*Result, error) {
	if err := undo.checkResolved(shown); err != nil {
		return nil, err
	}
	result, isUnchanged, err := r.run(shown, handler)
	switch {
	case err != nil:
		return nil, err
	case r.isAmbiguous:
		return nil, reversal{edit: undo}.refuseAt(r.overlaps)
	case !isUnchanged:
		if beyond := r.placesBeyond(placesOf(shown.Bytes, result.Bytes), r.withTaken(&undo.Head)); len(beyond) > 0 {
			return nil, reversal{edit: undo}.refuseAt(beyond)
		}
		return result, nil
	}
	switch later := r.laterUndoOfSameEdits(&undo.Head); {
	case later != nil:
		return nil, undo.Refuse(fmt.Sprintf("edit %.8s has taken back the same edits since: undo that first", later.ID))
	case !shown.Exists:
		return nil, undo.Refuse(changesNothing)
	case len(r.overlaps) > 0 && !undo.keepsValue():
		return nil, reversal{edit: undo}.refuseAt(r.overlaps)
	}
	// An earlier undo keeps the edits out. The record lets that one be redone next.
	return result, nil
}

// laterUndoOfSameEdits returns the newest undo in effect that shares an edit with an earlier undo, or nil.
func (r *replay) laterUndoOfSameEdits(earlier *Head) *Head {
	ofEarlier := newUndos(r.k.key)
	ofEarlier.visit(earlier)
	taken := slices.DeleteFunc(slices.Clone(r.heads), func(h *Head) bool { return !ofEarlier.has(h) })
	for _, later := range r.inEffect {
		ofLater := newUndos(r.k.key)
		ofLater.visit(later)
		if later.Accepted > earlier.Accepted && slices.ContainsFunc(taken, ofLater.has) {
			return later
		}
	}
	return nil
}
