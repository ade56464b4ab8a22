// Package jsonstream splits a JSON text of any size into values, and holds only one of them in memory. Its errors have a
// line, and advice on how to correct the text. The text must be UTF-8; package input decodes the files that people save.
package jsonstream

import (
	"bufio"
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"iter"
)

// space has the white space of JSON.
const space = " \t\r\n"

// headBytes is how much of a text is examined for an object that wraps the list.
const headBytes = 512

// maxSpaceBytes limits the white space before a value, which the decoder keeps in memory.
const maxSpaceBytes = 1 << 20

var (
	errTooLong = errors.New("the JSON value that begins here is too long, or is not terminated")
	errSpace   = errors.New("more than 1 MiB of white space follows: remove it")
)

// Value is one JSON value of a text.
type Value struct {
	// Raw is the value as written, in UTF-8. It is valid until the next value is read.
	Raw jsontext.Value
	// Line is the line on which the value begins.
	Line int
}

// Error is an error in a text, with its line. Lines are counted from 1, and end with LF, CR LF or
// CR.
type Error struct {
	Line int
	Err  error
}

func (e *Error) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Err) }
func (e *Error) Unwrap() error { return e.Err }

// Values implements input.Values.
func Values(r io.Reader, list string, limit int) iter.Seq2[Value, error] {
	return func(yield func(Value, error) bool) {
		s := newScanner(r, list, limit)
		for {
			v, err := s.next()
			if errors.Is(err, io.EOF) || !yield(v, err) || err != nil {
				return
			}
		}
	}
}

// scanner splits a text into JSON values and tracks their lines.
type scanner struct {
	lines *lineCounter
	json  *jsontext.Decoder
	// inArray is set inside an array, and inObject if that array is wrapped in an object. hasElement is
	// set once the array has had an element.
	inArray, inObject, hasElement bool
}

func newScanner(r io.Reader, list string, limit int) *scanner {
	text := bufio.NewReaderSize(r, headBytes)
	s := &scanner{lines: &lineCounter{r: text, line: 1, limit: int64(limit)}}
	s.json = newDecoder(s.lines)
	if head, _ := text.Peek(headBytes); list != "" && beginsWithList(head, list) { // the next read repeats any error
		s.inArray, s.inObject = true, true
		for range 3 { // skip the brace, the name and the bracket
			_, _ = s.json.ReadToken()
		}
	}
	return s
}

// newDecoder returns a decoder that checks only the syntax. Whoever gets a value decides about a repeated name or a lone surrogate.
func newDecoder(r io.Reader) *jsontext.Decoder {
	return jsontext.NewDecoder(r, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
}

func beginsWithList(head []byte, field string) bool {
	for _, token := range []string{"{", `"` + field + `"`, ":", "["} {
		rest, ok := bytes.CutPrefix(trimSpace(head), []byte(token))
		if !ok {
			return false
		}
		head = rest
	}
	return true
}

// next returns the next value, and io.EOF, unwrapped, after the last.
func (s *scanner) next() (Value, error) {
	for {
		c, err := s.peek()
		switch {
		case errors.Is(err, io.EOF) && !s.inArray:
			return Value{}, io.EOF
		case err != nil:
			return Value{}, s.explainError(err)
		case !s.inArray && c == '[', s.inArray && c == ']':
			if err := s.bracket(); err != nil {
				return Value{}, s.explainError(err)
			}
			continue
		case s.inArray && s.hasElement && c != ',':
			return Value{}, s.errorAt(s.nextOffset(), errNoComma)
		}
		v, err := s.value()
		if err != nil || s.inArray || string(v.Raw) != "null" {
			return v, err
		}
	}
}

// value reads the next value whole.
func (s *scanner) value() (Value, error) {
	raw, err := s.json.ReadValue()
	if err != nil {
		return Value{}, s.explainError(err)
	}
	s.hasElement = true
	return Value{Raw: raw, Line: s.lines.at(s.json.InputOffset() - int64(len(raw)))}, nil
}

// peek returns the next byte that is not white space. The limit of a value counts from there.
func (s *scanner) peek() (byte, error) {
	s.lines.from, s.lines.inSpace = s.json.InputOffset(), true
	s.json.PeekKind()
	s.lines.inSpace = false
	if rest := trimSpace(s.json.UnreadBuffer()); len(rest) > 0 {
		s.lines.from = s.nextOffset()
		return rest[0], nil
	}
	_, err := s.json.ReadToken() // only an error can be left
	return 0, err
}

// nextOffset returns the offset of the byte that peek has returned.
func (s *scanner) nextOffset() int64 {
	unread := s.json.UnreadBuffer()
	return s.json.InputOffset() + int64(len(unread)-len(trimSpace(unread)))
}

// bracket consumes the bracket that opens or closes an array. After a wrapped list, it skips the
// rest of the object.
func (s *scanner) bracket() error {
	_, err := s.json.ReadToken()
	s.inArray, s.hasElement = !s.inArray, false
	for s.inObject && s.json.StackDepth() > 0 && err == nil {
		_, err = s.json.ReadToken()
	}
	s.inObject = false
	return err
}

// explainError converts a decoding error to an *Error with the line and an explanation.
func (s *scanner) explainError(err error) error {
	switch {
	case errors.Is(err, errTooLong):
		return s.errorAt(s.unfinishedAt(), errTooLong)
	case errors.Is(err, errSpace):
		return s.errorAt(s.lines.from, errSpace)
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return s.errorAt(s.unfinishedAt(), errTruncated)
	case s.lines.err != nil && errors.Is(err, s.lines.err):
		return s.errorAt(s.lines.numRead, s.lines.err)
	}
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		at := int(syntax.ByteOffset - s.json.InputOffset())
		return s.errorAt(syntax.ByteOffset, explain(syntax.Err, s.json.UnreadBuffer(), at, s.json.StackDepth() > 0))
	}
	return s.errorAt(s.lines.numRead, err)
}

