package data

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/cli/internal/csvfile"
	"github.com/kvnode/kvnode/cli/internal/peerexport"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/format/input"
)

// unnamedColumns is what --skip-column calls the columns whose header is empty.
const unnamedColumns = "unnamed"

// recordRoles returns the roles that a column of records can have. Only a flag gives it one of the last two,
// since a record may well have a field named "expires" of its own.
func (l *layout) recordRoles() []role {
	return slices.DeleteFunc([]role{roleKey, roleTTL, roleExpires}, func(r role) bool { return r != roleKey && l.chosen[r] == "" })
}

// recordEntry returns the entry of a document. field returns the text of the column that has a role.
func (l *layout) recordEntry(d document, field func(role) (string, error)) (importEntry, error) {
	row := importRow{layout: l}
	for _, r := range l.recordRoles() {
		text, err := field(r)
		if err == nil && r == roleKey && !hasText(text) {
			err = fmt.Errorf("the key in %s is empty: give the record a key, or remove it", shell.Quoted(l.columnOf(r)))
		}
		if err := cmp.Or(err, row.set(l.columnOf(r), r, []byte(text))); err != nil {
			return importEntry{}, err
		}
	}
	row.entry.ValueBase64 = d.encode()
	return row.toEntry()
}

// jsonRecords yields an entry for each object of a file.
func (l *layout) jsonRecords(file io.Reader) iter.Seq2[importEntry, error] {
	return func(yield func(importEntry, error) bool) {
		isEmpty, seen, skipped := true, map[role]bool{}, map[string]bool{}
		for v, err := range input.Values(file, "", maxEntryBytes) {
			var item importEntry
			if err == nil {
				item, err = l.parseRecord(v, seen, skipped)
			}
			if isEmpty = false; !yield(item, err) || err != nil {
				return
			}
		}
		if err := cmp.Or(l.checkChosenFields(seen), l.checkSkippedFields(skipped)); err != nil && !isEmpty {
			yield(importEntry{}, err)
		}
	}
}

// checkSkippedFields reports a --skip-column that has matched nothing. If it is misspelled, the records have
// been stored with what the user meant to leave out.
func (l *layout) checkSkippedFields(skipped map[string]bool) error {
	for _, name := range l.records.skipped {
		if !skipped[foldName(name)] {
			return fmt.Errorf("no record has the field %s named by --skip-column: if it is misspelled, correct it and import the file again", shell.Quoted(name))
		}
	}
	return nil
}

// parseRecord is parseEntry for a record. It adds the folded names of the fields that it leaves out to skipped.
func (l *layout) parseRecord(v input.Value, seen map[role]bool, skipped map[string]bool) (item importEntry, err error) {
	if len(l.records.types) > 0 || l.records.decimalMark != "" {
		return item, errors.New("the file is JSON, whose values keep their types: omit --column-type and --decimal-mark")
	}
	whole, err := parseObject(v.Raw)
	if err == nil && whole.member("key") != nil {
		err = peerexport.CheckRecord(whole.member("value"), whole.member("doc"))
	}
	if err == nil {
		item, err = l.recordEntry(l.withoutSkipped(whole, skipped), func(r role) (string, error) { return l.memberFor(whole, r, seen) })
	}
	if err != nil {
		return item, &input.Error{Line: v.Line, Err: err}
	}
	item.line, item.size = v.Line, len(item.Key)+len(item.Value)
	return item, nil
}

func (l *layout) withoutSkipped(whole document, skipped map[string]bool) (kept document) {
	if len(l.records.skipped) == 0 {
		return whole
	}
	for i, name := range whole.names {
		if l.isSkipped(name) {
			skipped[foldName(name)] = true
		} else {
			kept.add(name, whole.values[i])
		}
	}
	return kept
}

func parseObject(raw []byte) (document, error) {
	if raw[0] != '{' {
		return document{}, fmt.Errorf("%s is not a record: write each as an object, in sequence or in one array", shell.Truncate(string(raw)))
	}
	compact, err := compactJSON(raw)
	if err != nil {
		return document{}, err
	}
	d := parseDocument(compact)
	if err := d.checkNames(); err != nil {
		return d, fmt.Errorf("this record is ambiguous, because %w: remove one", err)
	}
	return d, nil
}

