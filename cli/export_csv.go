package cli

import (
	"bufio"
	"encoding/base64"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/internal/csvfile"
	"github.com/kvnode/kvnode/kv"
)

// csvPrinter writes entries as CSV that is safe to open in a spreadsheet, and that 'put --from' reads back exactly.
type csvPrinter struct {
	out      *bufio.Writer // it keeps its first error
	keysOnly bool
	withBOM  bool
	// conflicts counts the entries whose siblings are left out.
	conflicts int
}

func newCSVPrinter(c *cli.Context, w io.Writer) *csvPrinter {
	return &csvPrinter{out: bufio.NewWriter(w), keysOnly: c.Bool("keys-only"), withBOM: c.Bool("bom")}
}

// checkCSV refuses --output csv where it cannot be honoured.
func checkCSV(line *commandLine) error {
	isCSV, flags := line.output() == "csv", line.last().values()
	_, hasBOM := flags["bom"]
	_, hasDeleted := flags["deleted"]
	switch {
	case line.help, line.last().command == nil:
		return nil
	case hasBOM && !isCSV:
		return usagef("--bom is for --output csv")
	case isCSV && findFlag(line.last().flags, "bom") == nil:
		return usagef("only 'kvnode match' and 'kvnode scan' write CSV: use --output table or --output json")
	case isCSV && hasDeleted:
		return usagef("CSV has no place for deleted keys: use --output json with --deleted")
	default:
		return nil
	}
}

func (p *csvPrinter) header() {
	if p.withBOM {
		_, _ = p.out.WriteRune('\ufeff')
	}
	if p.keysOnly {
		_ = p.row(string(roleKey), string(roleKeyBase64))
		return
	}
	_ = p.row(string(roleKey), string(roleValue), string(roleExpires), string(rolePersistent), string(roleKeyBase64), string(roleValueBase64))
}

func (p *csvPrinter) add(e kv.Entry) error {
	key, keyBase64 := cellsOf(e.Key)
	if p.keysOnly {
		return p.row(key, keyBase64)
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
	value, valueBase64 := cellsOf(string(e.Value))
	return p.row(key, value, expires, persistent, keyBase64, valueBase64)
}

func (p *csvPrinter) row(cells ...string) error {
	_, err := p.out.WriteString(csvfile.Line(cells...))
	return wrapOutputError(err)
}

// cellsOf fills one of two cells. The second is for bytes that would not survive a spreadsheet or would disturb a
// terminal, and for a blank text, which could not be told from an empty row.
func cellsOf(text string) (plain, encoded string) {
	if utf8.ValidString(text) && hasText(text) && !strings.ContainsFunc(text, func(r rune) bool { return !isTerminalSafe(r) }) {
		return csvfile.Guard(text), ""
	}
	return "", csvfile.Guard(base64.StdEncoding.EncodeToString([]byte(text)))
}
