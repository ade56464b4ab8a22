package backend

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/big"
	"unicode/utf8"

	"github.com/kvnode/kvnode/kv"
)

var (
	errGlobBackslash = errors.New("it ends in a backslash; write \\\\ for one")
	errGlobBracket   = errors.New("'[' without ']'; write \\[ for the bracket itself")
	errGlobRange     = errors.New("a range in brackets goes from low to high")
)

// Matcher is a compiled kv.Pattern. The zero Matcher is not usable; see Compile.
type Matcher struct {
	key     glob
	jsonKey func([]byte) bool // nil for any key
	value   func([]byte) bool
	deleted bool
}

// Compile compiles a pattern. The error wraps kv.ErrBadPattern.
func Compile(p kv.Pattern) (Matcher, error) {
	if p.Key == "" {
		p.Key = "*"
	}
	key, err := parseGlob(p.Key)
	if err != nil {
		return Matcher{}, err
	}
	m := Matcher{key: key, deleted: p.Deleted}
	if m.value, err = compileValue(p.Value); err == nil && p.JSONKey != "" {
		m.jsonKey, err = compileJSON(p.JSONKey)
	}
	return m, err
}

// Prefix returns a prefix that all selected keys share.
func (m Matcher) Prefix() string { return m.key.prefix() }

// MatchKey reports whether the pattern selects the key.
func (m Matcher) MatchKey(key string) bool {
	return m.key.match(key) && (m.jsonKey == nil || m.jsonKey([]byte(key)))
}

// MatchValue reports whether the pattern selects the value.
func (m Matcher) MatchValue(value []byte) bool { return m.value(value) }

// Deleted returns the pattern's Deleted field.
func (m Matcher) Deleted() bool { return m.deleted }

func compileValue(pattern string) (func([]byte) bool, error) {
	switch {
	case pattern == "":
		return func([]byte) bool { return true }, nil
	case pattern[0] == '{', pattern[0] == '[' && json.Valid([]byte(pattern)):
		return compileJSON(pattern)
	}
	g, err := parseGlob(pattern)
	if err != nil {
		return nil, err
	}
	return func(value []byte) bool { return g.match(string(value)) }, nil
}

func compileJSON(pattern string) (func([]byte) bool, error) {
	if !utf8.ValidString(pattern) { // encoding/json would make all invalid bytes equal
		return nil, fmt.Errorf("%w %q: JSON is UTF-8; match other bytes with a glob", kv.ErrBadPattern, pattern)
	}
	want, err := parseJSON([]byte(pattern))
	if err != nil {
		return nil, fmt.Errorf("%w %q: not JSON: %w", kv.ErrBadPattern, pattern, err)
	}
	return func(value []byte) bool {
		have, err := parseJSON(value)
		return err == nil && jsonMatches(want, have)
	}, nil
}

func parseJSON(b []byte) (any, error) {
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil {
		return nil, fmt.Errorf("decode: %w", err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("more than one value")
	}
	return v, nil
}

// jsonMatches reports whether have matches the pattern want. The string "_" matches anything, an
// object may have extra members, and an array must match element by element.
func jsonMatches(want, have any) bool {
	switch w := want.(type) {
	case string:
		return w == "_" || w == have
	case map[string]any:
		h, ok := have.(map[string]any)
		return ok && objectMatches(w, h)
	case []any:
		h, ok := have.([]any)
		return ok && listMatches(w, h)
	case json.Number:
		h, ok := have.(json.Number)
		return ok && sameNumber(w, h)
	}
	return want == have
}

func objectMatches(want, have map[string]any) bool {
	for name, w := range want {
		h, ok := have[name]
		if !ok || !jsonMatches(w, h) {
			return false
		}
	}
	return true
}

func listMatches(want, have []any) bool {
	if len(want) != len(have) {
		return false
	}
	for i := range want {
		if !jsonMatches(want[i], have[i]) {
			return false
		}
	}
	return true
}

// maxExponentText is the length up to which numbers are compared by value. Longer ones are compared
// as text, to bound the cost.
const maxExponentText = 40

func sameNumber(a, b json.Number) bool {
	if a == b {
		return true
	}
	if len(a) > maxExponentText || len(b) > maxExponentText {
		return false
	}
	x, _, errX := big.ParseFloat(string(a), 10, 256, big.ToNearestEven)
	y, _, errY := big.ParseFloat(string(b), 10, 256, big.ToNearestEven)
	return errX == nil && errY == nil && x.Cmp(y) == 0
}