// memberFor returns the text of the member that has a role. Only the key is required.
func (l *layout) memberFor(d document, r role, seen map[role]bool) (string, error) {
	i, err := findColumn(d.names, l.columnOf(r))
	seen[r] = seen[r] || i >= 0
	switch {
	case err != nil:
		return "", err
	case i < 0 && r == roleKey:
		return "", l.missingKey(d, seen[r])
	case i < 0, r != roleKey && string(d.values[i]) == "null":
		return "", nil
	}
	text, err := keyText(d.values[i])
	if r == roleKey && isExtendedJSON(d.values[i]) {
		return "", extendedJSONKey(d.names[i], d.values[i])
	}
	if err != nil {
		return "", fmt.Errorf("%s is %s: %w: correct it, or choose another field with --%s-column", shell.Quoted(d.names[i]), shell.Truncate(string(d.values[i])), err, r)
	}
	return text, nil
}

// missingKey explains a record without a key. The likely cause depends on whether earlier ones had one.
func (l *layout) missingKey(d document, othersHaveIt bool) error {
	name := shell.Quoted(l.columnOf(roleKey))
	if othersHaveIt {
		return fmt.Errorf("this record has no field %s: give it a key, or remove it", name)
	}
	if i := slices.IndexFunc(d.values, func(v []byte) bool { return strings.HasPrefix(string(v), "[{") }); i >= 0 && likeliestKey(d.names) == "NAME" {
		return fmt.Errorf("this object has no field %s: if the records are in its field %s, save that array as a file of its own", name, shell.Quoted(d.names[i]))
	}
	return fmt.Errorf("this record has no field %s, but %s: choose the key with --key-column %s", name, listNames(d.names), shell.QuoteArg(likeliestKey(d.names)))
}

// recordColumns describes the columns of a CSV file of records.
type recordColumns struct {
	// members has the name of each column's member, and types its type.
	members []string
	types   []columnType
	// isDropped marks the columns that --skip-column names.
	isDropped []bool
	columnFor map[role]int

	hasNotedFormula, hasNotedTotals bool
}

// checkRecordHeader is checkEntryHeader for records.
func (t *csvTable) checkRecordHeader() (err error) {
	c := &recordColumns{columnFor: map[role]int{}}
	firstAt := map[string]int{}
	for i, cell := range t.names {
		name := csvfile.UnguardFormula(cell)
		c.members, c.isDropped = append(c.members, name), append(c.isDropped, t.isSkipped(cmp.Or(name, unnamedColumns)))
		if name == "" || c.isDropped[i] {
			continue
		}
		if first, isRepeated := firstAt[name]; isRepeated {
			return fmt.Errorf("columns %d and %d are both named %s: rename one", first+1, i+1, shell.Quoted(name))
		}
		firstAt[name], t.needed = i, i+1
	}
	t.columns = c
	c.types, err = t.records.typesOf(c.members)
	return cmp.Or(err, t.findNamedColumns())
}

// findNamedColumns looks for the columns that flags name. A misspelled --skip-column would store what the
// user meant to leave out.
func (t *csvTable) findNamedColumns() error {
	c := t.columns
	for _, name := range t.records.skipped {
		if i, _ := findColumn(c.members, name); i < 0 && name != unnamedColumns { // all that match are skipped
			return noColumn(name, "skip-column", c.members)
		}
	}
	for _, r := range t.recordRoles() {
		switch i, err := findColumn(c.members, t.columnOf(r)); {
		case err != nil:
			return err
		case i < 0:
			return noColumn(t.columnOf(r), string(r)+"-column", c.members)
		default:
			c.columnFor[r], t.needed = i, max(t.needed, i+1)
		}
	}
	return nil
}

// parseRecordRow is parseRow for records.
func (t *csvTable) parseRecordRow(cells []string, line int) (importEntry, error) {
	c, d := t.columns, document{}
	for i, cell := range cells[:min(len(cells), len(c.members))] {
		switch name := c.members[i]; {
		case c.isDropped[i], name == "" && !hasText(cell):
		case name == "":
			return importEntry{}, fmt.Errorf("column %d has %s, but no name: name it in the header, or add --skip-column %s", i+1, shell.Quoted(cell), unnamedColumns)
		case t.rows.IsNull(i):
			d.add(name, []byte("null"))
		default:
			cells[i] = t.unguarded(cell, c.types[i], line)
			value, err := t.valueOf(cells[i], c.types[i])
			if err != nil {
				return importEntry{}, fmt.Errorf("column %s: %w", shell.Quoted(name), err)
			}
			if value != nil {
				d.add(name, value)
			}
		}
	}
	t.noteTotals(cells[c.columnFor[roleKey]], line)
	return t.recordEntry(d, func(r role) (string, error) { return c.textFor(r, cells) })
}

