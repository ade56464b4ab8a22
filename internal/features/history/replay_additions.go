package history

// Ben adds a card, and Anna writes in it. Without his edit, the handler takes hers for an edit of a removed card, and where
// removals win it discards that. So what she has edited stays as she has saved it, as a whole key does. If that cannot be
// told apart from the rest, as with elements that have no IDs, the key is not undone.

import (
	"bytes"
	"encoding/json"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/internal/model/jsonplace"
	"github.com/kvnode/kvnode/internal/model/textruns"
)

// mergeKeepingAdditions merges an edit into the result so far. It repeats that if the edit has lost against a dropped addition.
func (r *replay) mergeKeepingAdditions(e *Edit, handler Handler) (_ Value, overlaps []string, _ error) {
	merged, overlaps, err := handler(r.last, e.value(), e.base())
	mayHaveLost := len(overlaps) > 0 && r.isPastLeadIn && r.k.table.RemovalsWin
	if err != nil || !mayHaveLost {
		return merged, overlaps, err
	}
	hasAdded, err := r.keepEditedAdditions(e)
	if hasAdded {
		for _, place := range overlaps {
			r.overlaps.add(place)
		}
		merged, overlaps, err = handler(r.last, e.value(), e.base())
	}
	if err != nil || len(overlaps) == 0 {
		return merged, overlaps, err
	}
	return merged, overlaps, r.checkNothingRemoved(merged, e)
}

// checkNothingRemoved refuses the undo if its result lacks something that an edit has changed, and that readers get.
func (r *replay) checkNothingRemoved(result Value, e *Edit) error {
	lost, err := r.removedFrom(result, e)
	if err != nil || len(lost) == 0 {
		return err
	}
	if !e.IsCurrent {
		// A late edit may have lost against a real removal, and then readers do not get it either.
		hidden, err := r.removedFrom(r.shown, e)
		if err != nil || len(hidden) > 0 || !r.shown.Exists {
			return err
		}
	}
	return reversal{edit: r.newest}.refuseAt(lost)
}

// removedFrom returns the places at which a document lacks something that an edit has changed. Taking that edit back
// overlaps there, and json-merge names the absent member, or the element's array.
func (r *replay) removedFrom(document Value, e *Edit) ([]string, error) {
	if !document.Exists || !e.HasBase() || !e.HasValue() {
		return nil, nil
	}
	undone, overlaps, err := r.handler(document, e.base(), e.value())
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(overlaps, func(place string) bool {
		value := valueAt(undone.Bytes, place)
		return value != nil && value[0] != '['
	}), nil
}

// keepEditedAdditions gives the result so far those additions of dropped edits that an edit has changed or moved. It reports
// whether there were any.
func (r *replay) keepEditedAdditions(e *Edit) (bool, error) {
	if !json.Valid(e.Base) || !json.Valid(e.Value) || !json.Valid(r.last.Bytes) {
		return false, nil
	}
	base, document := textruns.Strip(e.Base), r.last.Bytes
	places := jsonplace.RemovedDespiteEdit(base, textruns.Strip(document), textruns.Strip(e.Value))
	if len(places) > maxRemovedPlaces {
		return false, r.newest.Refuse("others have edited too many of the values that it has added: " + adviceToSave)
	}
	shown := sync.OnceValue(func() jsonplace.Elements { return jsonplace.ElementsOf(r.shown.Bytes) })
	for _, place := range places {
		at := e.at(place)
		// Anna's old form has Ben's lane with a card that Carl has removed since. That must not return with the lane.
		mayBeStale := !e.IsCurrent && !shown().HasAllOf(jsonplace.ElementsOf(at.before))
		if !at.keeps() || mayBeStale {
			continue
		}
		isDropped, err := r.isDroppedAddition(place, e)
		if err != nil {
			return false, err
		}
		if !isDropped {
			continue
		}
		if with, hasParent := place.Insert(document, jsonplace.WithoutMoved(at.before, document, base), base); hasParent {
			document = with
		}
	}
	hasAdded := !bytes.Equal(document, r.last.Bytes)
	r.last = present(document)
	return hasAdded, nil
}

// isDroppedAddition tells why the result so far lacks a place of an edit's base. If the edit is late, Carl may have removed
// the card meanwhile, and then it must stay removed.
func (r *replay) isDroppedAddition(place jsonplace.Place, e *Edit) (bool, error) {
	if e.IsCurrent {
		return true, nil
	}
	for i := r.indexOf[e.ID] - 1; i >= r.first; i-- {
		earlier, err := r.loadAt(i, place)
		if err != nil {
			return false, err
		}
		isDropped := r.isDropped[r.heads[i].ID]
		if isDropped && earlier.adds() || !isDropped && earlier.removes() {
			return isDropped, nil
		}
	}
	return false, nil
}
