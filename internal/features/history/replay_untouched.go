package history

// A replay leaves out the undos with their edits, and merges in another order than the nodes did. So it may choose another
// winner for a field that the user has never touched. Ben's offline price loses against Anna's, and she undoes hers. If
// Eve's title is then undone, a replay would have Ben's price. Such a field must stay as it is.
//
// But a user can hide a change, by inventing his base or by pushing the edit out of the history. So a field stays only if
// he cannot have set its value, or if somebody else has certainly done so.

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/kvnode/kvnode/internal/model/jsonplace"
	"github.com/kvnode/kvnode/internal/model/textruns"
)

// driftedField is a scalar that the replay has changed, although no selected edit has.
type driftedField struct {
	place jsonplace.Place
	// actual is what readers get. It is nil if the field is absent.
	actual []byte
	// mayBeHidden says that a selected edit may have set that value without showing it.
	mayBeHidden bool
}

// keepUntouched corrects the result. before is the value from before the first dropped edit.
func (r *replay) keepUntouched(shown Shown, before Value) error {
	actual, heads, err := r.actualValue(shown)
	if err != nil || r.span.isCorrection || shown.Conflict != "" || !json.Valid(actual.Bytes) || !json.Valid(r.value.Bytes) {
		return err
	}
	if !r.shape.fits(actual.Bytes, r.value.Bytes) {
		return nil // one cannot be upgraded, so their fields do not correspond
	}
	fields, err := r.withoutTouched(r.differingFields(actual), heads)
	if err != nil {
		return err
	}
	for _, f := range fields {
		corrected, hasParent := f.place.Set(r.value.Bytes, f.actual)
		if !hasParent || !r.isChosenWhole(f) {
			continue
		}
		isSafe := !f.mayBeHidden
		if !isSafe {
			if isSafe, err = r.isSetByOthers(f, before); err != nil {
				return err
			}
		}
		if isSafe {
			r.set(present(corrected))
		}
	}
	return nil
}

// actualValue returns what readers get, or got until the user's delete, and the edits that have led to it.
func (r *replay) actualValue(shown Shown) (Value, []*Head, error) {
	last := len(r.heads) - 1
	if h := r.heads[last]; shown.Exists || !r.isSelected(h) || !h.IsCurrent {
		return shown.Value, r.heads, nil
	}
	e, err := r.load(last)
	if err != nil {
		return Value{}, nil, err
	}
	return e.base(), r.heads[:last], nil
}

func (r *replay) isSelected(h *Head) bool { return r.isDropped[h.ID] && r.span.has(h) }

func (r *replay) differingFields(actual Value) (fields []driftedField) {
	hasParts := func(value []byte) bool { return len(value) > 0 && (value[0] == '{' || value[0] == '[') }
	hasLoss := r.k.hasLoss(func(loss) bool { return true })
	for _, c := range jsonplace.Changes(textruns.Strip(r.value.Bytes), textruns.Strip(actual.Bytes)) {
		if len(c.Place) > 0 && !hasParts(c.Before) && !hasParts(c.After) && len(fields) < maxPlaces {
			fields = append(fields, driftedField{place: c.Place, actual: c.After, mayBeHidden: hasLoss})
		}
	}
	return fields
}

// withoutTouched removes the fields that a selected edit has changed.
func (r *replay) withoutTouched(fields []driftedField, heads []*Head) ([]driftedField, error) {
	for i := r.first; i < len(heads) && len(fields) > 0; i++ {
		// The user's delete has touched no field once the key has been put back.
		isUndoneDelete := heads[i].Kind == Deleted && i+1 < len(heads) && heads[i+1].Kind == Restored
		if !r.isSelected(heads[i]) || isUndoneDelete {
			continue
		}
		e, err := r.load(i)
		if err != nil || e.LacksBase {
			return nil, err
		}
		fields = e.untouchedAmong(fields)
	}
	return fields, nil
}

func (e *Edit) untouchedAmong(fields []driftedField) (untouched []driftedField) {
	for _, f := range fields {
		if at := e.at(f.place); !at.changes() {
			f.mayBeHidden = f.mayBeHidden || !e.IsCurrent && present(at.after).isEquivalent(present(f.actual))
			untouched = append(untouched, f)
		}
	}
	return untouched
}

// isChosenWhole reports whether the handler chooses one of two changes of a field. A sum or a text is as the replay has
// made it, since it has a part of each edit.
func (r *replay) isChosenWhole(f driftedField) bool {
	// with fails only if the result lacks the field's parent, which the caller has excluded.
	with := func(value []byte) Value {
		if value == nil {
			value = []byte("null")
		}
		document, _ := f.place.Set(r.value.Bytes, value)
		return present(document)
	}
	without, _ := f.place.Set(r.value.Bytes, nil)
	newer := with(f.actual)
	merged, overlaps, err := r.handler(with(f.place.In(r.value.Bytes)), newer, present(without))
	return err == nil && len(overlaps) > 0 && merged.isEquivalent(newer)
}

// isSetByOthers reports whether a change that no later one has replaced has given a field the actual value. If that is an
// undo, it may have put a hidden change back, so the value must also have been there before, or come from an ordinary edit.
func (r *replay) isSetByOthers(f driftedField, before Value) (bool, error) {
	isActual := func(value []byte) bool { return present(value).isEquivalent(present(f.actual)) }
	_, first := follow(f.place, before)
	var changes []placeEdit
	for i := r.start(); i < len(r.heads); i++ {
		if r.isSelected(r.heads[i]) {
			continue
		}
		e, err := r.loadAt(i, f.place)
		if err != nil {
			return false, err
		}
		if e.Kind == Changed && e.changes() {
			changes = append(changes, placeEdit{Edit: &Edit{Head: e.Head}, before: slices.Clone(e.before), after: slices.Clone(e.after)})
		}
	}
	isReplaced := func(e placeEdit) bool {
		return slices.ContainsFunc(changes, func(later placeEdit) bool {
			return later.Time > e.Time && later.Accepted > e.Accepted && bytes.Equal(later.before, e.after)
		})
	}
	hasOrigin := isActual(first) || slices.ContainsFunc(changes, func(e placeEdit) bool { return !e.IsUndo && isActual(e.after) })
	return hasOrigin && slices.ContainsFunc(changes, func(e placeEdit) bool { return isActual(e.after) && !isReplaced(e) }), nil
}