// textFor returns the text of the column that has a role.
func (c *recordColumns) textFor(r role, cells []string) (string, error) {
	i := c.columnFor[r]
	if c.types[i].ofCell(cells[i]) != typeJSON || !hasText(cells[i]) {
		return cells[i], nil
	}
	text, err := keyText([]byte(strings.TrimSpace(cells[i])))
	if err != nil {
		return "", fmt.Errorf("column %s: %w: correct it, or choose another with --%s-column", shell.Quoted(c.members[i]), err, r)
	}
	return text, nil
}

// noteTotals warns of the last row of a report, which nothing else tells from a record.
func (t *csvTable) noteTotals(key string, line int) {
	if !t.columns.hasNotedTotals && slices.Contains([]string{"total", "total:", "totals", "grandtotal", "subtotal", "sum"}, foldName(key)) {
		t.columns.hasNotedTotals = true
		t.notef("line %d: %s may be a row of totals, but is imported as a record: delete that key if so", line, shell.Quoted(key))
	}
}

// unguarded removes the apostrophe that an export or a person has put before a formula.
func (t *csvTable) unguarded(cell string, as columnType, line int) string {
	text := csvfile.UnguardFormula(cell)
	if as == typeText || text == cell || !t.mayBeSpreadsheet() {
		return cell
	}
	if !t.columns.hasNotedFormula {
		t.columns.hasNotedFormula = true
		t.notef("line %d: removed the apostrophe that keeps a spreadsheet from running %s; --column-type NAME=text keeps those", line, shell.Quoted(text))
	}
	return text
}

// valueOf converts a cell to JSON. It returns nil if the member is to be left out.
func (t *csvTable) valueOf(cell string, as columnType) ([]byte, error) {
	trimmed := strings.TrimSpace(cell)
	switch as = as.ofCell(cell); {
	case as == typeDefault, as == typeText, as == typeOptional && cell != "":
		return quoteJSON(cell), nil
	case trimmed == "":
		return nil, nil
	case as == typeNumber:
		number, err := parseNumber(trimmed, t.records.decimalMark, t.hasSemicolons)
		return []byte(number), err
	case as == typeBoolean:
		isTrue, err := parseYesNo(trimmed)
		if err != nil {
			return nil, fmt.Errorf("%w: correct it, or leave the column as text", err)
		}
		return strconv.AppendBool(nil, isTrue), nil
	}
	value, err := jsonOfCell(cell)
	if err != nil {
		return nil, fmt.Errorf("%s is not JSON (%w): correct it, or give the column the type mixed", shell.Quoted(cell), err)
	}
	return value, nil
}

func jsonOfCell(cell string) ([]byte, error) {
	trimmed := strings.TrimSpace(cell)
	if strings.EqualFold(trimmed, "true") || strings.EqualFold(trimmed, "false") {
		trimmed = strings.ToLower(trimmed) // a spreadsheet saves them in upper case
	}
	return compactJSON([]byte(trimmed))
}

// ofCell returns the type of one cell in a column of this type.
func (as columnType) ofCell(cell string) columnType {
	if as != typeMixed {
		return as
	}
	if _, err := jsonOfCell(cell); err != nil {
		return typeOptional
	}
	return typeJSON
}

// findRecordHeader is findHeader for records: it returns the first row that has the key column, split by
// the separator that gives it the most names. A row with no other name may be a title, and so is the
// header only if there is no better one.
func (l *layout) findRecordHeader(head []byte) (best header, isFound bool) {
	var bestRank []int
	for h := range l.headerCandidates(head) {
		if isFound && h.linesAbove > best.linesAbove && best.numNames() > 1 {
			break
		}
		i, _ := findColumn(h.names, l.columnOf(roleKey)) // checkRecordHeader reports an ambiguous name
		hasKey := i >= 0 || slices.Contains(h.names, csvfile.GuardFormula(l.columnOf(roleKey)))
		switch rank := l.rank(h); {
		case hasKey && (!isFound || h.numNames() > best.numNames()):
			best, isFound = h, true
		case !isFound && slices.Compare(rank, bestRank) > 0:
			best, bestRank = h, rank
		}
	}
	return best, isFound
}

func (l *layout) noRecordHeader(likeliest header) error {
	next := "choose the key with --key-column " + shell.QuoteArg(cmp.Or(shell.Nearest(likeliest.names, l.chosen[roleKey]), likeliestKey(likeliest.names))) + ", or add a header"
	if len(likeliest.names) < 2 {
		next = "add a header, or set --key-column, --separator or --format"
	}
	return fmt.Errorf("no header has the column %s; line %d has %s: %s", shell.Quoted(l.columnOf(roleKey)), likeliest.linesAbove+1, listNames(likeliest.names), next)
}
