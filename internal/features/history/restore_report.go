package history

// Restoring from a report alone. Its value may have the edits of others too. Ben and Eve vote for a card one after the other,
// and an older removal then wins. Both their reports have both votes. So the first to restore puts the card back, and a
// change is added to a card that is back only if that is exactly as its author had read it.

import (
	"encoding/json"
	"slices"

	"github.com/kvnode/kvnode/internal/model/jsonplace"
	"github.com/kvnode/kvnode/internal/model/textruns"
)

const (
	changedSinceReason   = "that place has been changed again since"
	mayBeContainedReason = "what was removed is back, and may have that edit already"
)

func (x *editRestore) decideFromReport(shown Shown, handler Handler) (*Result, error) {
	if err := x.checkShown(shown); err != nil {
		return nil, err
	}
	restored, err := x.applyTo(shown.Value, handler)
	if err != nil {
		return nil, err
	}
	return x.resultOf(restored, shown)
}

// applyTo returns a document with the lost change.
func (x *editRestore) applyTo(document Value, handler Handler) (Value, error) {
	at, value := follow(x.place, document)
	switch {
	case x.Loser.Removed && value == nil:
		return document, nil
	case x.Cut:
		return Value{}, x.refuse("the report lacks its value")
	case len(x.place) > 0 && !json.Valid(document.Bytes):
		return Value{}, x.errNoParent()
	case x.Winner.Removed && x.place.EndsWithIndex():
		return x.insertAtIndex(document)
	case x.Winner.Removed && value == nil:
		return x.insert(document.Bytes, x.withoutMoved(document))
	case x.Winner.Removed:
		return x.addToReturned(document, at, handler)
	case value == nil:
		return Value{}, x.refuse("that place has been removed since")
	case x.Loser.MovedTo != nil:
		// Both have moved a card. Only the move has lost, and the card has the other changes of both.
		if !slices.Equal(at, x.place) && !slices.Equal(at, x.reported) {
			return Value{}, x.refuse("it has been moved again since")
		}
		return x.moveIfUnmoved(document)
	}
	return x.replaceWinner(document, at, handler)
}

// replaceWinner is for a place that the winner has changed. He may have undone that, so that the loser can have her way.
func (x *editRestore) replaceWinner(document Value, at jsonplace.Place, handler Handler) (_ Value, err error) {
	value := at.In(document.Bytes)
	if isAmong(value, x.Loser.Value) {
		return document, nil
	}
	if at.EndsWithIndex() && isRepeatedAmong(value, at.Siblings(document.Bytes)) {
		// Ben's 0 has won in [0,0,0,7], and he has since put a 1 in front. Another 0 has that index now.
		return Value{}, x.refuse("its element has no ID, and others have the same value")
	}
	edited, _ := at.Set(document.Bytes, x.Loser.Value) // the document has the place
	restored := present(textruns.WithoutOrphans(edited))
	var overlaps []string
	if x.Base != nil && !x.Loser.Removed {
		// The winner may have reordered an array and voted in it. Only the order must be replaced.
		restored, overlaps, err = x.merge(document, at, handler)
	}
	switch isUnchanged := restored.isEquivalent(document); {
	case err != nil:
		return Value{}, err
	case isUnchanged && len(overlaps) > 0:
		return Value{}, x.refuse("it would lose again")
	case !isUnchanged && !isAmong(value, x.Winner.Value, x.Base):
		return Value{}, x.refuse(changedSinceReason)
	}
	return restored, nil
}

func isRepeatedAmong(value []byte, all [][]byte) bool {
	return len(slices.DeleteFunc(all, func(other []byte) bool { return !isAmong(other, value) })) > 1
}

// addToReturned is for a removed place that is back.
func (x *editRestore) addToReturned(document Value, at jsonplace.Place, handler Handler) (Value, error) {
	if x.Base == nil {
		return Value{}, x.refuse(changedSinceReason)
	}
	merged, overlaps, err := x.merge(document, at, handler)
	isAsRead := isAmong(at.In(document.Bytes), x.Base) && (slices.Equal(at, x.place) || slices.Equal(at, x.reported))
	switch {
	case err != nil:
		return Value{}, err
	case len(overlaps) > 0 && !x.hasWritten:
		return Value{}, x.refuse(changedSinceReason)
	case x.known != keyLacksIt && !isAsRead && !merged.isEquivalent(document):
		return Value{}, x.refuse(mayBeContainedReason)
	}
	return x.moveIfUnmoved(merged)
}

// merge saves the loser's value from its base, in a document that has the place.
func (x *editRestore) merge(document Value, at jsonplace.Place, handler Handler) (_ Value, overlaps []string, _ error) {
	edited, _ := at.Set(document.Bytes, x.Loser.Value)
	base, _ := at.Set(document.Bytes, x.Base)
	return handler(document, present(edited), present(base))
}

// withoutMoved returns the loser's lane without the cards that somebody has moved out of it.
func (x *editRestore) withoutMoved(document Value) []byte {
	if x.RepeatedID || len(x.place) == 0 {
		return x.Loser.Value
	}
	return jsonplace.WithoutMoved(x.Loser.Value, document.Bytes, x.Loser.Value)
}

// moveIfUnmoved makes the loser's move, if the element is still at the report's place.
func (x *editRestore) moveIfUnmoved(document Value) (Value, error) {
	if slices.Equal(x.reported, x.place) || x.reported.In(document.Bytes) == nil {
		return document, nil
	}
	rest, _ := x.reported.Set(document.Bytes, nil) // the document has the place
	return x.insert(rest, x.reported.In(document.Bytes))
}

// insertAtIndex is for an element without an ID, which only its value can identify.
func (x *editRestore) insertAtIndex(document Value) (Value, error) {
	if isAmong(x.Loser.Value, x.place.Siblings(document.Bytes)...) {
		return document, nil
	}
	return x.insert(document.Bytes, x.Loser.Value)
}

func (x *editRestore) insert(document, value []byte) (Value, error) {
	restored, hasParent := x.place.Insert(document, value, nil)
	if !hasParent {
		return Value{}, x.errNoParent()
	}
	return present(restored), nil
}
