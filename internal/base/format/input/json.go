package input

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/kvnode/kvnode/internal/base/format/jsonstream"
)

// Value is one JSON value of a text.
type Value struct {
	// Raw is the value as written, in UTF-8. It is valid until the next value is read.
	Raw json.RawMessage
	// Line is the line on which the value begins.
	Line int
}

// Member is a member of a JSON object.
type Member struct {
	Name string
	Value
}

// Error is an error in a text, with its line. Lines are counted from 1, and end with LF, CR LF or
// CR.
type Error struct {
	Line int
	Err  error
}

func (e *Error) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Err) }
func (e *Error) Unwrap() error { return e.Err }

// Values streams the JSON values in a text. They may follow each other, on separate lines or not,
// or be the elements of an array. If list is not empty and the text starts with an object whose
// first field has that name and is an array, its elements are yielded. A top-level null is skipped,
// because encoders write it for an empty list.
//
// The last pair has an *[Error] if the text is invalid, a value is much longer than limit bytes, or
// r fails.
func Values(r io.Reader, list string, limit int) iter.Seq2[Value, error] {
	return func(yield func(Value, error) bool) {
		for v, err := range jsonstream.Values(NewReader(r), list, limit) {
			if !yield(Value(v), publicError(err)) {
				return
			}
		}
	}
}

// Members yields the members of the JSON objects in a text one at a time, so an object may be of
// any size. The limit and the errors are the same as for [Values].
func Members(r io.Reader, limit int) iter.Seq2[Member, error] {
	return func(yield func(Member, error) bool) {
		for m, err := range jsonstream.Members(NewReader(r), limit) {
			if !yield(Member{Name: m.Name, Value: Value(m.Value)}, publicError(err)) {
				return
			}
		}
	}
}

func publicError(err error) error {
	if inText, ok := errors.AsType[*jsonstream.Error](err); ok {
		return (*Error)(inText)
	}
	return err
}
