package data

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/cli/internal/csvfile"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/format/input"
)

const (
	// maxRowBytes limits one row. The largest value fits even if it consists of quotes, which CSV
	// doubles.
	maxRowBytes = 17 << 20
	// headerBytes and headerLines limit the search for the header.
	headerBytes = 64 << 10
	headerLines = 100
)

// header is the row that names the columns of a table.
type header struct {
	names []string
	roles []role
	// offset is the header's byte offset, and linesAbove the number of lines before it.
	offset, linesAbove int
	separator          byte
}

// csvTable reads the rows below a header.
type csvTable struct {
	*layout
	header

	rows *csvfile.Reader
	// width is the most cells that a row may have, and needed is the fewest.
	width, needed int
	// isExport is set if the header is that of --output csv, so cells may be escaped by
	// csvfile.Guard.
	isExport, hasNotedSpaces bool
	// lastKey is the key of the previous row.
	lastKey string
	// columns is set for a file of records.
	columns *recordColumns
}

// tableEntries yields the entries of a CSV or TSV file.
func (l *layout) tableEntries(file io.Reader) iter.Seq2[importEntry, error] {
	return func(yield func(importEntry, error) bool) {
		t, err := l.openTable(bufio.NewReaderSize(input.NewReader(file), headerBytes))
		for err == nil {
			var item importEntry
			if item, err = t.next(); err == nil && !yield(item, nil) {
				return
			}
		}
		if !errors.Is(err, io.EOF) {
			yield(importEntry{}, err)
		}
	}
}

// openTable reads up to the end of the header. It returns io.EOF for a file without any text.
func (l *layout) openTable(text *bufio.Reader) (*csvTable, error) {
	head, err := text.Peek(headerBytes) // the next read repeats any error
	find, refuse := l.findHeader, l.noHeader
	if l.records != nil {
		find, refuse = l.findRecordHeader, l.noRecordHeader
	}
	h, isFound := find(head)
	switch {
	case isFound:
	case err != nil && !errors.Is(err, io.EOF):
		return nil, &input.Error{Line: 1 + bytes.Count(head, []byte("\n")), Err: err}
	case err != nil && len(bytes.TrimSpace(head)) == 0:
		return nil, io.EOF
	default:
		return nil, refuse(h)
	}
	if len(bytes.Trim(head[:h.offset], " \r\n"+string(h.separator))) > 0 {
		l.notef("skipped %s above the header", shell.Plural(h.linesAbove, "line"))
	}
	l.hasSemicolons = h.separator == ';'
	isPadded := isPadded(head[h.offset:], h.separator)
	sample := copyLines(head[h.offset:], err != nil)
	_, _ = text.Discard(h.offset) // cannot fail: the bytes are buffered
	t := &csvTable{layout: l, header: h, rows: csvfile.NewReader(text, h.separator, maxRowBytes)}
	t.rows.TrimsPadding = true
	t.rows.Dialect = l.dialect
	if _, _, err = t.rows.Read(); err == nil {
		err = t.checkHeader()
	}
	if t.rows.TrimsPadding = isPadded; err != nil {
		return nil, &input.Error{Line: h.linesAbove + 1, Err: err}
	}
	if t.hasUnknownDialect() {
		t.rows.DetectDialect(sample, t.needed)
	}
	return t, nil
}

// findHeader returns the first row that has a key column and a value column, trying each separator.
// If there is none, it returns false and the row that looks most like a header, for the error
// message.
func (l *layout) findHeader(head []byte) (likeliest header, isFound bool) {
	var best []int
	for h := range l.headerCandidates(head) {
		if h.has(roleKey, roleKeyBase64) && h.has(roleValue, roleValueBase64) {
			return h, true
		}
		if rank := l.rank(h); slices.Compare(rank, best) > 0 {
			likeliest, best = h, rank
		}
	}
	return likeliest, false
}

// headerCandidates yields each of the first lines, once for each separator.
func (l *layout) headerCandidates(head []byte) iter.Seq[header] {
	return func(yield func(header) bool) {
		for offset, line := 0, 0; offset < len(head) && line < headerLines; line++ {
			for _, separator := range []byte(l.separators) {
				h := l.headerAt(head[offset:], separator)
				if h.offset, h.linesAbove = offset, line; !yield(h) {
					return
				}
			}
			offset = nextLine(head, offset)
		}
	}
}

