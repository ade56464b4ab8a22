package jsonstream

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"
)

var (
	errTruncated = errors.New("the text ends inside a JSON value: the file is truncated, or a closing bracket or quote is missing")
	errNoComma   = errors.New("a comma is missing before this element of the array")
)

// Explain locates the mistake in a text that should be one JSON value, and adds advice on how to fix it. It returns no error for a valid text.
func Explain(text []byte) (at int, explained error) {
	d := newDecoder(bytes.NewReader(text))
	_, err := d.ReadValue()
	if rest := trimSpace(text[d.InputOffset():]); err == nil && len(rest) > 0 {
		at = len(text) - len(rest)
		char, _ := utf8.DecodeRune(rest)
		return at, explain(fmt.Errorf("invalid character %q after the end of the value", char), text, at, false)
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return len(text), errTruncated
	}
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return int(syntax.ByteOffset), explain(syntax.Err, text, int(syntax.ByteOffset), false)
	}
	return 0, err
}

// explain adds advice to the mistake at text[at]. isInside says that text begins inside an object or array.
func explain(mistake error, text []byte, at int, isInside bool) error {
	before := bytes.TrimRight(text[:at], space)
	advice := adviceOn(mistake.Error(), before, text[at:], isInside || len(before) > 0)
	if advice == "" {
		return mistake
	}
	what, _, _ := strings.Cut(mistake.Error(), " (expecting")
	return errors.New(what + ": " + advice)
}

// adviceOn suggests a fix for the unexpected character with which rest begins. what is the decoder's message.
func adviceOn(what string, before, rest []byte, isInside bool) string {
	char, size := utf8.DecodeRune(rest)
	next, _ := utf8.DecodeRune(trimSpace(rest[size:]))
	switch {
	case strings.Contains(what, "in string"):
		if char == '\t' {
			return "write a tab inside a string as \\t"
		}
		if char < ' ' {
			return "a quote is missing, or a line break inside a string is not written as \\n"
		}
		return "write a backslash inside a string as \\\\"
	case strings.ContainsRune("'‘’‚“”„«»´", char):
		return "strings need straight double quotes"
	case char == '/' || char == '#':
		return "JSON has no comments: remove it"
	case isClosing(char) && bytes.HasSuffix(before, []byte(",")):
		return "remove the comma before it"
	case char == ',' && isClosing(next):
		return "remove this comma before the closing bracket"
	case char == ',':
		return "separate values without commas, or enclose them in [ and ]"
	case (char == 'N' || char == 'I') && strings.Contains(what, "start of value") && isInside:
		return "JSON has neither NaN nor Infinity, and text needs quotes"
	case char == '\ufeff':
		return "this is a byte order mark inside the text, perhaps from concatenating files: remove it"
	case unicode.IsSpace(char) || char == 0:
		return "it looks like a space but is not one: replace it"
	case isInside:
	case isClosing(char):
		return "there is no matching opening bracket"
	default:
		return "this is not JSON"
	}
	return ""
}

func isClosing(char rune) bool { return char == '}' || char == ']' }
