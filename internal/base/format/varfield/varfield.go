// Package varfield writes and parses the fields of binary messages, in which numbers are varints and
// texts have their length before them.
package varfield

import "encoding/binary"

// AppendText appends a text with its length.
func AppendText[T ~string | ~[]byte](b []byte, text T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

// FlagIf returns a flag if it is set, and otherwise zero.
func FlagIf(isSet bool, flag byte) byte {
	if isSet {
		return flag
	}
	return 0
}

// Parser reads the fields of one message. After an error it returns zeros, so that a caller needs to
// check only once.
type Parser struct {
	left           []byte
	err, malformed error
}

// NewParser returns a parser that fails with malformed if the message is.
func NewParser(message []byte, malformed error) Parser {
	return Parser{left: message, malformed: malformed}
}

// Left returns the bytes that have not been read.
func (p *Parser) Left() []byte { return p.left }

// Err returns the first error.
func (p *Parser) Err() error { return p.err }

// Fail ends the parsing with an error, unless there is one already.
func (p *Parser) Fail(err error) {
	if p.err == nil {
		p.left, p.err = nil, err
	}
}

// Need fails unless a condition holds, and reports whether the parser is still without an error.
func (p *Parser) Need(ok bool) bool {
	if !ok {
		p.Fail(p.malformed)
	}
	return p.err == nil
}

// End returns the first error, or an error if bytes are left.
func (p *Parser) End() error {
	p.Need(len(p.left) == 0)
	return p.err
}

// Take returns the next n bytes without copying them.
func (p *Parser) Take(n uint64) (b []byte) {
	if p.Need(n <= uint64(len(p.left))) {
		b, p.left = p.left[:n], p.left[n:]
	}
	return b
}

// Byte reads one byte.
func (p *Parser) Byte() byte {
	if b := p.Take(1); len(b) > 0 {
		return b[0]
	}
	return 0
}

// Number reads an unsigned varint.
func (p *Parser) Number() uint64 {
	n, size := binary.Uvarint(p.left)
	if p.Need(size > 0) {
		p.left = p.left[size:]
	}
	return n
}

// UpTo reads a number that must not exceed a limit.
func (p *Parser) UpTo(limit int64) int64 {
	if n := p.Number(); p.Need(n <= uint64(limit)) {
		return int64(n)
	}
	return 0
}

// Signed reads a signed varint.
func (p *Parser) Signed() int64 {
	n, size := binary.Varint(p.left)
	if p.Need(size > 0) {
		p.left = p.left[size:]
	}
	return n
}

// Text reads what AppendText has appended.
func (p *Parser) Text() string { return string(p.Take(p.Number())) }

// Bytes is like Text. It returns a copy, which is never nil.
func (p *Parser) Bytes() []byte { return append([]byte{}, p.Take(p.Number())...) }
