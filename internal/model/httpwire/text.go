package httpwire

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
	"unsafe"
)

// text is a JSON string that decodes to exactly the bytes that were sent. encoding/json would
// silently replace invalid Unicode with U+FFFD.
type text string

// UnmarshalJSON refuses strings that cannot be decoded without changing them.
func (t *text) UnmarshalJSON(raw []byte) error {
	if len(raw) == 0 || raw[0] != '"' {
		return fmt.Errorf("%w: %.20s is not a string: put it in quotes", ErrBadRequest, raw)
	}
	if content, isPlain := ParsePlainString(raw); isPlain {
		*t = text(AsString(content))
		return nil
	}
	if !utf8.Valid(raw) || hasLoneSurrogate(AsString(raw)) {
		return fmt.Errorf("%w: a string is not valid Unicode: send arbitrary bytes in the field that ends in _base64", ErrBadRequest)
	}
	var s string
	if err := json.Unmarshal(raw, &s); err != nil {
		return fmt.Errorf("%w: %w", ErrBadRequest, err)
	}
	*t = text(s)
	return nil
}

// hasLoneSurrogate reports whether a well-formed JSON string has a \u escape for half of a
// surrogate pair.
func hasLoneSurrogate(s string) bool {
	for {
		at := strings.IndexByte(s, '\\')
		if at < 0 || at+1 >= len(s) {
			return false
		}
		s = s[at:]
		unit, ok := escapedUnit(s)
		switch {
		case !ok:
			s = s[2:]
		case !utf16.IsSurrogate(unit):
			s = s[6:]
		default:
			low, _ := escapedUnit(s[6:])
			if utf16.DecodeRune(unit, low) == utf8.RuneError {
				return true
			}
			s = s[12:]
		}
	}
}

// escapedUnit reads the UTF-16 unit of an escape like \ud83d at the beginning of s.
func escapedUnit(s string) (rune, bool) {
	if len(s) < 6 || s[0] != '\\' || s[1] != 'u' {
		return 0, false
	}
	var unit rune
	for _, c := range []byte(s[2:6]) {
		unit = unit<<4 | rune(hexDigit(c))
	}
	return unit, true
}

func hexDigit(c byte) byte {
	switch {
	case c <= '9':
		return c - '0'
	case c <= 'F':
		return c - 'A' + 10
	default:
		return c - 'a' + 10
	}
}

// splitBytes returns b as the text field if it is valid UTF-8, and otherwise as the base64 field.
// Both are nil for nil. The result shares the bytes.
func splitBytes(b []byte) (*text, []byte) {
	if b == nil {
		return nil, nil
	}
	if !utf8.Valid(b) {
		return nil, b
	}
	return new(text(AsString(b))), nil
}

// AsString converts without a copy. b must not change while the string is in use.
func AsString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// joinBytes is the inverse of splitBytes. The result is nil if both fields are absent.
func joinBytes(field string, t *text, b64 []byte) ([]byte, error) {
	switch {
	case t != nil && b64 != nil:
		return nil, fmt.Errorf("%w: give %s or %s_base64, not both", ErrBadRequest, field, field)
	case t != nil:
		return []byte(*t), nil
	default:
		return b64, nil
	}
}

// needsNoEscape reports whether s is ASCII that can be quoted without escapes, in both JSON and Go.
func needsNoEscape(s string) bool {
	for _, c := range []byte(s) {
		if c < ' ' || c > '~' || c == '"' || c == '\\' {
			return false
		}
	}
	return true
}

// Quote is strconv.Quote with a fast path.
func Quote(s string) string {
	if needsNoEscape(s) {
		return `"` + s + `"`
	}
	return strconv.Quote(s)
}

// EncodeJSON encodes v on one line, without escaping '<', '>' and '&'.
func EncodeJSON(v any) ([]byte, error) {
	var buf bytes.Buffer
	encoder := json.NewEncoder(&buf)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v); err != nil {
		return nil, fmt.Errorf("encode json: %w", err)
	}
	return buf.Bytes(), nil
}

// OrEmpty turns a nil slice into an empty one, which JSON encodes as [] and not null.
func OrEmpty[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}
