package history

// Where removals win, the base of a removal is not what it has removed. Anna removes a card offline, when it has 3 votes,
// and delivers that a week later, when it has 8. Ben's vote arrives later still, and loses. To take her removal back is to
// bring back the card with 9 votes. So the edits of that one place are replayed as if it had never been removed.

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/kvnode/kvnode/internal/model/jsonplace"
	"github.com/kvnode/kvnode/kv"
)

// removedValue is what a history knows about a place that has been removed.
type removedValue struct {
	// removal is the latest one.
	removal *Edit
	// value has all edits of the place, as if it had never been removed, and place is where they have left it.
	value []byte
	place jsonplace.Place
	// document is nil, or the whole document as it would then be. A lane needs that, since its cards may leave it and return.
	document []byte
	// isExact says that the history has all of those edits, so value may replace what the place has now.
	isExact bool
	// removedValues has what the authors of the removals had read there.
	removedValues [][]byte
	// numRestores counts the writes that have saved an earlier result of this replay.
	numRestores int
	// hasNewValue says that somebody has put the place back with a value that the replay cannot explain.
	hasNewValue bool

	loser loserState
	// hasReturned says that the place has been put back after the loser's edit.
	hasReturned bool
}

// loserState says what a replay knows about the lost edit of a report.
type loserState uint8

const (
	// notReplayed means that the history lacks the edit, or its value.
	notReplayed loserState = iota
	// onlyReplayed means that removedValue.value has the edit, and the key may lack it.
	onlyReplayed
	// savedAgain means that a later write has brought the edit back.
	savedAgain
	// maybeSavedAgain is for an edit before a new value. Anna types a removed card in again, and may have counted Ben's vote.
	maybeSavedAgain
)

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

	// inBase and inValue say where the base and the value have the place.
	inBase, inValue jsonplace.Place
	before, after   []byte
}

func (e placeEdit) changes() bool { return !present(e.before).isEquivalent(present(e.after)) }
func (e placeEdit) removes() bool { return e.before != nil && e.after == nil }
func (e placeEdit) adds() bool    { return e.before == nil && e.after != nil && !e.LacksBase }
func (e placeEdit) keeps() bool   { return e.before != nil && e.after != nil }

// canBeginReplay reports whether the edit knows all that has happened to the place before.
func (e placeEdit) canBeginReplay() bool { return e.adds() || e.IsCurrent && e.before != nil }

func (r *replay) loadAt(i int, place jsonplace.Place) (placeEdit, error) {
	e, err := r.load(i)
	if err != nil {
		return placeEdit{}, err
	}
	return e.at(place), nil
}

func (e *Edit) at(place jsonplace.Place) placeEdit {
	inBase, before := follow(place, e.base())
	inValue, after := follow(place, e.value())
	return placeEdit{e, inBase, inValue, before, after}
}

// findRemoved returns nil if the history has no removal of the place. loser is that of a report, or zero.
func (r *replay) findRemoved(place jsonplace.Place, loser *kv.OverlapSide) (*removedValue, error) {
	loserAt := r.indexOfSide(loser)
	start, found, err := r.findRemoval(place, loserAt)
	if err != nil || found.removal == nil {
		return nil, err
	}
	removalAt := r.indexOf[found.removal.ID]
	for i := start; i < len(r.heads); i++ {
		e, err := r.loadAt(i, place)
		if err != nil {
			return nil, err
		}
		if err := r.addToRemoved(found, e); err != nil {
			return nil, err
		}
		// A report of a client without a name has no time.
		mayHaveLost := !e.IsCurrent || i < removalAt && !found.removal.IsCurrent
		hasItsValue := loserAt < 0 && mayHaveLost && e.changes() && isAmong(loser.Value, e.after, found.value)
		if i == loserAt && e.after != nil || e.keeps() && hasItsValue {
			found.loser = onlyReplayed
			found.hasReturned = false
		}
	}
	return found, nil
}

// indexOfSide returns the index of a report's edit, or -1.
func (r *replay) indexOfSide(side *kv.OverlapSide) int {
	return lastIndexFunc(r.heads, func(h *Head) bool { return isOfSide(h, side) })
}

func isOfSide(h *Head, side *kv.OverlapSide) bool {
	return h.User == side.User && h.Time.Time().UnixMilli() == side.Time.UnixMilli()
}

func isAmong(value []byte, others ...[]byte) bool {
	return slices.ContainsFunc(others, func(other []byte) bool { return present(value).isEquivalent(present(other)) })
}

