package jsonchanges

import (
	"bytes"
	"strings"

	"github.com/kvnode/kvnode/plugins/abi"
)

const (
	// maxDepth is the limit of json-merge on the nesting of arrays and objects.
	maxDepth = 100

	// A comparison scans a changed container again at each level that it descends. To bound that, the ends of
	// containers are cached at every cachedLevels-th level, if they have at least minCachedBytes.
	cachedLevels   = 8
	minCachedBytes = 64

	// malformed is the position that follows a syntax error. It is outside every text, so scanning on from there fails too.
	malformed = -1
)

// scanner checks a text against RFC 8259. Calling package jsonscan for its scalars would take a third longer.
// Like json-merge, it accepts strings that are not UTF-8. Its methods get the
// position of what they are named after, and return the position after it. depth counts the enclosing containers.
type scanner struct {
	text []byte
	ends map[int]int // by the position of the opening bracket
}

// member is a member of an object. Its name includes the quotes.
type member struct{ name, value abi.Span }

func span(start, end int) abi.Span { return abi.Span{Offset: uint32(start), Len: uint32(end - start)} }

// peek returns the byte at a position, or 0 outside the text.
func (s *scanner) peek(at int) byte {
	if uint(at) < uint(len(s.text)) {
		return s.text[at]
	}
	return 0
}

func (s *scanner) space(at int) int {
	for ; uint(at) < uint(len(s.text)); at++ {
		if c := s.text[at]; c > ' ' || c != ' ' && c != '\n' && c != '\t' && c != '\r' {
			break
		}
	}
	return at
}

func (s *scanner) value(at, depth int) int {
	switch s.peek(at) {
	case '"':
		return s.quoted(at)
	case '{', '[':
		if depth%cachedLevels == cachedLevels-1 {
			return s.cachedContainer(at, depth)
		}
		return s.container(at, depth)
	case 't':
		return s.literal(at, "true")
	case 'f':
		return s.literal(at, "false")
	case 'n':
		return s.literal(at, "null")
	}
	return s.number(at)
}

// valueLike is value, but only compares bytes if the text repeats known, which is empty or a valid value at that depth.
func (s *scanner) valueLike(known []byte, at, depth int) int {
	// A number does not show where it ends: 12 also begins 123.
	if len(known) > 0 && !isNumber(known) && at != malformed && bytes.HasPrefix(s.text[at:], known) {
		return at + len(known)
	}
	return s.value(at, depth)
}

func (s *scanner) cachedContainer(at, depth int) int {
	if end, ok := s.ends[at]; ok {
		return end
	}
	end := s.container(at, depth)
	if end-at >= minCachedBytes {
		if s.ends == nil {
			s.ends = map[int]int{}
		}
		s.ends[at] = end
	}
	return end
}

func (s *scanner) container(at, depth int) int {
	if depth == maxDepth {
		return malformed
	}
	closing := byte(']')
	if s.text[at] == '{' {
		closing = '}'
	}
	at = s.space(at + 1)
	if s.peek(at) == closing {
		return at + 1
	}
	for {
		if closing == '}' {
			at = s.space(s.expect(':', s.space(s.quoted(at))))
		}
		at = s.space(s.value(at, depth+1))
		if s.peek(at) != ',' {
			return s.expect(closing, at)
		}
		at = s.space(at + 1)
	}
}

// object also returns the members. It expects them to repeat those of a similar object in another text.
func (s *scanner) object(at, depth int, other []byte, similar []member) (members []member, end int) {
	at = s.space(at + 1)
	if s.peek(at) == '}' {
		return nil, at + 1
	}
	const usualMembers = 8
	members = make([]member, 0, max(len(similar), usualMembers))
	for {
		var known []byte
		if len(members) < len(similar) {
			known = similar[len(members)].value.In(other)
		}
		nameEnd := s.quoted(at)
		start := s.space(s.expect(':', s.space(nameEnd)))
		end = s.valueLike(known, start, depth+1)
		members = append(members, member{span(at, nameEnd), span(start, end)})
		at = s.space(end)
		if s.peek(at) != ',' {
			return members, s.expect('}', at)
		}
		at = s.space(at + 1)
	}
}

// element returns the element of a valid array that follows the bracket or comma at a position, and the position
// of the next such separator. The span is empty at the array's end.
func (s *scanner) element(known []byte, separator, depth int) (_ abi.Span, next int) {
	start := s.space(separator + 1)
	if s.peek(separator) == ']' || s.peek(start) == ']' {
		return abi.Span{}, separator
	}
	end := s.valueLike(known, start, depth)
	return span(start, end), s.space(end)
}

func (s *scanner) expect(c byte, at int) int {
	if s.peek(at) != c {
		return malformed
	}
	return at + 1
}

func (s *scanner) literal(at int, word string) int {
	if !bytes.HasPrefix(s.text[at:], []byte(word)) {
		return malformed
	}
	return at + len(word)
}

func (s *scanner) quoted(at int) int {
	text := s.text
	for at = s.expect('"', at); uint(at) < uint(len(text)); at++ {
		switch c := text[at]; {
		case c > '\\':
			// Most bytes are lower-case letters, which need no further test.
		case c == '"':
			return at + 1
		case c < ' ':
			return malformed
		case c == '\\':
			_, size := escape(text[at:])
			if size == 0 {
				return malformed
			}
			at += size - 1
		}
	}
	return malformed
}

func (s *scanner) number(at int) int {
	if s.peek(at) == '-' {
		at++
	}
	if s.peek(at) == '0' {
		at++
	} else {
		at = s.digits(at)
	}
	if s.peek(at) == '.' {
		at = s.digits(at + 1)
	}
	if c := s.peek(at); c != 'e' && c != 'E' {
		return at
	}
	if strings.IndexByte("+-", s.peek(at+1)) >= 0 {
		at++
	}
	return s.digits(at + 1)
}

func (s *scanner) digits(start int) int {
	at := start
	for s.peek(at)-'0' <= 9 {
		at++
	}
	if at == start {
		return malformed
	}
	return at
}
