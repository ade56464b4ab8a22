// Package resp is the Redis serialization protocol, in its versions RESP2 and RESP3.
//
// A client sends each command as an array of bulk strings, or as an inline command: one line of
// words, as typed into telnet. A [Parser] finds the commands in a connection's buffer. It works in
// place, and never allocates by a length that the client has merely announced.
//
// A [Writer] encodes replies, and [ParseReply] decodes them for scripts.
package resp

import (
	"bytes"
	"fmt"
	"math"
)

// The limits of one command.
const (
	MaxRequestBytes = 64 << 20
	MaxArguments    = 1 << 20

	maxLineBytes = 64 << 10

	// These apply before login.
	maxAnonymousBytes     = 16 << 10
	maxAnonymousArguments = 10
)

// ProtocolError is input after which the start of the next command cannot be found.
type ProtocolError string

// Error implements error.
func (e ProtocolError) Error() string { return "Protocol error: " + string(e) }

// Parser parses the commands of one connection. The zero value is ready to use.
type Parser struct {
	// IsAnonymous applies the lower limits of a client that has not logged in.
	IsAnonymous bool

	// checked is the length of the incomplete command's valid part, which lacks this many arguments.
	// So a command that arrives in pieces is still scanned only once.
	checked, missing int
}

// Next parses the command at the start of input, and appends its arguments to args. They may point
// into input. An empty command has none.
//
// size is the number of bytes consumed. If it is 0, the command is incomplete, and the next call must
// pass the same bytes followed by more. The error is a ProtocolError.
func (p *Parser) Next(input []byte, args [][]byte) (_ [][]byte, size int, err error) {
	switch {
	case len(input) == 0:
		return args, 0, nil
	case input[0] != '*':
		return p.inline(input, args)
	}
	if p.checked == 0 {
		if err := p.begin(input); err != nil || p.checked == 0 {
			return args, 0, err
		}
	}
	for ; p.missing > 0; p.missing-- {
		n, err := p.argumentSize(input[p.checked:])
		if n == 0 {
			return args, 0, err
		}
		p.checked += n
	}
	size, p.checked = p.checked, 0
	args, _ = Split(input[:size], args)
	return args, size, nil
}

// begin checks the header of an array, if it is complete.
func (p *Parser) begin(input []byte) error {
	count, size, isValid := header(input)
	switch {
	case size == 0 && len(input) > p.lineLimit():
		return ProtocolError("too big mbulk count string")
	case size == 0:
		return nil
	case !isValid || count > MaxArguments:
		return ProtocolError("invalid multibulk length")
	case p.IsAnonymous && count > maxAnonymousArguments:
		return ProtocolError("unauthenticated multibulk length")
	}
	p.checked, p.missing = size, int(max(count, 0))
	return nil
}

// argumentSize returns the encoded size of the bulk string at the start of input, or 0 if it is
// incomplete.
func (p *Parser) argumentSize(input []byte) (int, error) {
	length, size, isValid := header(input)
	switch {
	case size == 0 && len(input) > p.lineLimit():
		return 0, ProtocolError("too big bulk count string")
	case size == 0:
		return 0, nil
	case input[0] != '$':
		return 0, ProtocolError(fmt.Sprintf("expected '$', got '%c'", input[0]))
	case !isValid || length < 0 || length > int64(MaxRequestBytes-p.checked):
		return 0, ProtocolError("invalid bulk length")
	case p.IsAnonymous && length > int64(maxAnonymousBytes-p.checked):
		return 0, ProtocolError("unauthenticated bulk length")
	}
	if size += int(length) + len(lineEnd); len(input) < size {
		return 0, nil
	}
	if string(input[size-len(lineEnd):size]) != lineEnd {
		return 0, ProtocolError("a bulk string is longer than its length")
	}
	return size, nil
}

func (p *Parser) lineLimit() int {
	if p.IsAnonymous {
		return maxAnonymousBytes
	}
	return maxLineBytes
}

// header parses a line of one marker byte and an integer. size is 0 if the line is incomplete.
func header(input []byte) (n int64, size int, isValid bool) {
	end := bytes.IndexByte(input, '\r')
	if end < 0 || end == len(input)-1 {
		return 0, 0, false
	}
	n, isValid = ParseInt(input[min(1, end):end])
	return n, end + len(lineEnd), isValid && input[end+1] == '\n'
}

// Split appends the arguments of the first of several commands to args. The commands are expected to
// come from [AppendCommand]; a malformed one yields no arguments and no rest. Appending to an
// argument does not overwrite the input.
func Split(commands []byte, args [][]byte) (_ [][]byte, rest []byte) {
	count, size, _ := header(commands)
	if size == 0 {
		return args, nil
	}
	before, rest := len(args), commands[size:]
	for range count {
		length, start, isValid := header(rest)
		if !isValid || length < 0 || length > int64(len(rest)-start-len(lineEnd)) {
			return args[:before], nil
		}
		end := start + int(length)
		args, rest = append(args, rest[start:end:end]), rest[end+len(lineEnd):]
	}
	return args, rest
}

// AppendCommand encodes a command as an array of bulk strings.
func AppendCommand[T string | []byte](to []byte, args ...T) []byte {
	to = appendHeader(to, '*', int64(len(args)))
	for _, arg := range args {
		to = appendBulk(to, arg)
	}
	return to
}

// ParseInt parses an integer as strictly as Redis does: without spaces, a plus sign or leading zeros.
func ParseInt(text []byte) (n int64, ok bool) {
	const maxDigits = 19
	digits, limit := text, uint64(math.MaxInt64)
	if len(text) > 0 && text[0] == '-' {
		digits, limit = text[1:], limit+1
	}
	if len(digits) == 0 || len(digits) > maxDigits || digits[0] == '0' && len(text) > 1 {
		return 0, false
	}
	var magnitude uint64
	for _, c := range digits {
		if c < '0' || c > '9' {
			return 0, false
		}
		magnitude = magnitude*10 + uint64(c-'0')
	}
	if len(digits) < len(text) {
		return -int64(magnitude), magnitude <= limit
	}
	return int64(magnitude), magnitude <= limit
}
