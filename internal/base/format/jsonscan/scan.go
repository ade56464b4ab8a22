// Package jsonscan validates and measures a JSON text in one pass, without decoding it.
//
// It accepts what encoding/json accepts: RFC 8259, but with any bytes above ASCII in strings. It does not say what is
// wrong with a text. That is rare, so callers ask encoding/json then.
//
// An edit has two texts that differ in a few bytes, its value and its base. [Compare] scans the value, and of the base
// only the parts that differ (compare.go).
package jsonscan

import (
	"encoding/binary"
	"math/bits"
	"unicode/utf8"
)

// MaxDepth is the limit of encoding/json on the nesting of arrays and objects.
const MaxDepth = 10_000

// invalid takes the place of an offset after a syntax error.
const invalid = -1

// Summary describes a valid text.
type Summary struct {
	// Depth is the deepest nesting of arrays and objects.
	Depth int
	// NumValues counts the members and elements at all levels. An empty array or object counts as if it had one.
	NumValues int
	// MaxDigits is the longest run of digits in a number.
	MaxDigits int
	// HasInvalidUTF8 reports a string in another encoding.
	HasInvalidUTF8 bool
}

// Valid is json.Valid, but several times as fast.
func Valid(text []byte) bool {
	_, isValid := Scan(text, MaxDepth)
	return isValid
}

// Scan reports whether a text is JSON with at most maxDepth levels. Only then does the summary mean anything.
func Scan(text []byte, maxDepth int) (_ Summary, isValid bool) {
	s := scanner{text: trimSpace(text), maxDepth: maxDepth}
	end := s.value(0, 0)
	return s.summary, end == len(s.text)
}

// scanner has a method for each rule of the grammar. It takes the offset of the rule's first byte, and returns the
// offset after its last one, or invalid.
type scanner struct {
	text     []byte
	maxDepth int
	summary  Summary
	// ignoresEncoding saves the time for Summary.HasInvalidUTF8.
	ignoresEncoding bool
}

// byteAt returns 0, which no rule accepts, for an offset outside the text.
func (s *scanner) byteAt(at int) byte {
	if uint(at) < uint(len(s.text)) {
		return s.text[at]
	}
	return 0
}

// value scans a value that is inside depth arrays and objects.
func (s *scanner) value(at, depth int) int {
	switch s.byteAt(at) {
	case '"':
		return s.quoted(at)
	case '{', '[':
		return s.container(at, depth)
	case 't':
		return s.literal(at, "true")
	case 'f':
		return s.literal(at, "false")
	case 'n':
		return s.literal(at, "null")
	default:
		return s.number(at)
	}
}

func (s *scanner) container(start, depth int) int {
	closing := closingOf(s.text[start])
	at, hasChild := s.open(start, depth, closing)
	for hasChild {
		if closing == '}' {
			at = s.colon(s.name(at))
		}
		at, hasChild = s.separator(s.value(at, depth+1), closing)
	}
	return at
}

func closingOf(opening byte) byte {
	if opening == '{' {
		return '}'
	}
	return ']'
}

// open scans an opening bracket. It returns the offset of the first child, or else the end of the container.
func (s *scanner) open(at, depth int, closing byte) (_ int, hasChild bool) {
	if depth == s.maxDepth {
		return invalid, false
	}
	s.summary.Depth = max(s.summary.Depth, depth+1)
	s.summary.NumValues++
	at = s.space(at + 1)
	if s.byteAt(at) == closing {
		return at + 1, false
	}
	return at, true
}

// separator scans what follows a child. It returns the offset of the next child, or else the end of the container.
func (s *scanner) separator(at int, closing byte) (_ int, hasChild bool) {
	at = s.space(at)
	switch s.byteAt(at) {
	case ',':
		s.summary.NumValues++
		return s.space(at + 1), true
	case closing:
		return at + 1, false
	default:
		return invalid, false
	}
}

func (s *scanner) name(at int) int {
	if s.byteAt(at) != '"' {
		return invalid
	}
	return s.quoted(at)
}

// colon scans a colon, and the space around it.
func (s *scanner) colon(at int) int {
	at = s.space(at)
	if s.byteAt(at) != ':' {
		return invalid
	}
	return s.space(at + 1)
}

func (s *scanner) space(at int) int {
	for isSpace(s.byteAt(at)) {
		at++
	}
	return at
}

func (s *scanner) literal(at int, word string) int {
	if end := at + len(word); end <= len(s.text) && string(s.text[at:end]) == word {
		return end
	}
	return invalid
}

