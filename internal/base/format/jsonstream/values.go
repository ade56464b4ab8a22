// Package jsonstream splits a JSON text of any size into values, and holds only one of them in memory. Its errors have a
// line, and advice on how to correct the text. The text must be UTF-8; package input decodes the files that people save.
package jsonstream

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
)

// headBytes is how much of a text is examined for an object that wraps the list.
const headBytes = 512

// maxSpaceBytes limits the white space before a value, because json.Decoder rescans all of it after
// each read.
const maxSpaceBytes = 1 << 20

var (
	errTooLong = errors.New("the JSON value that begins here is too long, or is not terminated")
	errSpace   = errors.New("more than 1 MiB of white space follows: remove it")
)

// Value is one JSON value of a text.
type Value struct {
	// Raw is the value as written, in UTF-8. It is valid until the next value is read.
	Raw json.RawMessage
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
	json  *json.Decoder
	// inArray is set inside an array, and inObject if that array is wrapped in an object. hasElement is
	// set once the array has had an element.
	inArray, inObject, hasElement bool
	value                         json.RawMessage
}

func newScanner(r io.Reader, list string, limit int) *scanner {
	text := bufio.NewReaderSize(r, headBytes)
	s := &scanner{lines: &lineCounter{r: text, line: 1, limit: int64(limit)}}
	s.json = json.NewDecoder(s.lines)
	if head, _ := text.Peek(headBytes); list != "" && beginsWithList(head, list) { // the next read repeats any error
		s.inArray, s.inObject = true, true
		for range 3 { // skip the brace, the name and the bracket
			_, _ = s.json.Token()
		}
	}
	return s
}

func beginsWithList(head []byte, field string) bool {
	for _, token := range []string{"{", `"` + field + `"`, ":", "["} {
		rest, ok := bytes.CutPrefix(bytes.TrimLeft(head, " \t\r\n"), []byte(token))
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
			return Value{}, s.errorAt(s.json.InputOffset(), errNoComma)
		}
		s.lines.from = s.json.InputOffset()
		if err := s.json.Decode(&s.value); err != nil {
			return Value{}, s.explainError(err)
		}
		s.hasElement = true
		if s.inArray || string(s.value) != "null" {
			return Value{Raw: s.value, Line: s.lines.at(s.json.InputOffset() - int64(len(s.value)))}, nil
		}
	}
}

// peek returns the next byte that is not white space.
func (s *scanner) peek() (byte, error) {
	s.lines.from, s.lines.inSpace = s.json.InputOffset(), true
	defer func() { s.lines.inSpace = false }()
	s.json.More()
	var next [1]byte
	if _, err := s.json.Buffered().Read(next[:]); err == nil && !isSpace(next[0]) {
		return next[0], nil
	}
	_, err := s.json.Token() // only an error can be left
	return 0, err
}

// bracket consumes the bracket that opens or closes an array. After a wrapped list, it skips the
// rest of the object.
func (s *scanner) bracket() error {
	_, err := s.json.Token()
	s.inArray, s.hasElement = !s.inArray, false
	for depth := 1; s.inObject && depth > 0 && err == nil; {
		var token json.Token
		switch token, err = s.json.Token(); token {
		case json.Delim('{'), json.Delim('['):
			depth++
		case json.Delim('}'), json.Delim(']'):
			depth--
		}
	}
	s.inObject = false
	return err
}

// explainError converts a decoding error to an *Error with the line and an explanation.
func (s *scanner) explainError(err error) error {
	if _, ok := errors.AsType[*json.SyntaxError](err); ok {
		left, _ := io.ReadAll(s.json.Buffered()) // cannot fail: it reads from memory
		before := ""
		if s.inArray && s.hasElement {
			before = ","
		}
		at, err := Explain(before, left, err)
		return s.errorAt(s.json.InputOffset()+int64(at), err)
	}
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return s.errorAt(s.json.InputOffset(), errTruncated)
	case errors.Is(err, errTooLong), errors.Is(err, errSpace):
		return s.errorAt(s.lines.from, err)
	}
	return s.errorAt(s.lines.numRead, err)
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
	l.numRead += int64(n)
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

func isSpace(c byte) bool { return c == ' ' || c == '\t' || c == '\r' || c == '\n' }