func nextLine(text []byte, offset int) int {
	offset += len(firstLine(text[offset:])) + 1
	if offset < len(text) && string(text[offset-1:offset+1]) == "\r\n" {
		offset++
	}
	return offset
}

// rank scores how much a row looks like the header. The criteria, most important first, are:
//
//   - how many of the wanted columns it has, allowing for typos
//   - whether most of its cells have text, unlike those of a title row
//   - how many cells it has
func (l *layout) rank(h header) []int {
	var wanted, mostlyFilled int
	for _, r := range []role{roleKey, roleValue} {
		if len(h.names) > 1 && (h.has(r) || l.chosen[r] != "" && shell.Nearest(h.names, l.chosen[r]) != "") {
			wanted++
		}
	}
	if h.numNames() > max(1, len(h.names)/2) {
		mostlyFilled = 1
	}
	return []int{wanted, mostlyFilled, len(h.names)}
}

func (l *layout) headerAt(text []byte, separator byte) header {
	rows := csvfile.NewReader(bytes.NewReader(text), separator, headerBytes)
	rows.TrimsPadding = true
	rows.Dialect = l.dialect
	names, _, _ := rows.Read() // a line that does not parse is not the header
	h := header{names: names, separator: separator}
	for _, name := range names {
		h.roles = append(h.roles, l.roles[foldName(name)])
	}
	return h
}

// numNames counts the cells that are not blank.
func (h header) numNames() (n int) {
	for _, name := range h.names {
		if hasText(name) {
			n++
		}
	}
	return n
}

func (h header) has(roles ...role) bool {
	return slices.ContainsFunc(h.roles, func(r role) bool { return slices.Contains(roles, r) })
}

func firstLine(text []byte) []byte {
	if end := bytes.IndexAny(text, "\r\n"); end >= 0 {
		return text[:end]
	}
	return text
}

// isPadded reports whether every separator in the header has a space next to it, as in a
// hand-aligned file.
func isPadded(text []byte, separator byte) bool {
	line, s := string(firstLine(text)), string(separator)
	n := strings.Count(line, s)
	return n > 0 && (strings.Count(line, s+" ") == n || strings.Count(line, " "+s) == n)
}

func (l *layout) noHeader(likeliest header) error {
	next := "name two columns with --key-column and --value-column, or add a header; " + l.suggestRecords(likeliest.names)
	if len(likeliest.names) < 2 {
		next = "add the missing column, or set --separator, or set --format if the file is not CSV or TSV"
	}
	return fmt.Errorf("no header has the columns %s and %s; line %d has %s: %s",
		shell.Quoted(l.columnOf(roleKey)), shell.Quoted(l.columnOf(roleValue)), likeliest.linesAbove+1, listNames(likeliest.names), next)
}

func (t *csvTable) checkHeader() error {
	if t.records != nil {
		return t.checkRecordHeader()
	}
	return t.checkEntryHeader()
}

func (t *csvTable) checkEntryHeader() error {
	read := []role{roleKey, roleKeyBase64, roleValue, roleValueBase64, roleTTL, roleExpires, rolePersistent, roleIsBase64}
	for i, r := range t.header.roles {
		if slices.Contains(read, r) && slices.Index(t.header.roles, r) < i {
			return fmt.Errorf("the header has the column %s more than once: rename one", shell.Quoted(t.names[i]))
		}
	}
	for _, r := range []role{roleTTL, roleExpires} {
		if t.chosen[r] != "" && !t.has(r) {
			return fmt.Errorf("the header has no column %s, which --%s-column names", shell.Quoted(t.chosen[r]), r)
		}
	}
	if t.has(roleKey) && t.has(roleKeyBase64) && !t.has(roleValue) { // its values would all be empty
		return fmt.Errorf("the header looks like an export, but lacks the column %q", roleValue)
	}
	t.needed = 1 + max(t.firstOf(roleKey, roleKeyBase64), t.firstOf(roleValue, roleValueBase64))
	t.isExport = t.has(roleKeyBase64) && t.has(roleValueBase64)
	if i := slices.Index(t.names, string(roleContentType)); t.isExport && i >= 0 && t.header.roles[i] == roleSkipped && !t.isSkipped(t.names[i]) {
		t.header.roles[i] = roleContentType
	}
	return nil
}

