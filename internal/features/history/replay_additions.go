package history

// Ben adds a card, and Anna writes in it. Without his edit, the handler takes hers for an edit of a removed card, and where
// removals win it discards that. So what she has edited stays as she has saved it, as a whole key does.

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/kvnode/kvnode/internal/base/format/strictjson"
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
	if !hasAdded {
		return merged, overlaps, err
	}
	for _, place := range overlaps {
		r.overlaps.add(place)
	}
	return handler(r.last, e.value(), e.base())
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
	for _, place := range places {
		at := e.at(place)
		if !at.keeps() { // it has removed what the place is in
			continue
		}
		isDropped, err := r.isDroppedAddition(place, e)
		if err != nil {
			return false, err
		}
		if with, hasParent := place.Insert(document, jsonplace.WithoutMoved(at.before, document, base), base); isDropped && hasParent {
			document = with
		}
	}
	if e.IsCurrent {
		document = withEditedArrays(document, e)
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

// withEditedArrays is for elements without IDs, which only the handler can match. If the edit may have changed one that the
// document lacks, the whole array stays.
func withEditedArrays(document []byte, e *Edit) []byte {
	for _, c := range jsonplace.Changes(e.Base, document) {
		inBase, inDocument := elementsOf(c.Before), elementsOf(c.After)
		if c.After == nil || len(inDocument) >= len(inBase) {
			continue
		}
		isUnedited := map[string]bool{}
		for _, element := range slices.Concat(inDocument, elementsOf(e.at(c.Place).after)) {
			isUnedited[string(element)] = true
		}
		mayBeEdited := func(element []byte) bool { return !isUnedited[string(element)] && jsonplace.IsUnnamedContainer(element) }
		if slices.ContainsFunc(inBase, mayBeEdited) {
			document, _ = c.Place.Set(document, c.Before) // the document has the place
		}
	}
	return document
}

// elementsOf returns nil unless the value is an array.
func elementsOf(value []byte) [][]byte {
	if !bytes.HasPrefix(value, []byte("[")) {
		return nil
	}
	return slices.Collect(strictjson.Elements(value))
}
