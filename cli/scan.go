package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// alignedRows is how many rows of a match are aligned with each other; more would have to wait in memory.
const alignedRows = 1000

func (sh *shell) matchCommand() *cli.Command {
	return withExamples(&cli.Command{
		Name: "match", Usage: "print the entries whose key and value match", ArgsUsage: "TABLE [KEYPATTERN [VALUEPATTERN]]",
		Description: "A pattern is a glob: '*', '?', '[a-z]', and '\\' quotes; an empty one, or none, matches everything, as '*' does. " +
			"A value pattern that begins with '{' or '[' is a part of a JSON value, in which \"_\" matches anything. " +
			"With --output json each line is an entry, as 'kvnode put --from' takes it, conflicts with their siblings. " +
			"--output csv is for spreadsheets, and 'kvnode put --from' reads that too. " +
			"Only an ordered_set comes in the order of its keys; 'kvnode scan' sorts any table.",
		Flags:  withReadFlags(queryFlags()...),
		Action: sh.scan,
	}, "kvnode match carts 'a*'", "kvnode match carts '*' --deleted --output json")
}

func (sh *shell) scanCommand() *cli.Command {
	return withExamples(&cli.Command{
		Name: "scan", Usage: "print entries in the order of their keys, or count them", ArgsUsage: "TABLE [KEYPATTERN [VALUEPATTERN]]",
		Description: "Keys are ordered by their bytes. In an ordered_set a page costs what it returns; a set looks at all its keys for each. " +
			"When --limit leaves entries out, the token of the next page is told on stderr, or with --output json in a last line " +
			"{\"type\":\"next\",\"next\":TOKEN}. Any node takes it. Patterns are those of 'kvnode match'.",
		Flags:  withReadFlags(queryFlags()...),
		Action: sh.scan,
	}, "kvnode scan carts --prefix a --limit 10", "kvnode scan carts --from a --to n --count")
}

func queryFlags() []cli.Flag {
	return []cli.Flag{
		prefixFlag(),
		&cli.StringFlag{Name: "from", Usage: "the least `KEY`"},
		&cli.StringFlag{Name: "to", Usage: "only keys before this `KEY`"},
		jsonKeyFlag(),
		&cli.BoolFlag{Name: "reverse", Usage: "begin with the greatest key"},
		&cli.IntFlag{Name: "limit", Usage: "at most this `NUMBER` of entries", DefaultText: "all"},
		&cli.StringFlag{Name: "after", Usage: "go on behind the page that has told this `TOKEN`"},
		&cli.BoolFlag{Name: "keys-only", Usage: "print the keys alone, one a line"},
		&cli.BoolFlag{Name: "bom", Usage: "begin --output csv with a byte order mark, by which Excel recognises UTF-8"},
		&cli.BoolFlag{Name: "count", Usage: "print only how many there are"},
		&cli.BoolFlag{Name: "deleted", Usage: "also the conflicts of which the handler, or the policy, decided that the key goes: for an export of all there is"},
	}
}

func selectingFlags() []string { return []string{"match", "prefix", "json-key"} }

func prefixFlag() cli.Flag {
	return &cli.StringFlag{Name: "prefix", Usage: "only keys that begin with this `TEXT`"}
}

func jsonKeyFlag() cli.Flag {
	return &cli.StringFlag{Name: "json-key", Usage: "only keys that are JSON and fit this `JSON`, in which \"_\" is anything: [\"user\",\"_\"]"}
}

// tableAndPattern reads the operands of match, scan and watch.
func (sh *shell) tableAndPattern(c *cli.Context) (string, kv.Pattern, error) {
	args, err := operands(c, "TABLE [KEYPATTERN] [VALUEPATTERN]")
	if err != nil {
		return "", kv.Pattern{}, err
	}
	if looksLikeJSONArray(args[1]) {
		sh.notef(jsonKeyHint)
	}
	return args[0], kv.Pattern{Key: args[1], Value: args[2], JSONKey: c.String("json-key"), Deleted: c.Bool("deleted")}, nil
}

