// Package resp is the Redis serialization protocol, in its versions RESP2 and RESP3.
//
// A client sends each command as an array of bulk strings, or as an inline command: one line of
// words, as typed into telnet. A [Parser] finds the commands in a connection's buffer. It works in
// place, and never allocates by a length that the client has merely announced.
//
// A [Writer] encodes replies, and [ParseReply] decodes them for scripts.
//
// The common Go library, redcon, is not used because it has no RESP3, and allocates by announced lengths.
package resp

import (
	"bytes"
	"fmt"
	"math"
	"slices"
)

// The limits of one command.
const (
	MaxRequestBytes = 64 << 20
	MaxArguments    = 1 << 20

	// FewArguments is the number of arguments whose list is too small to account for.
	FewArguments = 256

	maxLineBytes = 64 << 10
	// minArgumentBytes is the encoded size of an empty argument.
	minArgumentBytes = 6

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
	// Admit, if not nil, is called before a list of more than FewArguments is allocated.
	Admit func(arguments int) error

	// checked is the length of the incomplete command's valid part, which lacks this many arguments.
	// So a command that arrives in pieces is still scanned only once.
	checked, missing int
	// announced is the encoded size of the next argument, or 0 if its length has not arrived.
	announced int
	// unskipped is what Next has yet to discard of the checked bytes.
	unskipped  int
	isSkipping bool
}

// Next parses the command at the start of input, and appends its arguments to args. They may point
// into input. An empty command has none.
//
// size is the number of bytes consumed. If it is 0, the command is incomplete, and the next call must
// pass the same bytes followed by more. The error is a ProtocolError, or that of Admit together with
// the size of the refused command.
func (p *Parser) Next(input []byte, args [][]byte) (_ [][]byte, size int, err error) {
	switch {
	case len(input) == 0:
		return args, 0, nil
	case p.isSkipping:
		size, err = p.skip(input)
		return args, size, err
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
	size, p.checked, p.announced = p.checked, 0, 0
	if err = p.admit(ManyArguments(input)); err == nil {
		args, _ = Split(input[:size], args)
	}
	return args, size, err
}

// KnownBytes returns the size that the incomplete command has at least, by its announced lengths.
func (p *Parser) KnownBytes() int { return p.checked + p.announced }

// AnnouncedBytes returns the encoded size of the argument that is arriving, or 0 if that is unknown.
func (p *Parser) AnnouncedBytes() int { return p.announced }

// Skip makes Next consume the incomplete command piece by piece, as if each piece were an empty
// command. It reports false for an inline command or a line without an end, which cannot be skipped.
func (p *Parser) Skip() bool {
	if p.checked == 0 || p.isSkipping {
		return false
	}
	p.isSkipping, p.unskipped = true, p.checked
	return true
}

func (p *Parser) skip(input []byte) (size int, _ error) {
	for {
		n := min(p.unskipped, len(input)-size)
		if size, p.unskipped = size+n, p.unskipped-n; p.unskipped > 0 {
			return size, nil
		}
		if p.missing == 0 {
			p.isSkipping, p.checked, p.announced = false, 0, 0
			return size, nil
		}
		if _, err := p.argumentSize(input[size:]); err != nil {
			return 0, err
		}
		if p.announced == 0 {
			return size, nil
		}
		p.unskipped, p.checked, p.missing = p.announced, p.checked+p.announced, p.missing-1
	}
}

func (p *Parser) admit(arguments int) error {
	if arguments <= FewArguments || p.Admit == nil {
		return nil
	}
	return p.Admit(arguments)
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
	switch p.announced = 0; {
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
	size += int(length) + len(lineEnd)
	if p.announced = size; len(input) < size {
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
	// Nearly every line is a short positive length, such as "$12\r\n", which takes one pass.
	const maxShortDigits = 9
	end := 1
	for ; end < min(len(input), 1+maxShortDigits) && input[end] >= '0' && input[end] <= '9'; end++ {
		n = n*10 + int64(input[end]-'0')
	}
	isPositive := n > 0 && input[1] != '0'
	isWhole := end+len(lineEnd) <= len(input) && string(input[end:end+len(lineEnd)]) == lineEnd
	if isPositive && isWhole && input[0] != '\r' {
		return n, end + len(lineEnd), true
	}
	return anyHeader(input)
}

// anyHeader is header for every line.
func anyHeader(input []byte) (n int64, size int, isValid bool) {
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
	if count > FewArguments {
		args = slices.Grow(args, int(min(count, int64(len(rest)/minArgumentBytes))))
	}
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

// Rest returns the rest that Split would, and allocates nothing.
func Rest(commands []byte) []byte {
	count, size, _ := header(commands)
	if size == 0 {
		return nil
	}
	rest := commands[size:]
	for range count {
		length, start, isValid := header(rest)
		if !isValid || length < 0 || length > int64(len(rest)-start-len(lineEnd)) {
			return nil
		}
		rest = rest[start+int(length)+len(lineEnd):]
	}
	return rest
}

// ManyArguments returns the number of arguments of the first command, or 0 if it has less than 100.
func ManyArguments(commands []byte) int {
	if len(commands) < minArgumentBytes || commands[2] == '\r' || commands[3] == '\r' {
		return 0
	}
	count, _, _ := header(commands)
	return int(min(count, MaxArguments))
}

// Name returns the first argument of a command that a Parser has seen, or nil if it has not arrived.
func Name(command []byte) []byte {
	if len(command) > 0 && command[0] != '*' {
		word, _, _ := cutWord(bytes.TrimLeft(command, spaces))
		return word
	}
	_, size, _ := header(command)
	rest := command[size:]
	length, start, isValid := header(rest)
	if !isValid || length < 0 || length > int64(len(rest)-start) {
		return nil
	}
	return rest[start : start+int(length)]
}

// AppendCommand encodes a command as an array of bulk strings.
func AppendCommand[T string | []byte](to []byte, args ...T) []byte {
	to = appendHeader(to, '*', int64(len(args)))
	for _, arg := range args {
		to = appendBulk(to, arg)
	}
	return to
}

// CommandSize returns the number of bytes that AppendCommand appends.
func CommandSize(args [][]byte) int {
	size := BulkSize(len(args)) - len(args) - len(lineEnd) // the header has the same form
	for _, arg := range args {
		size += BulkSize(len(arg))
	}
	return size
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
