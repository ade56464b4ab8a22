package data

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) matchCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "match", Usage: "print the entries whose key and value match patterns", ArgsUsage: "TABLE [KEYPATTERN [VALUEPATTERN]]",
		Description: "Patterns are globs with '*', '?' and '[a-z]'; '\\' escapes the next character. An empty or missing pattern matches " +
			"everything. A value pattern that starts with '{' or '[' matches part of a JSON value, and \"_\" in it matches anything.\n\n" +
			"With --output json each line is an entry, including any siblings. --output csv is meant for spreadsheets. 'kvnode put --from' " +
			"imports both formats. With --records, both formats have the fields of each JSON value, instead of a key and a value.\n\n" +
			"CSV has the columns key, value, expires, persistent, key_base64 and value_base64. The last two are for binary data. A bag has " +
			"a row for each value.\n\n" +
			"Text that a spreadsheet would evaluate or reformat gets a leading apostrophe. An import removes it again, provided that the " +
			"file still has the two base64 columns. With --records, only formulas get an apostrophe, so tell your spreadsheet to read " +
			"values such as 007 as text.\n\n" +
			"Entries come in key order only from an ordered_set or a strong table; 'kvnode scan' sorts any table.",
		Flags:  shell.WithReadFlags(queryFlags()...),
		Action: sh.scan,
	}, "kvnode match carts 'a*'", "kvnode match carts '*' --deleted --output json")
}

func (sh *commands) scanCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "scan", Usage: "print entries in the order of their keys or of an index, or count them", ArgsUsage: "TABLE [KEYPATTERN [VALUEPATTERN]]",
		Description: "Keys are ordered bytewise, and patterns are the same as for 'kvnode match'. In an " +
			"ordered_set or a strong table, a page reads only its own range of keys. In an eventual table of type " +
			"set, each page examines all keys.\n\n" + indexDescription + "\n\n" +
			"If --limit cuts the result short, the cursor for the next page is printed on stderr, or with --output " +
			`json as a last line {"type":"next","next":CURSOR}. The cursor is valid on any node.`,
		Flags:  shell.WithReadFlags(queryFlags()...),
		Action: sh.scan,
	}, "kvnode scan carts --prefix a --limit 10", "kvnode scan carts --from a --to n --count")
}

func queryFlags() []cli.Flag {
	return append([]cli.Flag{
		prefixFlag(),
		&cli.StringFlag{Name: "from", Usage: "start at this `KEY`, or with --index at this value"},
		&cli.StringFlag{Name: "to", Usage: "stop before this `KEY`, or with --index before this value"},
		&cli.StringFlag{Name: "index", Usage: "read the index on this `FIELD`, in its order"},
		&cli.StringFlag{Name: "equal", Usage: "with --index: only entries with this `VALUE` in the field"},
		jsonKeyFlag(),
		&cli.BoolFlag{Name: "reverse", Usage: "use descending order"},
		&cli.IntFlag{Name: "limit", Usage: "maximum `NUMBER` of entries", DefaultText: "all"},
		&cli.StringFlag{Name: "after", Usage: "continue after the page that returned this `CURSOR`"},
		&cli.BoolFlag{Name: "keys-only", Usage: "print only the keys, one per line"},
		&cli.BoolFlag{Name: "without-pending", Usage: "at a device: leave out the writes that it has not delivered yet, so that an import " +
			"of the output does not count them twice"},
		&cli.BoolFlag{Name: "bom", Usage: "start CSV output with a byte order mark, so that Excel recognizes UTF-8"},
		&cli.BoolFlag{Name: "count", Usage: "print only the number of entries"},
		&cli.BoolFlag{
			Name:  "deleted",
			Usage: "include conflicts that the handler or the policy resolved as a delete, for a complete export",
		},
	}, recordExportFlags()...)
}

// SelectingFlags returns the names of the flags that select keys by pattern.
func SelectingFlags() []string { return []string{"match", "prefix", "json-key"} }