func (sh *shell) scan(c *cli.Context) error {
	table, pattern, err := sh.tableAndPattern(c)
	if err != nil {
		return err
	}
	q := kv.Query{
		Pattern: pattern, Prefix: c.String("prefix"), From: c.String("from"), To: c.String("to"), Reverse: c.Bool("reverse"),
		AnyOrder: c.Command.Name == "match", Limit: c.Int("limit"), KeysOnly: c.Bool("keys-only"), After: c.String("after"),
	}
	return sh.stream(c, func(ctx context.Context, client *rest.Client) error {
		var n int
		if c.Bool("count") {
			n, err = sh.printCount(ctx, c, client, table, q)
		} else {
			printer := sh.newEntryPrinter(c)
			err = printer.printPage(ctx, client, table, q)
			n = printer.rows
		}
		if err != nil {
			return fmt.Errorf("%s in %s: %w", c.Command.Name, quoted(table), err)
		}
		sh.noteSelectionMistake(c, n)
		return nil
	})
}

func (sh *shell) printCount(ctx context.Context, c *cli.Context, client *rest.Client, table string, q kv.Query) (int, error) {
	n, err := client.Count(ctx, table, q)
	if err != nil {
		return 0, err
	}
	return n, sh.show(c, rest.CountJSON{Count: n}, func(w *tableWriter) { w.row(n) })
}

// entryPrinter prints entries as they come.
type entryPrinter struct {
	sh             *shell
	json, keysOnly bool
	table          *tableWriter
	csv            *csvPrinter // nil unless CSV is asked for
	rows           int
	// deleted says to print also conflicts that were decided to be deletes; left counts those that are not printed.
	deleted bool
	left    int
}

func (sh *shell) newEntryPrinter(c *cli.Context) *entryPrinter {
	p := &entryPrinter{sh: sh, json: c.String("output") == "json", keysOnly: c.Bool("keys-only"), deleted: c.Bool("deleted"), table: newTableWriter(sh.stdout)}
	if c.String("output") == "csv" {
		p.csv = newCSVPrinter(c, sh.stdout)
	}
	return p
}

func (p *entryPrinter) printPage(ctx context.Context, client *rest.Client, table string, q kv.Query) error {
	isExport := p.json && q.Limit == 0 && !q.KeysOnly // which says what it leaves out
	q.Deleted = p.deleted || isExport
	next, err := p.addAll(ctx, client, table, q)
	if errors.Is(err, rest.ErrOlderNode) && q.Deleted != p.deleted {
		q.Deleted = false
		next, err = p.addAll(ctx, client, table, q)
	}
	if err == nil {
		p.header()
	}
	switch err = errors.Join(err, p.flush()); {
	case err != nil:
	case p.left > 0:
		p.sh.notef("left out: %s of which it was decided that the key goes; --deleted prints them too", plural(p.left, "conflict"))
	case next != "" && p.json:
		return p.sh.showLine(rest.NextJSON{Type: "next", Next: next})
	case next != "":
		p.sh.notef("there is more: go on with --after %s", next)
	}
	return err
}

func (p *entryPrinter) addAll(ctx context.Context, client *rest.Client, table string, q kv.Query) (next string, err error) {
	bar := p.sh.newExportCounter()
	defer bar.stop()
	var unprinted error
	next, err = client.ScanEach(ctx, table, q, func(e kv.Entry) bool {
		if e.Deleted && !p.deleted {
			p.left++
			return true
		}
		unprinted = p.add(e)
		bar.set(p.rows)
		return unprinted == nil
	})
	return next, cmp.Or(unprinted, err)
}

func (p *entryPrinter) add(e kv.Entry) error {
	p.header()
	switch p.rows++; {
	case p.json:
		return p.sh.showLine(newEntryJSON(e))
	case p.csv != nil:
		return p.csv.add(e)
	case p.keysOnly:
		p.table.row(cell(e.Key))
	case e.Deleted && len(e.Siblings) == 0:
		p.table.row(cell(e.Key), "-", "absent")
	default:
		p.table.row(cell(e.Key), shownValue(e), e.State)
	}
	if p.rows%alignedRows == 0 {
		return p.table.flush()
	}
	return nil
}

// header comes before the first row, and alone where there is none.
func (p *entryPrinter) header() {
	switch {
	case p.rows > 0 || p.json:
	case p.csv != nil:
		p.csv.header()
	case !p.keysOnly:
		p.table.row("KEY", "VALUE", "STATE")
	}
}

// flush ends the output.
func (p *entryPrinter) flush() error {
	if p.csv == nil {
		return p.table.flush()
	}
	if p.csv.conflicts > 0 {
		p.sh.notef("CSV has only the value that readers see of %s: --output json has the siblings", plural(p.csv.conflicts, "conflict"))
	}
	return wrapOutputError(p.csv.out.Flush())
}
