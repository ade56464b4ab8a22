package issuer

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
)

// MaxPrefixes is the number of grants that one template may expand to. Each has its own limit, so that a long
// claim takes nothing from the others.
const MaxPrefixes = 64

// Template is a grant whose key prefix may contain claims, as in "boards:team/{teams}/".
type Template struct {
	text string
	// table is a pattern. The prefix is texts[0] + claims[0] + texts[1] + ..., so there is one more
	// text than there are claims.
	table         string
	texts, claims []string
}

// ParseTemplate parses a template. The caller must still check [Template.Example] as a grant.
func ParseTemplate(text string) (Template, error) {
	table, rest, _ := strings.Cut(text, ":")
	t := Template{text: text, table: table}
	if strings.ContainsAny(table, "{}") {
		return t, t.errorf("a claim cannot be part of a table's name: put it into a key prefix, as in notes:{sub}/")
	}
	for {
		before, after, hasClaim := strings.Cut(rest, "{")
		claim, after, isClosed := strings.Cut(after, "}")
		t.texts, rest = append(t.texts, before), after
		switch {
		case strings.Contains(before, "}"), hasClaim && (!isClosed || claim == "" || strings.ContainsAny(claim, "{ ")):
			return t, t.errorf("write a claim's name between braces and without spaces, as in {sub}")
		case !hasClaim:
			return t, nil
		case rest == "" || rest[0] == '{' || isEncoded(rest[0]):
			return t, t.errorf("put a separator such as '/' after {%s}, because the value 1 would also grant the keys of 17", claim)
		case slices.Contains(t.claims, claim):
			return t, t.errorf("{%s} appears twice: use it once", claim)
		}
		t.claims = append(t.claims, claim)
	}
}

func (t Template) errorf(format string, args ...any) error {
	return fmt.Errorf("bad grant %.80q: %s", t.text, fmt.Sprintf(format, args...))
}

// String returns the template as it was written.
func (t Template) String() string { return t.text }

// Table returns the pattern of the template's tables.
func (t Template) Table() string { return t.table }

// In returns the template with the same prefix in another table.
func (t Template) In(table string) Template {
	t.text = table + strings.TrimPrefix(t.text, t.table)
	t.table = table
	return t
}

// Claims returns the names of the template's claims.
func (t Template) Claims() []string { return t.claims }

// Example returns the grant for a token whose claims are all "x".
func (t Template) Example() string {
	if len(t.claims) == 0 {
		return t.text
	}
	return t.table + ":" + strings.Join(t.texts, "x")
}

// Expand returns one grant for each combination of the claims' values. There is none if a claim has no value.
// Of more than MaxPrefixes, it keeps those whose values come first in the token.
func (t Template) Expand(token *Token) (grants []string, isTruncated bool) {
	if len(t.claims) == 0 {
		return []string{t.text}, false
	}
	grants = []string{t.table + ":" + t.texts[0]}
	for i, claim := range t.claims {
		values := token.Values(claim)
		if len(values) == 0 {
			return nil, false
		}
		combinations := len(grants) * len(values)
		isTruncated = isTruncated || combinations > MaxPrefixes
		longer := make([]string, min(combinations, MaxPrefixes))
		for n := range longer {
			longer[n] = grants[n/len(values)] + Encode(values[n%len(values)]) + t.texts[i+1]
		}
		grants = longer
	}
	slices.Sort(grants)
	return grants, isTruncated
}

// PrefixOf returns the prefix of a key to which the template expands for some claims.
func (t Template) PrefixOf(key string) (prefix string, ok bool) {
	rest, ok := strings.CutPrefix(key, t.texts[0])
	for _, text := range t.texts[1:] {
		n := 0
		for n < len(rest) && isEncoded(rest[n]) {
			n++
		}
		if !ok || n == 0 {
			return "", false
		}
		rest, ok = strings.CutPrefix(rest[n:], text)
	}
	if !ok {
		return "", false
	}
	return key[:len(key)-len(rest)], true
}

// Encode percent-encodes all bytes but ASCII letters, digits, '-' and '_'.
func Encode(value string) string {
	var encoded []byte
	for _, c := range []byte(value) {
		if isEncoded(c) && c != '%' {
			encoded = append(encoded, c)
		} else {
			encoded = fmt.Appendf(encoded, "%%%02X", c)
		}
	}
	return string(encoded)
}

// isEncoded reports whether a character can occur in a result of Encode.
func isEncoded(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '-' || c == '_' || c == '%'
}

// Check returns an error if a claim of one template could spell the text of the other. With "{sub}/"
// and "team/{teams}/", the subject "team" would get the keys of all teams.
func (t Template) Check(other Template) error {
	if t.relationTo(other) != ambiguous {
		return nil
	}
	return errors.New("the grants " + t.text + " and " + other.text + " cannot be combined, because a claim in one could " +
		"spell the text of the other, and grant its keys: begin each with its own word, as in user/{sub}/ and team/{teams}/")
}

// MayGrant reports whether some token could be granted a key with a prefix in a table.
func (t Template) MayGrant(table, prefix string) bool {
	return t.Overlaps(Template{table: table, texts: []string{prefix}})
}

// Overlaps reports whether two templates could grant the same key.
func (t Template) Overlaps(other Template) bool { return t.relationTo(other) != disjoint }

// SharesKeysWith reports whether equal claims give the same keys in both templates.
func (t Template) SharesKeysWith(other Template) bool {
	return len(t.claims) > 0 && len(other.claims) > 0 && t.relationTo(other) == nested
}

// MixesSubjects reports whether one template has the subject where the other has another claim. That is right if
// the other claim lists users, as in "user/{friends}/", and wrong if it lists teams, whose IDs may equal a user's.
func (t Template) MixesSubjects(other Template) bool {
	for i := range min(len(t.claims), len(other.claims)) {
		if (t.claims[i] == "sub") != (other.claims[i] == "sub") {
			return t.relationTo(other) == nested
		}
	}
	return false
}

// relation says how the keys of two templates are related.
type relation int

const (
	// disjoint templates never share a key.
	disjoint relation = iota
	// One of two nested templates is the beginning of the other, apart from the names of the claims. That is
	// deliberate, as with "team/{member_of}/" for reading and "team/{admin_of}/rules/" for writing.
	nested
	// One of two ambiguous templates has a claim where the other has text.
	ambiguous
)

func (t Template) relationTo(other Template) relation {
	if !mayOverlap(t.table, other.table) {
		return disjoint
	}
	const claim = '{' // it cannot occur in a text
	a, b := strings.Join(t.texts, string(claim)), strings.Join(other.texts, string(claim))
	for i := range min(len(a), len(b)) {
		switch {
		case a[i] == b[i]:
		case a[i] == claim && isEncoded(b[i]), b[i] == claim && isEncoded(a[i]):
			return ambiguous
		default:
			return disjoint
		}
	}
	return nested
}

// mayOverlap reports whether some table could match both patterns. If both have wildcards, it compares
// only the text before the first one.
func mayOverlap(a, b string) bool {
	const wildcards = "*?["
	i, j := strings.IndexAny(a, wildcards), strings.IndexAny(b, wildcards)
	if i >= 0 && j >= 0 {
		return a[:min(i, j)] == b[:min(i, j)]
	}
	if i < 0 {
		a, b = b, a
	}
	matches, _ := path.Match(a, b) // a bad pattern is refused elsewhere
	return matches
}
