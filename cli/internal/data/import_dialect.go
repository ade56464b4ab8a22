package data

// The flag --dialect; package csvfile describes the dialects.

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/csvfile"
	"github.com/kvnode/kvnode/cli/internal/shell"
)

const dialectName = "dialect"

func dialectFlag() cli.Flag {
	return &cli.StringFlag{
		Name:        dialectName,
		Usage:       "`DIALECT` of a TSV or CSV file: spreadsheet for quoted cells, database for the backslash escapes of MySQL and PostgreSQL, or plain for neither",
		DefaultText: "spreadsheet, but an error if a TSV file is ambiguous",
	}
}

func (l *layout) setDialect(c *cli.Context) error {
	l.dialect = csvfile.Dialect(c.String(dialectName))
	if c.IsSet(dialectName) && !slices.Contains([]csvfile.Dialect{csvfile.Spreadsheet, csvfile.Database, csvfile.Plain}, l.dialect) {
		return shell.Usagef("--%s must be spreadsheet, database or plain, not %s", dialectName, shell.Quoted(string(l.dialect)))
	}
	return nil
}

// mayBeSpreadsheet reports whether the file may have an apostrophe before each formula.
func (l *layout) mayBeSpreadsheet() bool { return l.dialect == "" || l.dialect == csvfile.Spreadsheet }

// hasUnknownDialect reports whether the rows have to show the dialect. CSV is always quoted, and an
// export has tabs only if a spreadsheet has saved it.
func (t *csvTable) hasUnknownDialect() bool {
	return t.dialect == "" && t.separator == '\t' && !t.isExport
}

// copyLines copies the start of a file. Unless that is the whole file, it omits the unfinished last line.
func copyLines(head []byte, isWhole bool) []byte {
	if !isWhole {
		head = head[:bytes.LastIndexAny(head, "\r\n")+1]
	}
	return bytes.Clone(head)
}

func withDialectHint(err error) error {
	if !errors.Is(err, csvfile.ErrDialect) {
		return err
	}
	return fmt.Errorf("%w; use --%[2]s spreadsheet if quotes enclose cells, --%[2]s database for a file from MySQL or PostgreSQL, "+
		"or --%[2]s plain to keep quotes and backslashes as they are", err, dialectName)
}