func (h header) firstOf(plain, base64 role) int {
	if i := slices.Index(h.roles, plain); i >= 0 {
		return i
	}
	return slices.Index(h.roles, base64)
}

// next returns the entry of the next row that is not empty, or io.EOF.
func (t *csvTable) next() (item importEntry, err error) {
	cells, line, err := t.rows.Read()
	for err == nil && !slices.ContainsFunc(cells, hasText) {
		cells, line, err = t.rows.Read()
	}
	if line += t.linesAbove; errors.Is(err, io.EOF) {
		return item, err
	}
	if err == nil {
		err = t.checkCells(cells)
	}
	switch {
	case err != nil:
	case t.records != nil:
		item, err = t.parseRecordRow(cells, line)
	default:
		item, err = t.parseRow(cells)
	}
	if err != nil {
		return item, &input.Error{Line: line, Err: withDialectHint(err)}
	}
	if !t.isExport && !t.hasNotedSpaces && strings.TrimSpace(item.Key) != item.Key {
		t.hasNotedSpaces = true
		t.notef("line %d: spaces are part of a cell, as in the key %s", line, shell.Quoted(item.Key))
	}
	item.line, item.size = line, len(item.Key)+len(item.Value)
	if t.isExport && item.Key == t.lastKey {
		// Only the export of a bag has several rows for a key. As a list, the value is refused by any other table, where it
		// would replace that of the row before.
		item.Value, item.Values = nil, [][]byte{item.Value}
	}
	t.lastKey = item.Key
	return item, nil
}

// hasText reports whether a cell is not blank. It ignores the Ctrl-Z that DOS programs put at the
// end of a file.
func hasText(cell string) bool { return strings.Trim(cell, " \t\x1a") != "" }

// checkCells rejects a row whose cells may have shifted into other columns. Trailing empty cells
// are allowed if the first row has as many.
func (t *csvTable) checkCells(cells []string) error {
	if t.width == 0 {
		t.width = max(len(t.names), len(cells))
	}
	switch {
	case len(cells) > t.width, slices.ContainsFunc(cells[min(len(cells), len(t.names)):], hasText):
		return fmt.Errorf("this row has %d cells but the header has %d: put quotes around a cell that contains %q", len(cells), len(t.names), t.separator)
	case len(cells) < t.needed:
		return fmt.Errorf("this row has %s but the header has %d: complete it, or remove it if it is a note", shell.Plural(len(cells), "cell"), len(t.names))
	case len(cells) == len(t.names) && strings.Trim(cells[0], "\ufeff\"") == t.names[0] && slices.Equal(cells[1:], t.names[1:]):
		return errors.New("this row repeats the header, perhaps because files were concatenated: remove it")
	default:
		return nil
	}
}

func (t *csvTable) parseRow(cells []string) (importEntry, error) {
	row := importRow{layout: t.layout}
	for i, cell := range cells[:min(len(cells), len(t.names))] {
		if t.isExport {
			cell = csvfile.Unguard(cell)
		}
		if as := t.header.roles[i]; as != roleSkipped && cell != "" {
			if err := row.set(t.names[i], as, []byte(cell)); err != nil {
				return importEntry{}, err
			}
		}
	}
	if row.entry.KeyBase64 == nil {
		return importEntry{}, fmt.Errorf("the cell in the column %s is empty: give the row a key, or remove it", shell.Quoted(t.columnOf(roleKey)))
	}
	if row.entry.ValueBase64 == nil && t.rows.IsNull(t.firstOf(roleValue, roleValueBase64)) {
		return importEntry{}, fmt.Errorf("the cell in the column %s is NULL: give the row a value, remove it, or store whole rows with --records", shell.Quoted(t.columnOf(roleValue)))
	}
	if row.entry.ValueBase64 == nil {
		row.entry.ValueBase64 = []byte{}
	}
	return row.toEntry()
}