// unfinishedAt returns the offset of the value that the decoder could not finish, or else that of the end of the last one.
func (s *scanner) unfinishedAt() int64 {
	unread := s.json.UnreadBuffer()
	if rest := bytes.TrimLeft(unread, space+",:"); len(rest) > 0 {
		return s.json.InputOffset() + int64(len(unread)-len(rest))
	}
	return s.json.InputOffset()
}

func (s *scanner) errorAt(at int64, err error) error { return &Error{Line: s.lines.at(at), Err: err} }

// LineAt returns the line of an offset in a text.
func LineAt(text []byte, offset int) int {
	l := &lineCounter{r: bytes.NewReader(text), line: 1, limit: int64(len(text))}
	_, _ = io.Copy(io.Discard, l) // cannot fail: it reads from memory
	return l.at(int64(offset))
}

// lineCounter is a reader that maps offsets to line numbers and limits the size of a value.
type lineCounter struct {
	r          io.Reader
	numRead    int64   // number of bytes read from r
	from       int64   // offset of the current value
	limit      int64   // maximum size of the current value
	lineStarts []int64 // offsets of the line starts not yet counted in line
	line       int     // line of the offset last given to at
	isCR       bool    // the last byte was a CR
	err        error   // of the last read from r
	// inSpace is set while the white space before a value is being read.
	inSpace bool
}

func (l *lineCounter) Read(p []byte) (int, error) {
	switch length := l.numRead - l.from; {
	case l.inSpace && length > maxSpaceBytes:
		return 0, errSpace
	case length > l.limit:
		return 0, errTooLong
	}
	n, err := l.r.Read(p)
	for i, c := range p[:n] {
		next := l.numRead + int64(i) + 1
		switch {
		case c == '\n' && l.isCR:
			if last := len(l.lineStarts) - 1; last >= 0 {
				l.lineStarts[last] = next
			}
		case c == '\n' || c == '\r':
			l.lineStarts = append(l.lineStarts, next)
		}
		l.isCR = c == '\r'
	}
	l.numRead, l.err = l.numRead+int64(n), err
	return n, err
}

// at returns the line of an offset. Offsets must not decrease between calls.
func (l *lineCounter) at(offset int64) int {
	for len(l.lineStarts) > 0 && l.lineStarts[0] <= offset {
		l.lineStarts = l.lineStarts[1:]
		l.line++
	}
	return l.line
}

func trimSpace(text []byte) []byte { return bytes.TrimLeft(text, space) }
