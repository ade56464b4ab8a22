package jsonchanges

import (
	"bytes"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// isSameScalar reports whether two valid values are strings or numbers with the same meaning.
func isSameScalar(a, b []byte) bool {
	if a[0] == '"' && b[0] == '"' {
		return bytes.Equal(unquote(a), unquote(b))
	}
	return isNumber(a) && isNumber(b) && decimalOf(string(a)) == decimalOf(string(b))
}

func isNumber(value []byte) bool { return value[0] == '-' || value[0]-'0' <= 9 }

// decimal is a number as its significant digits and a power of ten.
type decimal struct {
	isNegative bool
	digits     string
	exponent   int64
}

func decimalOf(number string) decimal {
	mantissa, isNegative := strings.CutPrefix(number, "-")
	power := "0"
	if i := strings.IndexAny(mantissa, "eE"); i >= 0 {
		mantissa, power = mantissa[:i], mantissa[i+1:]
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	padded := strings.TrimLeft(whole+fraction, "0")
	digits := strings.TrimRight(padded, "0")
	if digits == "" {
		return decimal{}
	}
	exponent, err := strconv.ParseInt(power, 10, 32)
	if err != nil {
		return decimal{digits: number} // with such an exponent, it equals only its own spelling
	}
	return decimal{isNegative, digits, exponent + int64(len(padded)-len(digits)-len(fraction))}
}

// escape decodes the escape sequence at the start of b. The size is 0 if there is none.
func escape(b []byte) (r rune, size int) {
	const unicodeBytes = len(`\u0000`)
	if len(b) < 2 || b[0] != '\\' {
		return 0, 0
	}
	if i := strings.IndexByte(`"\/bfnrt`, b[1]); i >= 0 {
		return rune("\"\\/\b\f\n\r\t"[i]), 2
	}
	if b[1] != 'u' || len(b) < unicodeBytes {
		return 0, 0
	}
	n, err := strconv.ParseUint(string(b[2:unicodeBytes]), 16, 16)
	if err != nil {
		return 0, 0
	}
	return rune(n), unicodeBytes
}

// unquote returns the bytes of a valid string. Unlike encoding/json, it replaces nothing by U+FFFD, which would make
// different strings equal. Half of a surrogate pair gets the three bytes of its code point.
func unquote(quoted []byte) []byte {
	rest := quoted[1 : len(quoted)-1]
	var text []byte
	for i := bytes.IndexByte(rest, '\\'); i >= 0; i = bytes.IndexByte(rest, '\\') {
		text = append(text, rest[:i]...)
		r, size := escape(rest[i:])
		rest = rest[i+size:]
		second, size := escape(rest)
		switch pair := utf16.DecodeRune(r, second); {
		case pair != utf8.RuneError:
			text = utf8.AppendRune(text, pair)
			rest = rest[size:]
		case utf16.IsSurrogate(r):
			text = append(text, 0xe0|byte(r>>12), 0x80|byte(r>>6)&0x3f, 0x80|byte(r)&0x3f)
		default:
			text = utf8.AppendRune(text, r)
		}
	}
	if text == nil {
		return rest
	}
	return append(text, rest...)
}