// findRemoval finds the latest removal of a place. start is the index at which the replay must begin, so that it has both
// that removal and the loser's edit.
func (r *replay) findRemoval(place jsonplace.Place, loserAt int) (start int, found *removedValue, _ error) {
	found = &removedValue{place: place}
	// A restore that has added to the place may have brought back edits of any age.
	var needsAll bool
	for i := range slices.Backward(r.heads) {
		e, err := r.loadAt(i, place)
		if err != nil {
			return 0, nil, err
		}
		if found.removal == nil && e.removes() {
			found.removal = e.Edit
		}
		needsAll = needsAll || e.keeps() && e.ID.isReplayOf(place)
		isEarlyEnough := found.removal != nil && (loserAt < 0 || i <= loserAt)
		if !isEarlyEnough || !e.canBeginReplay() {
			continue
		}
		start = i
		found.isExact = !r.hasLossAfter(&e.Head)
		if !needsAll {
			break
		}
	}
	return start, found, nil
}

func (r *replay) addToRemoved(found *removedValue, e placeEdit) error {
	switch {
	case !r.shape.fits(e.Base, e.Value):
		return r.shape.errUnfit(r.newest)
	case found.value == nil && e.before != nil:
		found.begin(e.Base, e.inBase)
	case e.adds() && len(found.removedValues) == 0:
		found.begin(e.Value, e.inValue)
		return nil
	}
	switch {
	case e.LacksBase:
		found.isExact = false
	case e.removes():
		found.removedValues = append(found.removedValues, e.before)
	case e.adds():
		found.addReturn(e)
	case e.keeps() && (e.ID.isReplayOf(found.place) || restoredByReplay.isOn(e.ID) && found.isSavedBy(e)):
		found.addRestore(e)
	case found.document != nil && e.Kind == Changed:
		return r.mergeIntoDocument(found, e)
	case e.keeps():
		return r.mergeIntoPlace(found, e)
	}
	return nil
}

// begin takes the value of a place from a document.
func (v *removedValue) begin(document []byte, place jsonplace.Place) {
	v.value, v.place = place.In(document), place
	v.document = nil
	if _, last := follow(place, v.removal.base()); bytes.ContainsRune(last, '[') || bytes.ContainsRune(v.value, '[') {
		v.document = document
	}
}

// addReturn takes an edit that has put the place back.
func (v *removedValue) addReturn(e placeEdit) {
	v.hasReturned = true
	isComputed := restoredByReplay.isOn(e.ID) || e.IsUndo && !e.IsBulk
	if isComputed || v.isSavedBy(e) || isAmong(e.after, v.removedValues...) {
		v.addRestore(e)
		return
	}
	v.begin(e.Value, e.inValue)
	v.hasNewValue = true
	if v.loser != notReplayed {
		v.loser = maybeSavedAgain
	}
}

// addRestore takes a write that has only edits which the replay has applied already.
func (v *removedValue) addRestore(e placeEdit) {
	v.numRestores++
	switch {
	case v.loser == notReplayed, v.loser == maybeSavedAgain:
		// The write cannot say anything about it.
	case v.isSavedBy(e):
		v.loser = savedAgain
	default:
		v.loser = onlyReplayed
	}
}

// isSavedBy reports whether an edit has all that the replay has so far.
func (v *removedValue) isSavedBy(e placeEdit) bool {
	return slices.Equal(e.inValue, v.place) && isAmong(e.after, v.valueBeside(e.Value))
}

// valueBeside returns the value that the place should have in a document. Each card of a lane must exist once: one that is in
// another lane is left out, and one whose move to another lane has lost against the removal stays.
func (v *removedValue) valueBeside(document []byte) []byte {
	if v.document == nil || len(v.place) == 0 {
		return v.value
	}
	_, removed := follow(v.place, v.removal.base())
	value := jsonplace.WithMovedOut(v.value, removed, v.document)
	return jsonplace.WithoutMoved(value, without(v.place, document), v.removal.Base)
}

// without returns a document that lacks a place, or nil if it is not JSON.
func without(place jsonplace.Place, document []byte) []byte {
	if !json.Valid(document) {
		return nil
	}
	if at, value := place.Follow(document); value != nil {
		document, _ = at.Set(document, nil) // it has the place
	}
	return document
}

func (r *replay) mergeIntoDocument(found *removedValue, e placeEdit) error {
	r.set(present(found.document))
	if err := r.apply(e.Edit); err != nil {
		return err
	}
	if at, merged := follow(found.place, r.value); merged != nil {
		found.document, found.place, found.value = r.value.Bytes, at, merged
	}
	return nil
}

// mergeIntoPlace applies an edit to another value of its place. The rest of the document is the edit's own base, so the rules
// and stamps of that place apply.
func (r *replay) mergeIntoPlace(found *removedValue, e placeEdit) error {
	if hasMoved := !slices.Equal(e.inBase, e.inValue); hasMoved {
		found.place = e.inValue
	}
	if !e.changes() {
		return nil
	}
	document, _ := e.inBase.Set(e.Base, found.value) // the base has the place
	r.set(present(document))
	if err := r.apply(e.Edit); err != nil {
		return err
	}
	if _, merged := follow(e.inBase, r.value); merged != nil {
		found.value = merged
	}
	return nil
}
