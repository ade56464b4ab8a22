package queue

// A combined write has the time of its last edit. Suppose that a form saves a price, a colleague saves a newer one, and
// the form then saves a note. Combined with the note, the older price would win. So two edits of JSON are combined only
// if the second changes every place that the first has changed, as typing does.
//
// Edits that only add members are combined too, because each keystroke in a Yjs field adds one.

import (
	"bytes"
	"encoding/json"
	"reflect"
)

// noMember stands for a member or an element that a value lacks. Unlike nil, it differs from null.
type noMember struct{}

// canShareTime reports whether the edit from base to first may take the time of that from first to second.
func canShareTime(base, first, second []byte) bool {
	var values [3]any
	for i, text := range [][]byte{base, first, second} {
		if json.Unmarshal(bytes.TrimPrefix(text, []byte("\uFEFF")), &values[i]) != nil {
			return true // the whole value is one place
		}
	}
	if changesAllAgain(values[0], values[1], values[2]) {
		return true
	}
	return onlyAddsMembers(values[0], values[1]) && onlyAddsMembers(values[1], values[2])
}

// changesAllAgain reports whether second differs from first in every leaf in which first differs from base. A member
// that first has added is exempt if second adds another to the same object.
func changesAllAgain(base, first, second any) bool {
	switch first := first.(type) {
	case map[string]any:
		if second, isObject := second.(map[string]any); isObject {
			base, _ := base.(map[string]any)
			return changesMembersAgain(base, first, second)
		}
	case []any:
		if second, isArray := second.([]any); isArray {
			base, _ := base.([]any)
			return changesElementsAgain(base, first, second)
		}
	}
	return reflect.DeepEqual(base, first) || !reflect.DeepEqual(first, second)
}

// changesMembersAgain takes a nil base if that was no object.
func changesMembersAgain(base, first, second map[string]any) bool {
	if len(first)+len(second) == 0 {
		return reflect.DeepEqual(base, first)
	}
	for name := range base {
		_, isKept := first[name]
		_, isAddedAgain := second[name]
		if !isKept && !isAddedAgain {
			return false
		}
	}
	addsAnother := false
	for name := range second {
		addsAnother = addsAnother || memberOf(first, name) == noMember{}
	}
	for name, value := range first {
		// Each save adds a member to a Yjs field, and also sets the time of the last change.
		isOneOfAdditions := addsAnother && memberOf(base, name) == noMember{}
		if !isOneOfAdditions && !changesAllAgain(memberOf(base, name), value, memberOf(second, name)) {
			return false
		}
	}
	return true
}

// changesElementsAgain takes a nil base if that was no array.
func changesElementsAgain(base, first, second []any) bool {
	hasRemovedElements := len(first) == 0 || len(first) < len(base)
	if hasRemovedElements || mayHaveMoved(first, second) {
		return reflect.DeepEqual(base, first)
	}
	for i := range first {
		var before any = noMember{}
		if i < len(base) {
			before = base[i]
		}
		if !changesAllAgain(before, first[i], second[i]) {
			return false
		}
	}
	return true
}

// mayHaveMoved reports whether a position may stand for different records in two arrays. A card is renamed and then
// moved: its old position has another title now, but the card has not. Only the handler knows the IDs of records.
func mayHaveMoved(before, after []any) bool {
	if len(before) != len(after) {
		return true
	}
	numChanged := 0
	for i, element := range before {
		if _, isRecord := element.(map[string]any); isRecord && !reflect.DeepEqual(element, after[i]) {
			numChanged++
		}
	}
	return numChanged > 1
}

func onlyAddsMembers(before, after any) bool {
	switch before := before.(type) {
	case map[string]any:
		after, isExtended := after.(map[string]any)
		for name, value := range before {
			isExtended = isExtended && onlyAddsMembers(value, memberOf(after, name))
		}
		return isExtended
	case []any:
		after, isArray := after.([]any)
		isExtended := isArray && len(before) == len(after)
		for i, element := range before {
			isExtended = isExtended && onlyAddsMembers(element, after[i])
		}
		return isExtended
	}
	return before == after
}

func memberOf(object map[string]any, name string) any {
	if value, has := object[name]; has {
		return value
	}
	return noMember{}
}
