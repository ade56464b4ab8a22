package value

// The JSON of whole hashes and sets.
//
// Reads show a byte that is not UTF-8 as U+FFFD. A handler could then neither tell two such fields apart
// nor return them. It gets the byte 0xNN as the unpaired surrogate \udcNN instead, as in Python's
// "surrogateescape" (PEP 383), and a verdict may use the same form.

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

const (
	// byteSurrogates is added to a byte that is not UTF-8.
	byteSurrogates = 0xdc00
	escapeBytes    = len(`\u0000`)
)

var (
	errNotHash = errors.New("a hash is a JSON object of strings or numbers")
	errNotSet  = errors.New("a set is a JSON array of strings or numbers")
)

// writeExactly is like writeString, but escapes the bytes that are not UTF-8.
func writeExactly(out *bytes.Buffer, encoder *json.Encoder, text []byte) {
	if utf8.Valid(text) {
		writeString(out, encoder, text)
		return
	}
	out.WriteByte('"')
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(out, `\u%04x`, byteSurrogates+int(text[0]))
		case r < ' ' || r == '"' || r == '\\':
			fmt.Fprintf(out, `\u%04x`, r)
		default:
			out.Write(text[:size])
		}
		text = text[size:]
	}
	out.WriteByte('"')
}

// Quote returns any bytes as a JSON string.
func Quote(text []byte) []byte {
	var out bytes.Buffer
	writeExactly(&out, json.NewEncoder(&out), text)
	return out.Bytes()
}

// Unquote is the inverse of Quote.
func Unquote(quoted []byte) (text []byte, ok bool) {
	if !json.Valid(quoted) || quoted[0] != '"' {
		return nil, false
	}
	text, _, ok = cutScalar(append(slices.Clip(quoted), ','))
	return append([]byte{}, text...), ok
}

// parseCollection returns a bare hash or set, which does not exist if it is empty. Of a repeated name the
// last value counts.
func parseCollection(text []byte, kind Kind) (Value, error) {
	opening, invalid := byte('{'), errNotHash
	if kind == Set {
		opening, invalid = '[', errNotSet
	}
	var compact bytes.Buffer
	if json.Compact(&compact, text) != nil || compact.Bytes()[0] != opening {
		return Value{}, invalid
	}
	v := Value{Kind: kind, fields: &collection{}}
	for rest := compact.Bytes()[1:]; len(rest) > 1; {
		var name, field []byte
		var ok bool
		if name, rest, ok = cutScalar(rest); ok && kind == Hash {
			field, rest, ok = cutScalar(rest)
		}
		if !ok {
			return Value{}, invalid
		}
		v.writeField(Author{}, 0, name, NewString(field))
	}
	return v, nil
}

// cutScalar reads a string or a number from the inside of valid and compact JSON, and the separator after it.
func cutScalar(b []byte) (text, rest []byte, ok bool) {
	if b[0] == '-' || '0' <= b[0] && b[0] <= '9' {
		end := bytes.IndexAny(b, ",]}")
		return b[:end], b[end+1:], true
	}
	if b[0] != '"' {
		return nil, nil, false
	}
	for b, ok = b[1:], true; ok; {
		i := bytes.IndexAny(b, `"\`)
		if text = append(text, b[:i]...); b[i] == '"' {
			return text, b[i+2:], true
		}
		text, b, ok = cutEscape(text, b[i:])
	}
	return nil, nil, false
}

// cutEscape appends what the escape sequence at the start of b stands for.
func cutEscape(text, b []byte) (_, rest []byte, ok bool) {
	const escapes, meanings = `"\/bfnrt`, "\"\\/\b\f\n\r\t"
	if i := bytes.IndexByte([]byte(escapes), b[1]); i >= 0 {
		return append(text, meanings[i]), b[2:], true
	}
	r, rest := codeUnit(b), b[escapeBytes:]
	switch {
	case !utf16.IsSurrogate(r):
		return utf8.AppendRune(text, r), rest, true
	case r >= byteSurrogates+utf8.RuneSelf && r <= byteSurrogates+0xff:
		return append(text, byte(r-byteSurrogates)), rest, true
	case !bytes.HasPrefix(rest, []byte(`\u`)):
		return nil, nil, false
	}
	r = utf16.DecodeRune(r, codeUnit(rest))
	return utf8.AppendRune(text, r), rest[escapeBytes:], r != utf8.RuneError
}

func codeUnit(escape []byte) rune {
	n, _ := strconv.ParseUint(string(escape[2:escapeBytes]), 16, 16) // the JSON is valid
	return rune(n)
}

// checkNoBytesAreLost refuses a verdict in which U+FFFD seems to have taken the place of bytes of a side.
// That happens if it was copied from a read, or has passed through a JSON library that replaces surrogates.
func checkNoBytesAreLost(verdict *Value, sides []Value) error {
	isReplaced := func(text []byte) bool { return bytes.Contains(text, []byte("\uFFFD")) }
	hasBytes, isGenuine := false, map[string]bool{}
	for i := range sides {
		for text := range sides[i].namesAndTexts {
			if hasBytes = hasBytes || !utf8.Valid(text); isReplaced(text) {
				isGenuine[string(text)] = true
			}
		}
	}
	for text := range verdict.namesAndTexts {
		if hasBytes && isReplaced(text) && !isGenuine[string(text)] {
			return fmt.Errorf(`%.40q has U+FFFD where a version has bytes that are not UTF-8: write the byte 0xff as \udcff, or pick a version`, text)
		}
	}
	return nil
}

func (v *Value) namesAndTexts(yield func([]byte) bool) {
	for name, text := range v.Fields() {
		if !yield(name) || !yield(text) {
			return
		}
	}
}
