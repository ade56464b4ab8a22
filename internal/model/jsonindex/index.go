package jsonindex

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/base/format/jsonscan"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/kv"
)

// MaxMergedIndexes bounds the indexes of an eventual table. It can exceed kv.MaxIndexes, because
// each side of a network split may add that many.
const MaxMergedIndexes = 64

// ErrTooManyIndexes refuses one index more than kv.MaxIndexes.
var ErrTooManyIndexes = fmt.Errorf("%w: a table has at most %d indexes: drop one first", kv.ErrBadIndex, kv.MaxIndexes)

// NoIndex returns the kv.ErrNoIndex for a field.
func NoIndex(field string) error { return fmt.Errorf("field %.64q: %w", field, kv.ErrNoIndex) }

// Building returns the kv.ErrIndexBuilding for a field.
func Building(field string) error { return fmt.Errorf("field %.64q: %w", field, kv.ErrIndexBuilding) }

// OtherIndex returns the kv.ErrIndexExists for a field whose index differs from the wanted one.
func OtherIndex(is, wanted kv.Index) error {
	var kind string
	switch {
	case is.Unique != wanted.Unique && is.Unique:
		kind = "a unique index"
	case is.Unique != wanted.Unique:
		kind = "an index that is not unique"
	case is.Each:
		kind = "an index with --each"
	default:
		kind = "an index without --each"
	}
	return reword.As(fmt.Sprintf("field %q already has %s: drop that first", is.Field, kind), kv.ErrIndexExists)
}

// Terms returns the terms that an index has for a document, sorted and distinct. With each, an array
// at the path gives those of its elements, except arrays and objects. To bound its memory, Terms
// stops after limit terms, and then reports whether the array has others.
func (p Path) Terms(document []byte, each bool, limit int) (terms []Term, isTruncated bool) {
	if !each {
		return alone(p.Term(document)), false
	}
	value := find(document, p)
	switch {
	case value == nil:
		return nil, false
	case value[0] != '[':
		return alone(termOf(value)), false
	}
	jsonscan.EachChild(value, func(_, element []byte) bool {
		term, ok := termOf(element)
		if i, isKnown := slices.BinarySearch(terms, term); ok && !isKnown {
			if isTruncated = len(terms) == limit; !isTruncated {
				terms = slices.Insert(terms, i, term)
			}
		}
		return !isTruncated
	})
	return terms, isTruncated
}

func alone(term Term, exists bool) []Term {
	if !exists {
		return nil
	}
	return []Term{term}
}

// CutTerm splits a string that starts with a term, such as the name of an index row.
func CutTerm(s string) (term Term, rest string) {
	n := 1
	switch s[0] {
	case tagString:
		n = textEnd(s, n, 0)
	case tagPositive:
		n = textEnd(s, n+exponentBytes, 0)
	case tagNegative:
		n = textEnd(s, n+exponentBytes, 0xff)
	}
	return Term(s[:n]), s[n:]
}

// textEnd returns the end of the text that starts at s[i], and whose bits are inverted by mask.
func textEnd(s string, i int, mask byte) int {
	for ; ; i++ {
		if s[i] != mask {
			continue
		}
		switch i++; s[i] ^ mask {
		case 1:
			return i + 1
		case 2:
			return i + 1 + hashBytes
		}
	}
}

// RangeOf returns the names of the index rows that a query selects. The error wraps kv.ErrBadIndex.
func RangeOf(q kv.IndexQuery) (backend.Range, error) {
	from, badFrom := termIfSet(q.From)
	to, badTo := termIfSet(q.To)
	equal, badEqual := termIfSet(q.Equal)
	switch err := cmp.Or(badFrom, badTo, badEqual); {
	case err != nil:
		return backend.Range{}, err
	case q.Field == "":
		return backend.Range{}, fmt.Errorf("%w: name the field of the index to read", kv.ErrBadIndex)
	case equal+from+to == "":
		return backend.Range{}, ErrNoValue
	case equal != "" && from+to != "":
		return backend.Range{}, fmt.Errorf("%w: give either equal, or from and to", kv.ErrBadIndex)
	case equal == Null && q.Equal != (kv.Null{}): // such as a nil pointer
		return backend.Range{}, ErrMissingValue
	case equal != "":
		return backend.Range{From: string(equal), To: equal.Next()}, nil
	case to != "" && from > to:
		return backend.Range{}, fmt.Errorf("%w: from comes after to: from is the lesser value, also in reverse, and numbers come before strings", kv.ErrBadIndex)
	}
	return backend.Range{From: string(from), To: string(to)}, nil
}

func termIfSet(v any) (Term, error) {
	if v == nil {
		return "", nil
	}
	return TermOf(v)
}
