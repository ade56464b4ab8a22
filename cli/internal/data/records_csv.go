package data

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"

	"github.com/kvnode/kvnode/cli/internal/csvfile"
	"github.com/kvnode/kvnode/cli/internal/shell"
)

// maxColumns and maxNameBytes keep a header within what an import searches, even if every name is quoted.
const (
	maxColumns   = 4000
	maxNameBytes = 24 << 10
)

// recordSheet writes records as CSV. The columns and their types depend on all records, so it keeps
// those in a temporary file until it has seen the last. A second scan could find other fields.
type recordSheet struct {
	file    *os.File
	spool   *bufio.Writer
	columns []sheetColumn
	at      map[string]int // the index of each column
	// rows counts the records, and nameBytes the length of all names.
	rows, nameBytes int
	// keyColumn gets a column even beyond the limits.
	keyColumn string
	// firstOther is the quoted name of the first field that has no column. Such fields share a last column, as a JSON
	// object, so that one user's record cannot stop the export of a table.
	firstOther string
}

// sheetColumn is what the records so far have in one field.
type sheetColumn struct {
	name string
	// present counts the records that have the field. The others count its kinds of value.
	present, texts, numbers, booleans int
	hasEmptyText                      bool
}

func newRecordSheet() (*recordSheet, error) {
	file, err := os.CreateTemp("", "kvnode-records-")
	if err != nil {
		return nil, spoolError(err)
	}
	_ = os.Remove(file.Name()) // nothing is left if the process is killed; where this fails, close removes it
	return &recordSheet{file: file, spool: bufio.NewWriterSize(file, exportBufferBytes), at: map[string]int{}}, nil
}

func spoolError(err error) error {
	return fmt.Errorf("CSV needs a temporary copy of the records (%w): set TMPDIR to a directory with room, or use --output json", err)
}

func (s *recordSheet) close() {
	_ = s.file.Close()           // nothing in it is needed any more
	_ = os.Remove(s.file.Name()) // it may be gone already
}

func (s *recordSheet) add(d document) error {
	for i, name := range d.names {
		if _, isKnown := s.at[name]; !isKnown {
			if !s.admitsColumn(name) {
				s.firstOther = cmp.Or(s.firstOther, shell.Quoted(name))
				continue
			}
			s.addColumn(name)
		}
		s.columns[s.at[name]].note(d.values[i])
	}
	s.rows++
	if _, err := s.spool.Write(append(d.encode(), '\n')); err != nil {
		return spoolError(err)
	}
	return nil
}

func (s *recordSheet) admitsColumn(name string) bool {
	hasRoom := len(s.columns) < maxColumns && s.nameBytes+len(name) <= maxNameBytes
	return isColumnName(name) && (hasRoom || name == s.keyColumn)
}

func isColumnName(name string) bool { return hasText(name) && fitsCell(name) }

func (s *recordSheet) addColumn(name string) {
	name = strings.Clone(name) // it would keep its whole record in memory
	s.nameBytes += len(name)
	s.at[name] = len(s.columns)
	s.columns = append(s.columns, sheetColumn{name: name})
}

// otherColumn returns an unused name for the column of the fields that have none of their own.
func (s *recordSheet) otherColumn() string {
	for name := "other_fields"; ; name = "_" + name {
		if _, isUsed := s.at[name]; !isUsed {
			return name
		}
	}
}

// fitsCell reports whether text has no control characters other than tabs and line ends.
func fitsCell(text string) bool {
	return shell.IsAllTerminalSafe(strings.ReplaceAll(text, "\r\n", "\n"))
}

func (c *sheetColumn) note(value []byte) {
	switch c.present++; value[0] {
	case '"':
		if text, err := stringOf(value); err == nil && fitsCell(text) {
			c.texts, c.hasEmptyText = c.texts+1, c.hasEmptyText || len(text) == 0
		}
	case 't', 'f':
		c.booleans++
	case '{', '[', 'n':
	default:
		c.numbers++
	}
}

// typeAmong returns the simplest type with which an import of so many rows restores the column exactly.
func (c *sheetColumn) typeAmong(rows int) columnType {
	switch {
	case c.texts == rows:
		return typeDefault
	case c.texts == c.present && !c.hasEmptyText:
		return typeOptional
	case c.numbers == c.present:
		return typeNumber
	case c.booleans == c.present:
		return typeBoolean
	case c.texts > 0:
		return typeMixed
	default:
		return typeJSON
	}
}

// cellOf returns a value as it is written in a column of a type. JSON needs no guard: only a number can start like a formula.
func cellOf(value []byte, as columnType) string {
	if value[0] == '"' && as != typeJSON {
		text, err := stringOf(value)
		// Among other types, the text 5 and the empty text need their quotes.
		isUnambiguous := func() bool { return err == nil && text != "" && fitsCell(text) && as.ofCell(text) != typeJSON }
		if as != typeMixed || isUnambiguous() {
			return csvfile.GuardFormula(text)
		}
	}
	return shell.EscapeJSON(string(value))
}

// typeFlags returns the flags for the columns that are not plain text.
func (s *recordSheet) typeFlags() string {
	var flags []string
	for _, c := range s.columns {
		if as := c.typeAmong(s.rows); as != typeDefault {
			flags = append(flags, "--column-type "+shell.QuoteArg(c.name+"="+string(as)))
		}
	}
	return strings.Join(flags, " ")
}

func (s *recordSheet) write(ctx context.Context, to io.Writer, withBOM bool) error {
	if err := s.spool.Flush(); err != nil {
		return spoolError(err)
	}
	out, cells := bufio.NewWriterSize(to, exportBufferBytes), make([]string, len(s.columns))
	if withBOM {
		_, _ = out.WriteRune('\ufeff') // out keeps its first error
	}
	for i, c := range s.columns {
		cells[i] = csvfile.GuardFormula(c.name)
	}
	if s.firstOther != "" {
		cells = append(cells, s.otherColumn())
	}
	records := bufio.NewReader(io.NewSectionReader(s.file, 0, math.MaxInt64))
	for ctx.Err() == nil {
		if _, err := out.Write(csvfile.AppendLine(out.AvailableBuffer(), cells...)); err != nil {
			return shell.WrapOutputError(err)
		}
		switch record, err := records.ReadBytes('\n'); {
		case errors.Is(err, io.EOF):
			return shell.WrapOutputError(out.Flush())
		case err != nil:
			return spoolError(err)
		default:
			s.fill(cells, parseDocument(record))
		}
	}
	return context.Cause(ctx)
}

// fill sets the cells of a row.
func (s *recordSheet) fill(cells []string, d document) {
	clear(cells)
	var others document
	for i, name := range d.names {
		at, hasColumn := s.at[name]
		if !hasColumn {
			others.add(name, d.values[i])
			continue
		}
		cells[at] = cellOf(d.values[i], s.columns[at].typeAmong(s.rows))
	}
	if len(others.names) > 0 {
		cells[len(s.columns)] = shell.EscapeJSON(string(others.encode()))
	}
}
