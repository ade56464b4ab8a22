package jsonindex

import (
	"bytes"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// maxDepth is how deeply arrays and objects may be nested in a document.
const maxDepth = 10_000

// parser checks a document against the grammar of RFC 8259 in one pass, and remembers the value at
// one path. Its methods consume what they are named after, and report whether it was well-formed.
type parser struct {
	rest  []byte
	depth int
	// found is the value at the path, or nil.
	found []byte
}

// find returns the value at a path, or nil if there is none or the document is not JSON. Of
// several members with one name, the last counts.
func find(document []byte, path Path) []byte {
	p := parser{rest: document}
	isValid := p.value(path, true)
	if p.skipSpace(); !isValid || len(p.rest) > 0 {
		return nil
	}
	return p.found
}

// value consumes any value. If it is on the path, below is the part of the path inside it.
func (p *parser) value(below Path, isOnPath bool) (ok bool) {
	p.skipSpace()
	start := p.rest
	if isOnPath {
		p.found = nil
	} else {
		below = nil
	}
	switch {
	case p.take("{"):
		ok = p.list("}", func() bool { return p.member(below) })
	case p.take("["):
		ok = p.list("]", func() bool { return p.value(nil, false) })
	case p.peek() == '"':
		ok = p.text()
	default:
		ok = p.take("null") || p.take("true") || p.take("false") || p.number()
	}
	if isOnPath && len(below) == 0 {
		p.found = p.since(start)
	}
	return ok
}

// list consumes the elements of an object or an array, and its closing bracket.
func (p *parser) list(closing string, element func() bool) bool {
	if p.depth++; p.depth > maxDepth {
		return false
	}
	p.skipSpace()
	for isFirst := true; !p.take(closing); isFirst = false {
		if !isFirst && !p.take(",") || !element() {
			return false
		}
		p.skipSpace()
	}
	p.depth--
	return true
}

func (p *parser) member(path Path) bool {
	p.skipSpace()
	start := p.rest
	if !p.text() {
		return false
	}
	isOnPath := len(path) > 0 && string(unquote(p.since(start))) == path[0]
	if isOnPath {
		path = path[1:]
	}
	p.skipSpace()
	return p.take(":") && p.value(path, isOnPath)
}

func (p *parser) text() bool {
	if !p.take(`"`) {
		return false
	}
	for i := 0; i < len(p.rest) && p.rest[i] >= ' '; i++ {
		switch p.rest[i] {
		case '"':
			p.rest = p.rest[i+1:]
			return true
		case '\\':
			_, size := escape(p.rest[i:])
			if size == 0 {
				return false
			}
			i += size - 1
		}
	}
	return false
}

func (p *parser) number() bool {
	p.take("-")
	if !p.take("0") && !p.digits() || p.take(".") && !p.digits() {
		return false
	}
	if !p.take("e") && !p.take("E") {
		return true
	}
	if !p.take("+") {
		p.take("-")
	}
	return p.digits()
}

func (p *parser) digits() (ok bool) {
	for c := p.peek(); '0' <= c && c <= '9'; c = p.peek() {
		p.rest, ok = p.rest[1:], true
	}
	return ok
}

func (p *parser) skipSpace() {
	for c := p.peek(); c == ' ' || c == '\t' || c == '\n' || c == '\r'; c = p.peek() {
		p.rest = p.rest[1:]
	}
}

// peek returns the next byte, or 0 at the end.
func (p *parser) peek() byte {
	if len(p.rest) == 0 {
		return 0
	}
	return p.rest[0]
}

// take consumes a token if it comes next.
func (p *parser) take(token string) bool {
	if len(p.rest) < len(token) || string(p.rest[:len(token)]) != token {
		return false
	}
	p.rest = p.rest[len(token):]
	return true
}

// since returns what has been consumed since p.rest was start.
func (p *parser) since(start []byte) []byte { return start[:len(start)-len(p.rest)] }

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
