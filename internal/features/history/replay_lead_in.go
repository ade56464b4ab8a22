package history

// The lead-in of a replay finds the value from before the first dropped edit. That edit's own base is not enough, because it
// may have missed edits at other nodes, or its author may have invented it. So the lead-in merges some earlier edits again.

import (
	"errors"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/kv"
)

// runLeadIn finds the value from before the first dropped edit.
func (r *replay) runLeadIn() error {
	start := r.start()
	skipped := slices.IndexFunc(r.heads[start:r.first+1], r.revealsValue)
	if skipped < 0 {
		return r.newest.Refuse("no node knows the value before it: " + adviceToSave)
	}
	start += skipped
	for i := start; ; i++ {
		e, err := r.load(i)
		if err != nil {
			return err
		}
		if r.mayFollowGap(&e.Head) && (i == start || !e.base().isEquivalent(r.value)) {
			return r.newest.Refuse(lacksFirst)
		}
		if i == start || r.hasBetterBase(e, r.heads[i-1]) {
			r.set(e.base())
		}
		if i == r.first {
			r.overlaps = nil
			return nil
		}
		if err := r.applyEarlierOrReset(e, i); err != nil {
			return err
		}
	}
}

// revealsValue reports whether a replay can begin with an edit. If Anna's entries have become too old, and Ben has
// invented his base, none does.
func (r *replay) revealsValue(h *Head) bool {
	first := r.heads[r.first]
	isTrusted := h != first && (h.User != first.User || !caller.IsEndUser(h.User))
	return h.IsCurrent || isTrusted && !h.HasBase()
}

// hasBetterBase reports whether an edit has read all earlier ones, as they were really merged, and including those that
// the history has lost. Otherwise two nodes may have accepted edits of one value, neither of which was late there.
func (r *replay) hasBetterBase(e *Edit, before *Head) bool {
	followsMerge := !before.IsCurrent && before.Actor == e.Actor
	return e.HasBase() && e.IsCurrent && (followsMerge || !r.seen[xxh3.Hash(e.Base)])
}

// applyEarlierOrReset is applyEarlier, except for the last bulk undo of a lead-in that has gone astray.
//
// Ben's edits overlap, and the lead-in merges them differently than the nodes did. Anna undoes them all, so the key has its old
// value again. A merge of her undo would keep the error, and hasBetterBase distrusts a base that has occurred before.
func (r *replay) applyEarlierOrReset(e *Edit, at int) error {
	isBulk := func(h *Head) bool { return h.IsBulk }
	isLastBulkUndo := e.IsBulk && !slices.ContainsFunc(r.heads[at+1:r.first], isBulk)
	if !isLastBulkUndo || r.isNested || e.base().isEquivalent(r.value) {
		return r.applyEarlier(e)
	}
	switch value, err := r.replayUntil(e, at); {
	case err != nil && !isRefusalOfKey(err):
		return err
	case err != nil, !value.isEquivalent(e.value()):
		// The undo may have missed an edit at another node, which has to stay.
		return r.applyEarlier(e)
	}
	r.noteTrash(e)
	r.set(e.value())
	return nil
}

// replayUntil returns the value that a bulk undo would have written if it had seen all earlier edits.
func (r *replay) replayUntil(undo *Edit, at int) (Value, error) {
	nested := &replay{
		k: r.k, checkContext: r.checkContext, isNested: true,
		heads: r.heads[:at+1], indexOf: r.indexOf, causeOfExpiry: r.causeOfExpiry, changes: r.changes,
		first: at, newest: undo, span: span{isCorrection: true}, stamper: r.stamper,
		isDropped: map[ID]bool{}, reached: map[uint64]bool{}, seen: map[uint64]bool{},
	}
	nested.dropUndos()
	if !nested.isDropped[undo.ID] {
		return Value{}, undo.Refuse(isIncomplete)
	}
	result, _, err := nested.run(Shown{Value: undo.value(), Shape: r.shape}, r.handler)
	r.bytesRead += nested.bytesRead
	if err != nil {
		return Value{}, err
	}
	return result.Value, nil
}

// applyEarlier is apply for the lead-in. Of edits that the handler has left to a person, readers saw the newest.
func (r *replay) applyEarlier(e *Edit) error {
	canMerge := !e.LacksBase
	switch isPutBack := e.Kind == Restored && !r.value.Exists; {
	case isPutBack && r.inTrash == nil:
		canMerge = false
	case isPutBack:
		// An undo of Ben's edits may put back an older value than he has deleted. An edit from another node must stay too.
		e.Kind, e.Base = Changed, r.inTrash.Base
		if r.k.table.RemovalsWin { // as an edit, it would lose against the delete
			r.set(r.last)
		}
	}
	if !r.losesToDelete(e) {
		r.noteTrash(e)
	}
	if canMerge {
		if err := r.apply(e); !errors.Is(err, kv.ErrConflict) {
			return err
		}
	}
	r.set(e.value())
	return nil
}
