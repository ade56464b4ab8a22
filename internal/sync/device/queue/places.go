package queue

// A combined write has the time of its last edit. Suppose that a form saves a price, a colleague saves a newer one, and
// the form then saves a note. Combined with the note, the older price would win. So two edits of JSON are combined only
// if the second changes every place that the first has changed, as typing does.
//
// The updates of a Yjs field do not count. Each keystroke adds one under a random name, which nobody else changes.

import (
	"bytes"
	"encoding/json"
	"reflect"

	"github.com/kvnode/kvnode/internal/base/format/yjsfield"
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
	return changesAllAgain(values[0], values[1], values[2])
}

// changesAllAgain reports whether second differs from first in every leaf in which first differs from base.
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
	default:
		return reflect.DeepEqual(base, first) || !reflect.DeepEqual(first, second)
	}
	// The container is gone, but its records may only have moved, as when a column is renamed.
	return reflect.DeepEqual(base, first)
}

// changesMembersAgain takes a nil base if that was no object.
func changesMembersAgain(base, first, second map[string]any) bool {
	if len(first)+len(second) == 0 && base == nil {
		return false // the empty object is the change
	}
	for name, value := range base {
		isOnlyRemoved := memberOf(first, name) == noMember{} && memberOf(second, name) == noMember{}
		if isOnlyRemoved && !isYjsUpdate(name, value) {
			return false
		}
	}
	for name, value := range first {
		isAddedUpdate := memberOf(base, name) == noMember{} && isYjsUpdate(name, value)
		if !isAddedUpdate && !changesAllAgain(memberOf(base, name), value, memberOf(second, name)) {
			return false
		}
	}
	return true
}

func isYjsUpdate(name string, value any) bool {
	_, isString := value.(string)
	return isString && yjsfield.IsLaterName(name)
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
		if mayBeAnotherRecord(before, first[i], second[i]) || !changesAllAgain(before, first[i], second[i]) {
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

// mayBeAnotherRecord is for a record that the first edit has changed, and the second may have swapped with one of another
// array. Then a member differs that the first has left alone: the ID.
func mayBeAnotherRecord(base, first, second any) bool {
	before, _ := base.(map[string]any)
	record, _ := first.(map[string]any)
	after, _ := second.(map[string]any)
	for name, value := range record {
		if reflect.DeepEqual(memberOf(before, name), value) && !reflect.DeepEqual(value, memberOf(after, name)) {
			return !reflect.DeepEqual(base, first)
		}
	}
	return false
}

func memberOf(object map[string]any, name string) any {
	if value, has := object[name]; has {
		return value
	}
	return noMember{}
}
