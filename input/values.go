package input

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
)

// headBytes is how far into a text the beginning of a list is looked for.
const headBytes = 512

// maxSpaceBytes bounds the white space before a value: json.Decoder scans all of it again after each read.
const maxSpaceBytes = 1 << 20

var (
	errTooLong = errors.New("the JSON value that begins here is too long, or is not terminated")
	errSpace   = errors.New("more than 1 MiB of white space follows: remove it")
)

// Value is one JSON value of a text.
type Value struct {
	// Raw is the value as it stands there, in UTF-8. It is valid until the next one is read.
	Raw json.RawMessage
	// Line is where it begins.
	Line int
}

// Error says what is wrong with a text, and in which line: these are counted from 1, and end with LF, CR LF or CR.
type Error struct {
	Line int
	Err  error
}

func (e *Error) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Err) }
func (e *Error) Unwrap() error { return e.Err }

// Values yields the JSON values of a text one after the other, and keeps none: those that follow each other, on a line each or not, and the elements
// of an array. An object that begins with an array in the field list stands for its elements; "" is no field. A null is no value, as encoders write it
// for an empty list. Where the text is wrong, has a value of much more than limit bytes, or r fails, the last step is an *Error.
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

// scanner finds the values.
type scanner struct {
	lines *lines
	json  *json.Decoder
	// inArray says that the values are elements, and inObject that the array is in one; some that there were elements before.
	inArray, inObject, some bool
	value                   json.RawMessage
}

func newScanner(r io.Reader, list string, limit int) *scanner {
	text := bufio.NewReaderSize(NewReader(r), headBytes)
	s := &scanner{lines: &lines{r: text, line: 1, limit: int64(limit)}}
	s.json = json.NewDecoder(s.lines)
	if head, _ := text.Peek(headBytes); list != "" && beginsWithList(head, list) { // an error comes again
		s.inArray, s.inObject = true, true
		for range 3 { // the brace, the name and the bracket are there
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
			return Value{}, s.broken(err)
		case !s.inArray && c == '[', s.inArray && c == ']':
			if err := s.bracket(); err != nil {
				return Value{}, s.broken(err)
			}
			continue
		case s.inArray && s.some && c != ',':
			return Value{}, s.wrong(s.json.InputOffset(), errNoComma)
		}
		s.lines.from = s.json.InputOffset()
		if err := s.json.Decode(&s.value); err != nil {
			return Value{}, s.broken(err)
		}
		s.some = true
		if s.inArray || string(s.value) != "null" {
			return Value{Raw: s.value, Line: s.lines.at(s.json.InputOffset() - int64(len(s.value)))}, nil
		}
	}
}

// peek returns what comes next, but for space.
func (s *scanner) peek() (byte, error) {
	s.lines.from, s.lines.inSpace = s.json.InputOffset(), true
	defer func() { s.lines.inSpace = false }()
	s.json.More()
	var next [1]byte
	if _, err := s.json.Buffered().Read(next[:]); err == nil && !isSpace(next[0]) {
		return next[0], nil
	}
	_, err := s.json.Token() // there is nothing left but an error
	return 0, err
}

// bracket opens or closes an array, and skips what follows the list in an object.
func (s *scanner) bracket() error {
	_, err := s.json.Token()
	s.inArray, s.some = !s.inArray, false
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

// broken says why there is no value, and where.
func (s *scanner) broken(err error) error {
	if _, ok := errors.AsType[*json.SyntaxError](err); ok {
		left, _ := io.ReadAll(s.json.Buffered()) // from memory
		before := ""
		if s.inArray && s.some {
			before = ","
		}
		at, err := explain(before, left, err)
		return s.wrong(s.json.InputOffset()+int64(at), err)
	}
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return s.wrong(s.json.InputOffset(), errEnds)
	case errors.Is(err, errTooLong), errors.Is(err, errSpace):
		return s.wrong(s.lines.from, err)
	}
	return s.wrong(s.lines.passed, err)
}

func (s *scanner) wrong(at int64, err error) error { return &Error{Line: s.lines.at(at), Err: err} }

// lines counts the lines of what is read through it.
type lines struct {
	r      io.Reader
	passed int64
	from   int64   // where the value begins that is read
	limit  int64   // how much may be read from there
	ends   []int64 // where lines begin that line does not count yet
	line   int
	isCR   bool // the last byte was a CR
	// inSpace says that what is read is the white space before a value.
	inSpace bool
}

func (l *lines) Read(p []byte) (int, error) {
	switch length := l.passed - l.from; {
	case l.inSpace && length > maxSpaceBytes:
		return 0, errSpace
	case length > l.limit:
		return 0, errTooLong
	}
	n, err := l.r.Read(p)
	for i, c := range p[:n] {
		next := l.passed + int64(i) + 1
		switch {
		case c == '\n' && l.isCR:
			if last := len(l.ends) - 1; last >= 0 {
				l.ends[last] = next
			}
		case c == '\n' || c == '\r':
			l.ends = append(l.ends, next)
		}
		l.isCR = c == '\r'
	}
	l.passed += int64(n)
	return n, err
}

// at returns the line of an offset. It must not go back.
func (l *lines) at(offset int64) int {
	for len(l.ends) > 0 && l.ends[0] <= offset {
		l.ends = l.ends[1:]
		l.line++
	}
	return l.line
}

func isSpace(c byte) bool { return c == ' ' || c == '\t' || c == '\r' || c == '\n' }
