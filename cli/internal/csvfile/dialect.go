package csvfile

// Programs disagree on how to write TSV. A spreadsheet puts quotes around a cell that has a tab, a
// line end or a quote. MySQL and PostgreSQL write escapes such as \t instead, and their quotes are
// data. Tools such as awk do neither. Most rows mean the same in all three dialects. For the others,
// a Reader that detects the dialect needs a row that only a spreadsheet would have written, or
// returns an error.

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

// Dialect says how a file writes a cell that contains a separator or a line end.
type Dialect string

const (
	// Spreadsheet puts such a cell in quotes, as in RFC 4180.
	Spreadsheet Dialect = "spreadsheet"
	// Database uses backslash escapes, and \N for NULL, as MySQL and PostgreSQL do.
	Database Dialect = "database"
	// Plain cannot have such a cell. Quotes and backslashes are data.
	Plain Dialect = "plain"
)

// ErrDialect is wrapped by the error of a row that another dialect would read differently.
var ErrDialect = errors.New("the dialect of this file is unclear")

const (
	// escapeCodes are the bytes that a database writes after a backslash, and escapedBytes what each
	// stands for. MySQL's INTO OUTFILE writes a real tab or line feed there.
	escapeCodes  = "0bfnrtvZ\\'\"\t\n"
	escapedBytes = "\x00\b\f\n\r\t\v\x1a\\'\"\t\n"
)

// escapePattern matches a backslash and the character after it.
var escapePattern = regexp.MustCompile(`(?s)\\.?`)

// detector collects what the rows of a TSV file show of its dialect.
type detector struct {
	// minCells and maxCells are the numbers of cells that a valid row can have.
	minCells, maxCells int
	// usesQuotes is set once quotes are known to enclose cells, and lacksEscapes once backslashes
	// are known to be data.
	usesQuotes, lacksEscapes bool
}

// DetectDialect makes Read return ErrDialect for a row of a TSV file that is ambiguous, given the
// rows before it and those in sample. The sample is whole lines from the start of the file, beginning
// with the header. A valid row has at least minCells.
func (r *Reader) DetectDialect(sample []byte, minCells int) {
	ahead := NewReader(bytes.NewReader(sample), r.separator, r.limit)
	ahead.TrimsPadding = r.TrimsPadding
	header, _, err := ahead.Read()
	// Quotes are not part of a column's name, so a header such as "key" has them from its dialect.
	r.detector = &detector{minCells: minCells, maxCells: len(header), usesQuotes: ahead.hasQuoted}
	for err == nil {
		if _, _, err = ahead.Read(); err == nil {
			r.detector.observe(ahead)
		}
	}
}

// check returns an error if the last row of r is ambiguous. The argument err is that of reading it.
func (d *detector) check(r *Reader, err error) error {
	hasStrayQuote := errors.Is(err, errOpenQuote) || errors.Is(err, errAfterQuote)
	switch {
	case hasStrayQuote:
		return fmt.Errorf("%w, or %w", err, ErrDialect)
	case err != nil:
		return err
	}
	switch d.observe(r); {
	case r.hasQuoted && !d.usesQuotes:
		return fmt.Errorf("%w: the quotes in this row may enclose a cell, or be part of the data", ErrDialect)
	case bytes.ContainsRune(r.raw, '\\') && !d.lacksEscapes:
		return fmt.Errorf("%w: a backslash in this row may start an escape, or be part of the data", ErrDialect)
	}
	return nil
}

// observe notes what the last row of r shows.
func (d *detector) observe(r *Reader) {
	if d.usesQuotes && d.lacksEscapes {
		return
	}
	if r.hasQuoted && (r.hasDoubledQuote() || d.needsQuotes(r)) {
		d.usesQuotes = true
		d.lacksEscapes = true
	}
	d.lacksEscapes = d.lacksEscapes || slices.ContainsFunc(r.row, hasLiteralBackslash)
}

// hasDoubledQuote reports whether the last row has a cell like "say ""hi""". A cell with a tab or a
// line end does not count: it may be several cells between two stray quotes, one of which is "".
func (r *Reader) hasDoubledQuote() bool {
	return slices.ContainsFunc(r.row, func(cell string) bool {
		if !strings.Contains(cell, `"`) || strings.ContainsAny(cell, "\t\r\n") {
			return false
		}
		return bytes.Contains(r.raw, []byte(`"`+strings.ReplaceAll(cell, `"`, `""`)+`"`))
	})
}

// needsQuotes reports whether the last row of r would be invalid if its quotes were data. That is
// usual for a cell with two lines of text, whose second line would be a row with too few cells.
func (d *detector) needsQuotes(r *Reader) bool {
	raw := string(r.raw)
	if strings.Contains(raw, "\\\n") || strings.Contains(raw, "\\\t") {
		return false // MySQL escapes a line feed or a tab like this
	}
	for line := range strings.SplitSeq(raw, r.lineEnd[len(r.lineEnd)-1:]) {
		line = strings.Trim(line, "\r\n")
		isTooShort := 1+strings.Count(line, "\t") < d.minCells
		isTooLong := 1+strings.Count(strings.TrimRight(line, "\t "), "\t") > d.maxCells
		if strings.TrimSpace(line) != "" && (isTooShort || isTooLong) {
			return true
		}
	}
	return false
}

// hasLiteralBackslash reports whether a cell has a backslash that no database writes, as C:\Users
// does. C:\temp does not show that, since \t is an escape.
func hasLiteralBackslash(cell string) bool {
	if cell == `\N` || !strings.Contains(cell, `\`) {
		return false
	}
	return slices.ContainsFunc(escapePattern.FindAllString(cell, -1), func(escape string) bool {
		// PostgreSQL also reads \101 and \x41, and ends a dump with \. on a line of its own.
		return len(escape) > 1 && !strings.Contains(escapeCodes+"1234567x.", escape[1:])
	})
}

// IsNull reports whether a cell of the last row is a database's NULL. Read returns it as empty.
func (r *Reader) IsNull(cell int) bool { return slices.Contains(r.nulls, cell) }

// readEscape reads what follows a backslash in the dialect Database.
func (r *Reader) readEscape() error {
	c, err := r.next()
	if errors.Is(err, io.EOF) {
		return errors.New("the file ends within an escape")
	}
	next, _ := r.text.Peek(1) // the next read repeats any error
	isWholeCell := len(r.cell) == 0 && (len(next) == 0 || r.endsCell(next[0]))
	switch i := strings.IndexByte(escapeCodes, c); {
	case err != nil:
		return err
	case c == 'N' && isWholeCell:
		r.nulls = append(r.nulls, len(r.row))
	case c == r.separator:
		r.cell = append(r.cell, c)
	case i >= 0:
		r.cell = append(r.cell, escapedBytes[i])
	default:
		return fmt.Errorf("%w: MySQL and PostgreSQL do not write a backslash before %q", ErrDialect, c)
	}
	return nil
}