func prefixFlag() cli.Flag {
	return &cli.StringFlag{Name: "prefix", Usage: "only keys that start with this `TEXT`"}
}

func jsonKeyFlag() cli.Flag {
	return &cli.StringFlag{
		Name:  "json-key",
		Usage: "only JSON keys that match this `JSON`, where \"_\" matches anything, as in [\"user\",\"_\"]",
	}
}

// tableAndPattern reads the operands of match, scan and watch.
func (sh *commands) tableAndPattern(c *cli.Context) (string, kv.Pattern, error) {
	args, err := shell.Operands(c, "TABLE [KEYPATTERN] [VALUEPATTERN]")
	if err != nil {
		return "", kv.Pattern{}, err
	}
	if looksLikeJSONArray(args[1]) {
		sh.Notef(jsonKeyHint)
	}
	return args[0], kv.Pattern{Key: args[1], Value: args[2], JSONKey: c.String("json-key"), Deleted: c.Bool("deleted")}, nil
}

func (sh *commands) scan(c *cli.Context) error {
	table, pattern, err := sh.tableAndPattern(c)
	if err := cmp.Or(err, checkRecordExportFlags(c)); err != nil {
		return err
	}
	q, err := withIndex(c, kv.Query{
		Pattern: pattern, Prefix: c.String("prefix"), From: c.String("from"), To: c.String("to"), Reverse: c.Bool("reverse"),
		AnyOrder: c.Command.Name == "match", Limit: c.Int("limit"), KeysOnly: c.Bool("keys-only"), After: c.String("after"),
		WithoutPending: c.Bool("without-pending"),
	})
	if err != nil {
		return err
	}
	return sh.Stream(c, func(ctx context.Context, client *rest.Client) error {
		var n int
		switch {
		case c.Bool("count"):
			n, err = sh.printCount(ctx, c, client, table, q)
		case c.Bool("records"):
			n, err = sh.printRecords(ctx, c, client, table, q)
		default:
			printer := sh.newEntryPrinter(c)
			err = printer.printPage(ctx, client, table, q)
			n = printer.rows
		}
		if err != nil {
			return fmt.Errorf("%s in %s: %w", c.Command.Name, shell.Quoted(table), err)
		}
		sh.noteSelectionMistake(c, n)
		if n == 0 {
			sh.noteKeyFilter(q)
			sh.noteUnquoted(q)
		}
		return nil
	})
}

func (sh *commands) printCount(ctx context.Context, c *cli.Context, client *rest.Client, table string, q kv.Query) (int, error) {
	n, err := client.Count(ctx, table, q)
	if err != nil {
		return 0, err
	}
	return n, sh.Show(c, httpwire.CountJSON{Count: n}, func(w *shell.TableWriter) { w.Row(n) })
}

// jsonKeyHint is for users who write a JSON array where a glob is expected.
const jsonKeyHint = "in a key pattern, [...] is a character class: select JSON keys with --json-key, or write \\[ for a literal bracket"

func looksLikeJSONArray(glob string) bool {
	inner, ok := strings.CutPrefix(glob, "[")
	return ok && strings.HasPrefix(strings.TrimSpace(inner), `"`)
}

// noteSelectionMistake prints a hint if the query, which selected n keys, looks like a habit from
// another tool.
func (sh *commands) noteSelectionMistake(c *cli.Context, n int) {
	glob := c.Args().Get(1)
	_, notNumber := strconv.ParseUint(glob, 10, 64)
	switch {
	case notNumber == nil && c.Bool("count"):
		sh.Notef("--count takes no value, so %s was used as the key pattern: use --limit %s to print that many entries", glob, glob)
	case n > 0, c.IsSet("index"): // see noteKeyFilter
	case notNumber == nil && c.Command.Name == "scan":
		sh.Notef("%s was used as the key pattern: a scan needs no initial cursor, and pages with --limit and --after", glob)
	case strings.ContainsAny(c.String("prefix"), "*?"):
		sh.Notef("--prefix is literal text: * and ? are not wildcards in it")
	}
}
