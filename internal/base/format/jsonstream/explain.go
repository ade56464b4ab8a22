package jsonstream

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

var (
	errTruncated = errors.New("the text ends inside a JSON value: the file is truncated, or a closing bracket or quote is missing")
	errNoComma   = errors.New("a comma is missing before this element of the array")
)

// Explain locates the syntax error in text, which starts with an invalid JSON value, and adds
// advice on how to fix it. before is the text that precedes the value.
func Explain(before string, text []byte, err error) (at int, explained error) {
	syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(json.RawMessage)))
	switch {
	case !ok || syntax.Offset < 1:
		return 0, err
	case strings.HasPrefix(syntax.Error(), "unexpected end"):
		return len(text), errTruncated
	}
	at = int(syntax.Offset) - 1
	char, size := utf8.DecodeRune(text[at:])
	what := syntax.Error()
	if size > 1 { // package json reports only the first byte
		what = fmt.Sprintf("invalid character %q", char)
	}
	if advice := adviceOn(char, before+string(text[:at]), what); advice != "" {
		what += ": " + advice
	}
	return at, errors.New(what)
}

// adviceOn suggests a fix for an unexpected character. before is the preceding text, and what is
// the message from package json.
func adviceOn(char rune, before, what string) string {
	before = strings.TrimRight(before, " \t\r\n")
	switch {
	case strings.Contains(what, "in string"):
		if char < ' ' {
			return "a quote is missing, or a line break inside a string is not written as \\n"
		}
		return "write a backslash inside a string as \\\\"
	case strings.ContainsRune("'‘’‚“”„«»´", char):
		return "strings need straight double quotes"
	case char == '/' || char == '#':
		return "JSON has no comments: remove it"
	case (char == '}' || char == ']') && strings.HasSuffix(before, ","):
		return "remove the comma before it"
	case char == ',':
		return "separate values without commas, or enclose them in [ and ]"
	case (char == 'N' || char == 'I') && strings.Contains(what, "beginning of value") && before != "":
		return "JSON has neither NaN nor Infinity, and text needs quotes"
	case char == '\ufeff':
		return "this is a byte order mark inside the text, perhaps from concatenating files: remove it"
	case unicode.IsSpace(char) || char == 0:
		return "it looks like a space but is not one: replace it"
	case before != "":
	case char == '}' || char == ']':
		return "there is no matching opening bracket"
	default:
		return "this is not JSON"
	}
	return ""
}
