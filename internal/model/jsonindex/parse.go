package jsonindex

import (
	"bytes"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/kvnode/kvnode/internal/base/format/jsonscan"
)

// find returns the value at a path, or nil if there is none or the document is not JSON. Of
// several members with one name, the last counts.
func find(document []byte, path Path) []byte {
	return jsonscan.Find(document, path, func(quoted []byte, name string) bool { return string(unquote(quoted)) == name })
}

// escape decodes the escape sequence at the start of b. The size is 0 if there is none.
func escape(b []byte) (r rune, size int) {
	if len(b) < 2 || b[0] != '\\' {
		return 0, 0
	}
	if i := strings.IndexByte(`"\/bfnrt`, b[1]); i >= 0 {
		return rune("\"\\/\b\f\n\r\t"[i]), 2
	}
	if b[1] != 'u' || len(b) < len(`\u0000`) {
		return 0, 0
	}
	n, err := strconv.ParseUint(string(b[2:6]), 16, 16)
	if err != nil {
		return 0, 0
	}
	return rune(n), len(`\u0000`)
}

// unquote returns the text of a well-formed string. Each byte that is not UTF-8, and each half of a
// surrogate pair that stands alone, becomes U+FFFD.
func unquote(quoted []byte) []byte {
	rest := quoted[1 : len(quoted)-1]
	if bytes.IndexByte(rest, '\\') < 0 && utf8.Valid(rest) {
		return rest
	}
	text := make([]byte, 0, len(rest))
	for len(rest) > 0 {
		r, size := escape(rest)
		if size == 0 {
			r, size = utf8.DecodeRune(rest)
		}
		if rest = rest[size:]; utf16.IsSurrogate(r) {
			second, size := escape(rest)
			if r = utf16.DecodeRune(r, second); r != utf8.RuneError {
				rest = rest[size:]
			}
		}
		text = utf8.AppendRune(text, r)
	}
	return text
}
