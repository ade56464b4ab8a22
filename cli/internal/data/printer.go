package data

import (
	"bufio"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"io"
	"time"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/csvfile"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// alignedRows is how many rows are buffered to align their columns.
const alignedRows = 1000

// exportBufferBytes is how much CSV is written at once.
const exportBufferBytes = 32 << 10

// entryPrinter streams entries in the selected output format. In a table and in CSV, a key of a bag
// has a row for each value.
type entryPrinter struct {
	sh             *commands
	json, keysOnly bool
	table          *shell.TableWriter
	csv            *csvPrinter // nil unless the format is CSV
	lines          *shell.LineBuffer
	// line is reused for each plain entry in JSON.
	line []byte
	// rows counts the entries, and unflushed the lines that the table has buffered.
	rows, unflushed int
	// deleted says whether to print conflicts that were resolved as deletes. If it is false,
	// omitted counts them.
	deleted bool
	omitted int
	// hashOnly counts the entries in JSON that have a hash in place of their value.
	hashOnly int
}

func (sh *commands) newEntryPrinter(c *cli.Context) *entryPrinter {
	p := &entryPrinter{sh: sh, json: c.String("output") == "json", keysOnly: c.Bool("keys-only"), deleted: c.Bool("deleted"), table: shell.NewTableWriter(sh.Stdout)}
	p.lines = shell.NewLineBuffer(sh.Stdout)
	if c.String("output") == "csv" {
		p.csv = newCSVPrinter(c, sh.Stdout)
	}
	return p
}

func (p *entryPrinter) printPage(ctx context.Context, client *rest.Client, table string, q kv.Query) error {
	isExport := p.json && q.Limit == 0 && !q.KeysOnly // an export reports what it omits
	q.Deleted = p.deleted || isExport
	next, err := p.addAll(ctx, client, table, q)
	if err == nil {
		p.header()
	}
	switch err = errors.Join(err, p.flush()); {
	case err != nil:
	case p.omitted > 0:
		p.sh.Notef("omitted %s resolved as a delete; use --deleted to include them", shell.Plural(p.omitted, "conflict"))
	case next != "" && p.json:
		return p.sh.ShowLine(httpwire.NextJSON{Type: "next", Next: next})
	case next != "":
		p.sh.Notef("there are more entries: continue with --after %s", next)
	}
	return err
}

func (p *entryPrinter) addAll(ctx context.Context, client *rest.Client, table string, q kv.Query) (next string, err error) {
	bar := p.sh.NewExportCounter()
	defer bar.Stop()
	var unprinted error
	next, err = client.ScanEach(ctx, table, q, func(e kv.Entry) bool {
		if e.Deleted && !p.deleted {
			p.omitted++
			return true
		}
		unprinted = p.add(e)
		bar.Set(p.rows)
		return unprinted == nil
	})
	return next, cmp.Or(unprinted, err)
}

func (p *entryPrinter) add(e kv.Entry) error {
	if p.csv != nil && p.rows == 0 {
		p.csv.hasTypes = e.Content != nil
	}
	p.header()
	switch p.rows++; {
	case p.json:
		if valueio.IsOmitted(e.Value, e.Content) {
			p.hashOnly++
		}
		return p.addJSON(&e)
	case p.csv != nil:
		return p.csv.add(e)
	case p.keysOnly:
		p.table.Row(shell.Cell(e.Key))
	case e.Deleted && len(e.Siblings) == 0:
		p.table.Row(shell.Cell(e.Key), "-", "absent")
	default:
		for _, value := range valuesOf(e) {
			p.table.Row(shell.Cell(e.Key), shownValue(e, value), stateCell(e))
		}
	}
	if p.unflushed += len(valuesOf(e)); p.unflushed >= alignedRows {
		p.unflushed = 0
		return p.table.Flush()
	}
	return nil
}

func (p *entryPrinter) addJSON(e *kv.Entry) error {
	if len(e.Siblings) == 0 {
		var isPlain bool
		if p.line, isPlain = httpwire.AppendPlainEntry(p.line[:0], e); isPlain {
			return p.lines.Add(p.line)
		}
	}
	return p.lines.Encode(newEntryJSON(*e))
}

// header prints the header if no row has been printed yet.
func (p *entryPrinter) header() {
	switch {
	case p.rows > 0 || p.json:
	case p.csv != nil:
		p.csv.header()
	case !p.keysOnly:
		p.table.Row("KEY", "VALUE", "STATE")
	}
}

// flush writes any buffered output, and notes what the format could not show.
func (p *entryPrinter) flush() error {
	if err := p.lines.Flush(); err != nil {
		return err
	}
	if p.hashOnly > 0 {
		p.sh.Notef("printed only the hash and size of %s; copy a content table with 'kvnode backup'", shell.Plural(p.hashOnly, "value"))
	}
	if p.csv == nil {
		return p.table.Flush()
	}
	if p.csv.conflicts > 0 {
		p.sh.Notef("for %s, CSV has only the value that readers see: --output json includes the siblings", shell.Plural(p.csv.conflicts, "conflict"))
	}
	return shell.WrapOutputError(p.csv.out.Flush())
}

// csvPrinter writes entries as CSV that is safe to open in a spreadsheet, and that 'put --from'
// reads back exactly.
type csvPrinter struct {
	out      *bufio.Writer // keeps its first error for Flush
	keysOnly bool
	withBOM  bool
	// hasTypes adds the column of media types, for a content table.
	hasTypes bool
	// conflicts counts the entries whose siblings are left out.
	conflicts int
}

func newCSVPrinter(c *cli.Context, w io.Writer) *csvPrinter {
	return &csvPrinter{out: bufio.NewWriterSize(w, exportBufferBytes), keysOnly: c.Bool("keys-only"), withBOM: c.Bool("bom")}
}

func (p *csvPrinter) header() {
	if p.withBOM {
		_, _ = p.out.WriteRune('\ufeff')
	}
	if p.keysOnly {
		_ = p.row(string(roleKey), string(roleKeyBase64))
		return
	}
	_ = p.entryRow(string(roleContentType), string(roleKey), string(roleValue), string(roleExpires), string(rolePersistent), string(roleKeyBase64), string(roleValueBase64))
}

func (p *csvPrinter) add(e kv.Entry) error {
	if e.Type.IsCollection() && !p.keysOnly {
		return shell.Usagef("CSV cannot say that %s is a %s: use --keys-only or --output json, or 'kvnode backup' to copy a Redis table", shell.Quoted(e.Key), e.Type)
	}
	key, keyBase64 := cellsOf(e.Key)
	if p.keysOnly {
		return p.row(key, keyBase64)
	}
	if valueio.IsOmitted(e.Value, e.Content) { // an import of an empty cell would empty the key
		return shell.Usagef("CSV cannot show the large value of %s: use --keys-only or --output json, or 'kvnode backup' to copy a content table", shell.Quoted(e.Key))
	}
	if len(e.Siblings) > 1 {
		p.conflicts++
	}
	var expires, persistent string
	if !e.Expires.IsZero() {
		expires = e.Expires.UTC().Format(time.RFC3339Nano)
	} else if e.Persistent {
		persistent = "true"
	}
	for _, raw := range valuesOf(e) {
		value, valueBase64 := cellsOf(httpwire.AsString(raw))
		if err := p.entryRow(csvfile.Guard(shell.Printable(e.Content.MediaType())), key, value, expires, persistent, keyBase64, valueBase64); err != nil {
			return err
		}
	}
	return nil
}

// entryRow writes cells, followed by the media type if there is a column for it.
func (p *csvPrinter) entryRow(mediaType string, cells ...string) error {
	if p.hasTypes {
		cells = append(cells, mediaType)
	}
	return p.row(cells...)
}

func (p *csvPrinter) row(cells ...string) error {
	_, err := p.out.Write(csvfile.AppendLine(p.out.AvailableBuffer(), cells...))
	return shell.WrapOutputError(err)
}

// cellsOf returns text for either the plain or the base64 column. Base64 is used for bytes that
// would not survive a spreadsheet or are unsafe on a terminal, and for blank text, which would look
// like an empty row.
func cellsOf(text string) (plain, encoded string) {
	if utf8.ValidString(text) && hasText(text) && shell.IsAllTerminalSafe(text) {
		return csvfile.Guard(text), ""
	}
	return "", csvfile.Guard(base64.StdEncoding.EncodeToString([]byte(text)))
}

func stateCell(e kv.Entry) string {
	if e.Pending {
		return "pending"
	}
	return string(e.State)
}
