// Package csvfile reads and writes delimited text (CSV, TSV) that passes through spreadsheets.
//
// Unlike encoding/csv, the Reader keeps CR LF within a quoted cell, accepts a lone CR as the end of
// a row, and bounds the size of a row. A quote is special only at the beginning of a cell, so JSON
// in an unquoted cell of a TSV file is read as it is. AppendLine is the counterpart for writing, and
// Guard keeps a spreadsheet from taking text for a formula, a number or a date.
//
// encoding/csv would either reject such quotes or accept every stray one.
package csvfile

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"
)

// maxCells is more than the columns of any spreadsheet.
const maxCells = 20_000

var (
	errOpenQuote  = errors.New("a quoted cell in this row has no closing quote")
	errAfterQuote = errors.New(`text follows the closing quote of a cell: put the whole cell in quotes, and write each quote within it as ""`)
	errManyCells  = fmt.Errorf("this row has more than %d cells", maxCells)
)

// Reader reads the rows of a text in UTF-8.
type Reader struct {
	// TrimsPadding removes the spaces around cells. Spaces inside quotes are kept.
	TrimsPadding bool
	// Dialect is Spreadsheet if it is empty.
	Dialect Dialect

	text      *bufio.Reader
	separator byte
	limit     int
	line      int  // of the next byte
	left      int  // how many more bytes the row may have
	wasCR     bool // the last byte was a CR
	cell      []byte
	row       []string
	lineEnd   string // of the first row

	// These describe the last row: its bytes if it is TSV, whether a cell was quoted, and the
	// indexes of the cells that are NULL.
	raw       []byte
	hasQuoted bool
	nulls     []int
	detector  *detector // nil unless DetectDialect was called
}

// NewReader returns a Reader of rows that have at most limit bytes.
func NewReader(text io.Reader, separator byte, limit int) *Reader {
	return &Reader{text: bufio.NewReader(text), separator: separator, limit: limit, line: 1}
}

// Read returns the next row and the line in which it begins, or io.EOF. An empty line is a row with
// one empty cell. The slice is valid until the next call.
func (r *Reader) Read() (row []string, line int, err error) {
	row, line, err = r.readRow()
	if r.lineEnd == "" {
		r.lineEnd = r.lastLineEnd()
	}
	if r.detector != nil {
		err = r.detector.check(r, err)
	}
	return row, line, err
}

func (r *Reader) readRow() (row []string, line int, err error) {
	if next, _ := r.text.Peek(1); r.wasCR && string(next) == "\n" {
		_, _ = r.text.Discard(1) // cannot fail: the byte is buffered
		r.wasCR = false
	}
	line, r.row, r.left = r.line, r.row[:0], r.limit
	r.raw, r.hasQuoted, r.nulls = r.raw[:0], false, r.nulls[:0]
	for {
		cell, end, err := r.readCell()
		switch {
		case errors.Is(err, io.EOF) && r.left == r.limit, err != nil && !errors.Is(err, io.EOF):
			return nil, line, err
		case len(r.row) == maxCells:
			return nil, line, errManyCells
		}
		if r.row = append(r.row, cell); err != nil || end != r.separator {
			return r.row, line, nil //nolint:nilerr // io.EOF ends the last row
		}
	}
}

func (r *Reader) lastLineEnd() string {
	switch next, _ := r.text.Peek(1); {
	case !r.wasCR:
		return "\n"
	case string(next) == "\n":
		return "\r\n"
	default:
		return "\r"
	}
}

// readCell returns a cell and the byte that ends it. At the end of the text it returns the cell and
// io.EOF.
func (r *Reader) readCell() (cell string, end byte, err error) {
	r.cell = r.cell[:0]
	c, err := r.next()
	for err == nil && r.TrimsPadding && c == ' ' && c != r.separator {
		c, err = r.next()
	}
	allowsQuotes := r.Dialect != Database && r.Dialect != Plain
	if err == nil && c == '"' && allowsQuotes {
		r.hasQuoted = true
		end, err = r.readQuoted()
		return string(r.cell), end, err
	}
	for ; err == nil && !r.endsCell(c); c, err = r.next() {
		if c != '\\' || r.Dialect != Database {
			r.cell = append(r.cell, c)
			r.copyOrdinary(r.separator)
		} else if err := r.readEscape(); err != nil {
			return "", 0, err
		}
	}
	if r.TrimsPadding {
		return strings.TrimRight(string(r.cell), " "), c, err
	}
	return string(r.cell), c, err
}

func (r *Reader) readQuoted() (end byte, err error) {
	for {
		c, err := r.next()
		switch {
		case errors.Is(err, io.EOF):
			return 0, errOpenQuote
		case err != nil:
			return 0, err
		case c == '"':
			if c, err = r.next(); err != nil || c != '"' {
				return r.closeQuoted(c, err)
			}
		}
		r.cell = append(r.cell, c)
		r.copyOrdinary('"')
	}
}

// copyOrdinary adds buffered bytes to the cell at once, up to end, a line end, a backslash, or the limit.
func (r *Reader) copyOrdinary(end byte) {
	buffered, _ := r.text.Peek(min(r.text.Buffered(), r.left)) // cannot fail
	n := 0
	for _, c := range buffered {
		if c == end || c == '\n' || c == '\r' || c == '\\' {
			break
		}
		n++
	}
	if n == 0 {
		return
	}
	r.cell = append(r.cell, buffered[:n]...)
	if r.separator == '\t' {
		r.raw = append(r.raw, buffered[:n]...)
	}
	r.left, r.wasCR = r.left-n, false
	_, _ = r.text.Discard(n) // cannot fail either
}

// closeQuoted continues with the byte after a closing quote.
func (r *Reader) closeQuoted(c byte, err error) (end byte, _ error) {
	for err == nil && c == ' ' && c != r.separator {
		c, err = r.next()
	}
	if err == nil && !r.endsCell(c) {
		err = errAfterQuote
	}
	return c, err
}

func (r *Reader) endsCell(c byte) bool {
	if c == '\r' && r.Dialect == Database && r.lineEnd == "\n" {
		return false // MySQL does not escape the CR of a text from Windows
	}
	return c == r.separator || c == '\n' || c == '\r'
}

func (r *Reader) next() (byte, error) {
	c, err := r.text.ReadByte()
	if err != nil {
		return 0, err
	}
	if r.left--; r.left < 0 {
		return 0, fmt.Errorf("this row has more than %d MiB, or a quoted cell in it has no closing quote", r.limit>>20)
	}
	if c == '\r' || c == '\n' && !r.wasCR {
		r.line++
	}
	r.wasCR = c == '\r'
	if r.separator == '\t' {
		r.raw = append(r.raw, c)
	}
	return c, nil
}
