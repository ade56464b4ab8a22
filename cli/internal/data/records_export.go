package data

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func recordExportFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "records", Usage: "print values that are JSON objects as records: one per line, or with --output csv a column for each field"},
		&cli.StringFlag{
			Name: "key-column", Usage: "with --records: `NAME` of the field for the key; it is added to records that lack it",
			DefaultText: "the field in which the first record has its key, or else a field named key",
		},
	}
}

func checkRecordExportFlags(c *cli.Context) error {
	switch {
	case !c.Bool("records"):
		return refuseFlags(c, "only applies to records: add --records, or omit the flag", "key-column")
	case c.IsSet("key-column") && c.String("key-column") == "":
		return shell.EmptyFlag("key-column")
	}
	return refuseFlags(c, "cannot be used with --records: omit one of them", "keys-only", "count", "deleted")
}

// recordExport turns entries into the records from which an import would make them again.
type recordExport struct {
	// keyColumn is chosen by the first record, unless the user has named it.
	keyColumn string
	// rows counts the entries. expiring and unresolved count those with something that a record lacks.
	rows, expiring, unresolved int
	firstUnresolved            string
	hasRepeatedKeys            bool
	// flush, unless it is nil, writes the buffered records, which must precede the notes.
	flush func() error
}

// printRecords implements 'match --records' and 'scan --records', and returns the number of entries.
func (sh *commands) printRecords(ctx context.Context, c *cli.Context, client *rest.Client, table string, q kv.Query) (int, error) {
	x := &recordExport{keyColumn: c.String("key-column")}
	if c.String("output") != "csv" {
		lines := shell.NewLineBuffer(sh.Stdout)
		x.flush = lines.Flush
		err := sh.scanRecords(ctx, client, table, q, x, func(d document) error { return lines.Add(d.encode()) })
		return x.rows, err
	}
	sheet, err := newRecordSheet()
	if err != nil {
		return 0, err
	}
	defer sheet.close()
	add := func(d document) error {
		sheet.keyColumn = x.keyColumn
		return sheet.add(d)
	}
	if err := sh.scanRecords(ctx, client, table, q, x, add); err != nil || x.rows == 0 {
		return x.rows, err
	}
	if err := sheet.write(ctx, sh.Stdout, c.Bool("bom")); err != nil {
		return x.rows, err
	}
	if sheet.firstOther != "" {
		sh.Notef("the column %s has the fields whose names are blank, unprintable, too long or too many, starting with %s: "+
			"to import the same values, export with --output json", sheet.otherColumn(), sheet.firstOther)
	} else if flags := sheet.typeFlags(); flags != "" {
		sh.Notef("CSV has only text: to import the same values, add %s", flags)
	}
	return x.rows, nil
}

// scanRecords passes each record to emit, and then notes what the records do not show.
func (sh *commands) scanRecords(ctx context.Context, client *rest.Client, table string, q kv.Query, x *recordExport, emit func(document) error) error {
	bar := sh.NewExportCounter()
	var unprinted error
	next, err := client.ScanEach(ctx, table, q, func(e kv.Entry) bool {
		unprinted = x.add(e, emit)
		bar.Set(x.rows)
		return unprinted == nil
	})
	bar.Stop()
	if x.flush != nil {
		unprinted = cmp.Or(unprinted, x.flush())
	}
	if err := cmp.Or(unprinted, err); err != nil {
		return err
	}
	if x.unresolved > 0 {
		sh.Notef("for %s, starting with %s, the record is only the newest sibling: 'kvnode conflict ls --table %s' lists them",
			shell.Plural(x.unresolved, "unresolved key"), shell.Quoted(x.firstUnresolved), shell.QuoteArg(table))
	}
	if x.expiring > 0 {
		sh.Notef("records have no expiry time, and that of %s is left out: an export without --records has it", shell.Plural(x.expiring, "key"))
	}
	if x.hasRepeatedKeys {
		sh.Notef("a key of a bag has a record for each value: import them with --repeated-keys")
	}
	if x.rows > 1 && mayRepeatKeys(ctx, client, table, q.Index) {
		sh.Notef("the index has --each, so a record comes once for each of its elements: to get it once, add --equal or omit --index")
	}
	if next != "" {
		sh.Notef("there are more entries: continue with --after %s", next)
	}
	return nil
}

// mayRepeatKeys reports whether a query reads several elements of an index of arrays.
func mayRepeatKeys(ctx context.Context, client *rest.Client, table string, q kv.IndexQuery) bool {
	if q.Field == "" || q.Equal != nil {
		return false
	}
	info, _ := client.Table(ctx, table) // only for a note
	return slices.ContainsFunc(info.Indexes, func(x kv.IndexInfo) bool { return x.Field == q.Field && x.Each })
}

func (x *recordExport) add(e kv.Entry, emit func(document) error) error {
	x.rows++
	if !e.Expires.IsZero() {
		x.expiring++
	}
	if tablerules.IsUnresolved(e) {
		x.unresolved, x.firstUnresolved = x.unresolved+1, cmp.Or(x.firstUnresolved, e.Key)
	}
	x.hasRepeatedKeys = x.hasRepeatedKeys || len(e.Values) > 1
	for _, value := range valuesOf(e) {
		d, err := x.recordOf(e, value)
		if err == nil {
			err = emit(d)
		}
		if err != nil {
			return fmt.Errorf("key %s: %w", shell.Quoted(e.Key), err)
		}
	}
	return nil
}

// recordOf returns a value with the key among its members.
func (x *recordExport) recordOf(e kv.Entry, value []byte) (document, error) {
	compact, err := compactJSON(bytes.TrimPrefix(value, []byte("\ufeff")))
	switch {
	case valueio.IsOmitted(value, e.Content):
		return document{}, errors.New("a list has only the hash of a large value of a content table: copy the table with 'kvnode backup'")
	case !utf8.ValidString(e.Key) || !hasText(e.Key):
		return document{}, errors.New("the key is binary or blank, so it cannot be a field: export without --records")
	case err != nil || compact[0] != '{' || !utf8.Valid(compact):
		return document{}, errors.New("the value is not a JSON object: export without --records, or select only objects with the patterns '*' '{}'")
	}
	d := parseDocument(compact)
	if err := d.checkNames(); err != nil {
		return d, fmt.Errorf("the value is ambiguous, because %w: export without --records", err)
	}
	if x.keyColumn == "" {
		x.keyColumn = chooseKeyColumn(d, e.Key)
	}
	switch i := slices.Index(d.names, x.keyColumn); {
	case i < 0:
		d.insert(0, x.keyColumn, quoteJSON(e.Key))
	case !isKey(d.values[i], e.Key):
		return d, fmt.Errorf("the field %s is %s and not the key: give the keys a column of their own, as with --key-column _key",
			shell.Quoted(x.keyColumn), shell.Truncate(string(d.values[i])))
	}
	return d, nil
}

// chooseKeyColumn returns the member that has the key, and prefers one with a usual name.
func chooseKeyColumn(d document, key string) string {
	var equal []string
	for i, name := range d.names {
		if isColumnName(name) && isKey(d.values[i], key) {
			equal = append(equal, name)
		}
	}
	switch usual := likeliestKey(equal); {
	case slices.Contains(equal, usual):
		return usual
	case len(equal) > 0:
		return equal[0]
	default:
		return string(roleKey)
	}
}

func isKey(value []byte, key string) bool {
	text, err := keyText(value)
	return err == nil && text == key
}
