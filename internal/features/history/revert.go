package history

// A price goes from 20 to 2, and then to 25. Asked to take back the first edit, a handler that lets the newest win
// answers 20, and need not report an overlap. So the edit is applied to that answer again. If the 25 does not come back,
// the undo would have discarded it. A sum or a merged text does come back.

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/base/format/mergecheck"
	"github.com/kvnode/kvnode/internal/model/textruns"
	"github.com/kvnode/kvnode/kv"
)

const changesNothing = "that would change nothing, because the key no longer has its change, or the handler keeps it: " + adviceToSave

// Value is what a key has.
type Value struct {
	Bytes  []byte
	Exists bool
}

func (v Value) isIdentical(other Value) bool {
	return v.Exists == other.Exists && bytes.Equal(v.Bytes, other.Bytes)
}

func (v Value) isEquivalent(other Value) bool {
	return v.Exists == other.Exists && mergecheck.Equal(textruns.Strip(v.Bytes), textruns.Strip(other.Bytes))
}

// Handler merges two versions, and may list the places at which it had to choose. It returns kv.ErrConflict if it does
// not decide.
type Handler func(older, newer, base Value) (_ Value, overlaps []string, _ error)

// Revert returns what a key shows without one of its edits. It returns kv.ErrConflict if that would discard another
// edit, or change nothing.
func Revert(e *Edit, shown Value, handler Handler) (Value, error) {
	base, value := e.base(), e.value()
	switch {
	case base.isIdentical(value):
		return Value{}, e.Refuse("that would change nothing, because it has saved what its author had read: choose another edit")
	case shown.isIdentical(value), !base.Exists && shown.isEquivalent(value):
		return base, nil
	case !value.Exists:
		return Value{}, e.Refuse("it is a delete, and the key has a value again: " + adviceToSave)
	case !shown.Exists:
		return Value{}, e.Refuse("the key is deleted: first undo the delete that 'kvnode trash' lists")
	case !base.Exists:
		return Value{}, e.Refuse("it has created the key, which has been edited since: delete the key instead")
	}
	return reversal{edit: e, handler: handler, base: base, value: value, shown: shown}.run()
}

// reversal takes back the change from base to value, in a key that other edits have changed too.
type reversal struct {
	edit               *Edit
	handler            Handler
	base, value, shown Value
}

func (r reversal) run() (Value, error) {
	undone, err := r.merge(r.shown, r.base, r.value)
	if err != nil {
		return Value{}, err
	}
	// A card with 5 votes is removed, and a concurrent vote keeps it, with 6. Undoing the removal would add the 5 again.
	// That shows only when the edit is applied once more, and meets a card that it has not seen.
	redone, err := r.merge(undone, r.value, r.base)
	if err != nil {
		return Value{}, err
	}
	forms, err := r.formsOfShown()
	if err != nil {
		return Value{}, err
	}
	if slices.ContainsFunc(forms, undone.isEquivalent) {
		return Value{}, r.edit.Refuse(changesNothing)
	}
	places := r.discarded(forms, undone, redone)
	if len(places) == 0 {
		return undone, nil
	}
	// Two lines were appended, and the first is undone. It returns to its place only as the older side.
	redone, err = r.merge(r.value, undone, r.base)
	switch {
	case err != nil:
		return Value{}, err
	case len(r.discarded(forms, undone, redone)) > 0:
		return Value{}, r.refuseAt(places)
	}
	return undone, nil
}

// merge refuses the undo if the handler reports an overlap.
func (r reversal) merge(older, newer, base Value) (Value, error) {
	merged, overlaps, err := r.handler(older, newer, base)
	if err == nil && len(overlaps) > 0 {
		err = r.refuseAt(overlaps)
	}
	return merged, err
}

// formsOfShown returns the key's value and, if that differs, the form in which the handler writes it.
func (r reversal) formsOfShown() ([]Value, error) {
	rewritten, err := r.merge(r.shown, r.shown, r.shown)
	switch {
	case errors.Is(err, kv.ErrConflict):
		return []Value{r.shown}, nil
	case err != nil:
		return nil, err
	case rewritten.isIdentical(r.shown), !mergecheck.IsReformatted(r.shown.Bytes, rewritten.Bytes):
		return []Value{r.shown}, nil
	}
	return []Value{r.shown, rewritten}, nil
}

// discarded returns no places if the undo keeps the other edits in one of the forms.
func (r reversal) discarded(forms []Value, undone, redone Value) (places []string) {
	for _, shown := range forms {
		places = mergecheck.Undo{Edited: r.value.Bytes, Shown: shown.Bytes, Undone: undone.Bytes, Redone: redone.Bytes}.Discarded()
		if len(places) == 0 {
			break
		}
	}
	return places
}

func (r reversal) refuseAt(places []string) error {
	what := fmt.Sprintf("%.128q", places[:min(len(places), maxPlaces)])
	if slices.Contains(places, "") {
		what = "the value"
	}
	return r.edit.Refuse(fmt.Sprintf("other edits have changed %s, and the handler cannot keep that: undo those first, or %s", what, adviceToSave))
}
