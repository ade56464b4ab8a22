package jsonindex

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/kvnode/kvnode/kv"
)

// Path is the names of the nested members that lead to a field.
type Path []string

// PathOf splits a field such as "address.city" into its names.
func PathOf(field string) Path { return strings.Split(field, ".") }

// CheckField returns kv.ErrBadIndex for a field that cannot be indexed. That includes the syntax of
// other query languages, which would silently give an empty index.
func CheckField(field string) error {
	path := PathOf(field)
	isMalformed := func(name string) bool { return name == "" || name != strings.TrimSpace(name) }
	var problem string
	switch {
	case len(field) > kv.MaxFieldBytes:
		problem = fmt.Sprintf("a field has at most %d bytes", kv.MaxFieldBytes)
	case !utf8.ValidString(field) || strings.ContainsFunc(field, unicode.IsControl):
		problem = "a field is UTF-8 text without control characters"
	case strings.ContainsAny(field, "[]*"):
		problem = "a field cannot lead into an array: name the array itself, and index its elements with --each"
	case strings.Contains(field, ","):
		problem = "an index has one field: store a field that joins several, and index that"
	case path[0] == "$" || strings.ContainsAny(field[:min(1, len(field))], `/"'`) || slices.ContainsFunc(path, isMalformed):
		problem = "give only the names of members, with dots between them, such as address.city"
	default:
		return nil
	}
	return fmt.Errorf("%w: field %.64q: %s", kv.ErrBadIndex, field, problem)
}

// Term returns the term of the value at the path. It returns false if the document is not JSON, or
// has neither null, a boolean, a number nor a string there.
func (p Path) Term(document []byte) (Term, bool) {
	value := find(document, p)
	if value == nil {
		return "", false
	}
	return termOf(value)
}
