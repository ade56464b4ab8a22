package jsonindex

import (
	"encoding/json"
	"fmt"

	"github.com/kvnode/kvnode/kv"
)

// ParseScalar reads a value of a kv.IndexQuery as people type it: a JSON scalar, or else a string.
func ParseScalar(text string) any {
	value := find([]byte(text), nil)
	if len(value) != len(text) || text == "" {
		return text
	}
	switch value[0] {
	case '{', '[':
		return text
	case 'n':
		return kv.Null{}
	case 't', 'f':
		return value[0] == 't'
	case '"':
		return string(unquote(value))
	}
	return json.Number(text)
}

// ErrMissingValue refuses a lookup of null. A request without a session ID would otherwise find the records of all users
// who have none.
var ErrMissingValue = fmt.Errorf("%w: the value to look up is null, as if it were missing: check it first; "+
	"to list the entries whose field is null, read the range to false", kv.ErrBadIndex)

// ErrNoValue refuses a query of a Go program in which a missing value has left Equal nil.
var ErrNoValue = fmt.Errorf("%w: Equal is nil, as if the value to look up were missing: check it first; "+
	"to list the whole index, set From to kv.Null{}", kv.ErrBadIndex)

// OrListing turns a query without values into one of the whole index. It is for the interfaces that can tell a value
// that was left out from a missing one.
func OrListing(q kv.IndexQuery) kv.IndexQuery {
	if q.Field != "" && q == (kv.IndexQuery{Field: q.Field}) {
		q.From = kv.Null{}
	}
	return q
}

// CheckEqual refuses a null that ParseScalar has read, since it cannot be told from a missing value.
func CheckEqual(q kv.IndexQuery) error {
	if q.Equal == (kv.Null{}) {
		return ErrMissingValue
	}
	return nil
}

// FormatScalar returns a value of a kv.IndexQuery as JSON, which ParseScalar reads as an equal
// value. The error wraps kv.ErrBadIndex.
func FormatScalar(v any) (string, error) {
	text, _, err := encodeScalar(v)
	return string(text), err
}

// TermOf returns the term of a value of a kv.IndexQuery. The error wraps kv.ErrBadIndex.
func TermOf(v any) (Term, error) {
	_, term, err := encodeScalar(v)
	return term, err
}

func encodeScalar(v any) ([]byte, Term, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, "", fmt.Errorf("%w: the value to look up is not JSON: %w", kv.ErrBadIndex, err)
	}
	term, ok := termOf(text)
	if !ok {
		return nil, "", fmt.Errorf("%w: no index has the value %.40s: give null, a boolean, a number or a string", kv.ErrBadIndex, text)
	}
	return text, term, nil
}
