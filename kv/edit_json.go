package kv

import "github.com/kvnode/kvnode/internal/base/format/jsonedit"

// EditJSON returns a function for [Modify] or Update that changes a JSON value through a T. Use it instead of
// json.Unmarshal and json.Marshal, which would remove the members that a newer program has added.
//
// The value is decoded as by encoding/json, except that a number in an interface is a json.Number. For an
// absent key, change gets a zero T. It may return [ErrDeleteKey] or [ErrLeaveKey], and may run more than once.
//
// Only what change has changed is written. Members that T lacks stay, at every depth, and so do the order of the
// members, the case of their names and the digits of numbers. A field with omitempty is removed if change
// empties it. A missing field that is still zero is not added, except in a new element of an array. To add
// a zero, make the field a pointer.
//
// The unknown members of an element follow it within its array, but not to another place in the document.
// Elements are recognized by their ID, which is the field with the tag `kvnode:"id"`, or else the one named ID.
// Without an ID, they are recognized by their contents and then by their position. An element that replaces
// a similar one then counts as an edit of it, and equal elements cannot be told apart.
func EditJSON[T any](change func(*T) error) UpdateFunc {
	return func(e Entry) ([]byte, error) {
		if len(e.Value) == 0 {
			return jsonedit.Apply(nil, change)
		}
		return jsonedit.Apply(e.Value, change)
	}
}