func (s *scanner) number(at int) int {
	if s.byteAt(at) == '-' {
		at++
	}
	hasLeadingZero := s.byteAt(at) == '0' && isDigit(s.byteAt(at+1))
	if hasLeadingZero {
		return invalid
	}
	at = s.digits(at)
	if s.byteAt(at) == '.' {
		at = s.digits(at + 1)
	}
	if c := s.byteAt(at); c != 'e' && c != 'E' {
		return at
	}
	if sign := s.byteAt(at + 1); sign == '+' || sign == '-' {
		at++
	}
	return s.digits(at + 1)
}

func (s *scanner) digits(start int) int {
	end := start
	for isDigit(s.byteAt(end)) {
		end++
	}
	if end == start {
		return invalid
	}
	s.summary.MaxDigits = max(s.summary.MaxDigits, end-start)
	return end
}

func (s *scanner) quoted(at int) int {
	at = s.characters(at + 1)
	if s.byteAt(at) != '"' {
		return invalid
	}
	return at + 1
}

// characters scans the inside of a string, up to a quote or the end of the text.
func (s *scanner) characters(at int) int {
	for at != invalid {
		at = skipPlain(s.text, at)
		switch c := s.byteAt(at); {
		case c == '"', at == len(s.text):
			return at
		case c == '\\':
			at = s.escape(at)
		case c >= utf8.RuneSelf:
			at = s.nonASCII(at)
		default:
			return invalid // a control character
		}
	}
	return invalid
}

const ones, wordBytes = 0x0101010101010101, 8

// markSpecial sets the high bit of each quote, backslash and control character among the ASCII bytes of a word.
func markSpecial(word uint64) uint64 {
	quotes, backslashes, controls := (word^ones*'"')-ones, (word^ones*'\\')-ones, word-ones*' '
	return quotes | backslashes | controls
}

// skipPlain skips the ASCII that stands for itself in a string. It tests eight bytes at once, as in "Determine if a
// word has a byte less than n" of Bit Twiddling Hacks. A borrow can mark a plain byte, but only after one that is not.
func skipPlain(text []byte, at int) int {
	for ; at+wordBytes <= len(text); at += wordBytes {
		word := binary.LittleEndian.Uint64(text[at : at+wordBytes])
		if marks := (markSpecial(word) | word) & (ones * utf8.RuneSelf); marks != 0 {
			return at + bits.TrailingZeros64(marks)/8
		}
	}
	for at < len(text) && isPlain(text[at]) {
		at++
	}
	return at
}

// maxEscapeBytes is the length of an escape such as \u00e9.
const maxEscapeBytes = 6

func (s *scanner) escape(at int) int {
	switch s.byteAt(at + 1) {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		return at + 2
	case 'u':
		for i := 2; i < maxEscapeBytes; i++ {
			if !isHexDigit(s.byteAt(at + i)) {
				return invalid
			}
		}
		return at + maxEscapeBytes
	default:
		return invalid
	}
}

// skipUnescaped is skipPlain that also skips the bytes above ASCII, but may leave the last seven of the text.
func skipUnescaped(text []byte, at int) int {
	for ; at+wordBytes <= len(text); at += wordBytes {
		word := binary.LittleEndian.Uint64(text[at : at+wordBytes])
		if marks := markSpecial(word) &^ word & (ones * utf8.RuneSelf); marks != 0 {
			return at + bits.TrailingZeros64(marks)/8
		}
	}
	return at
}

func (s *scanner) nonASCII(start int) int {
	if s.ignoresEncoding {
		return skipUnescaped(s.text, start+1)
	}
	end := start
	for s.byteAt(end) >= utf8.RuneSelf {
		_, size := utf8.DecodeRune(s.text[end:])
		if size == 1 {
			s.summary.HasInvalidUTF8 = true
		}
		end += size
	}
	return end
}

// trimSpace removes fewer kinds of space than bytes.TrimSpace does.
func trimSpace(text []byte) []byte {
	for len(text) > 0 && isSpace(text[0]) {
		text = text[1:]
	}
	for len(text) > 0 && isSpace(text[len(text)-1]) {
		text = text[:len(text)-1]
	}
	return text
}

func isSpace(c byte) bool    { return c <= ' ' && (c == ' ' || c == '\n' || c == '\t' || c == '\r') }
func isDigit(c byte) bool    { return '0' <= c && c <= '9' }
func isHexDigit(c byte) bool { return isDigit(c) || 'a' <= c && c <= 'f' || 'A' <= c && c <= 'F' }
func isPlain(c byte) bool    { return ' ' <= c && c < utf8.RuneSelf && c != '"' && c != '\\' }
