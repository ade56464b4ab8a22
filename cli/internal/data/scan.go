package data

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) matchCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "match", Usage: "print the entries whose key and value match", ArgsUsage: "TABLE [KEYPATTERN [VALUEPATTERN]]",
		Description: "A pattern is a glob: '*', '?', '[a-z]', and '\\' quotes; an empty one, or none, matches everything, as '*' does. " +
			"A value pattern that begins with '{' or '[' is a part of a JSON value, in which \"_\" matches anything. " +
			"With --output json each line is an entry, as 'kvnode put --from' takes it, conflicts with their siblings. " +
			"--output csv is for spreadsheets, and 'kvnode put --from' reads that too. " +
			"Only an ordered_set comes in the order of its keys; 'kvnode scan' sorts any table.",
		Flags:  shell.WithReadFlags(queryFlags()...),
		Action: sh.scan,
	}, "kvnode match carts 'a*'", "kvnode match carts '*' --deleted --output json")
}

func (sh *commands) scanCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "scan", Usage: "print entries in the order of their keys, or count them", ArgsUsage: "TABLE [KEYPATTERN [VALUEPATTERN]]",
		Description: "Keys are ordered by their bytes. In an ordered_set a page costs what it returns; a set looks at all its keys for each. " +
			"When --limit leaves entries out, the token of the next page is told on stderr, or with --output json in a last line " +
			"{\"type\":\"next\",\"next\":TOKEN}. Any node takes it. Patterns are those of 'kvnode match'.",
		Flags:  shell.WithReadFlags(queryFlags()...),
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

func SelectingFlags() []string { return []string{"match", "prefix", "json-key"} }

func prefixFlag() cli.Flag {
	return &cli.StringFlag{Name: "prefix", Usage: "only keys that begin with this `TEXT`"}
}

func jsonKeyFlag() cli.Flag {
	return &cli.StringFlag{Name: "json-key", Usage: "only keys that are JSON and fit this `JSON`, in which \"_\" is anything: [\"user\",\"_\"]"}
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
	if err != nil {
		return err
	}
	q := kv.Query{
		Pattern: pattern, Prefix: c.String("prefix"), From: c.String("from"), To: c.String("to"), Reverse: c.Bool("reverse"),
		AnyOrder: c.Command.Name == "match", Limit: c.Int("limit"), KeysOnly: c.Bool("keys-only"), After: c.String("after"),
	}
	return sh.Stream(c, func(ctx context.Context, client *rest.Client) error {
		var n int
		if c.Bool("count") {
			n, err = sh.printCount(ctx, c, client, table, q)
		} else {
			printer := sh.newEntryPrinter(c)
			err = printer.printPage(ctx, client, table, q)
			n = printer.rows
		}
		if err != nil {
			return fmt.Errorf("%s in %s: %w", c.Command.Name, shell.Quoted(table), err)
		}
		sh.noteSelectionMistake(c, n)
		return nil
	})
}

func (sh *commands) printCount(ctx context.Context, c *cli.Context, client *rest.Client, table string, q kv.Query) (int, error) {
	n, err := client.Count(ctx, table, q)
	if err != nil {
		return 0, err
	}
	return n, sh.Show(c, rest.CountJSON{Count: n}, func(w *shell.TableWriter) { w.Row(n) })
}

// jsonKeyHint is for those who write a JSON array where a glob belongs.
const jsonKeyHint = `in a pattern of keys, [...] stands for one of these characters: select JSON keys with --json-key, or write \[ for a bracket`

func looksLikeJSONArray(glob string) bool {
	inner, ok := strings.CutPrefix(glob, "[")
	return ok && strings.HasPrefix(strings.TrimSpace(inner), `"`)
}

// noteSelectionMistake says what may have been meant, where a selection of n keys looks like a habit from
// another tool.
func (sh *commands) noteSelectionMistake(c *cli.Context, n int) {
	glob := c.Args().Get(1)
	_, notNumber := strconv.ParseUint(glob, 10, 64)
	switch {
	case notNumber == nil && c.Bool("count"):
		sh.Notef("--count takes no number, so %s is the pattern of keys: --limit %s prints that many", glob, glob)
	case n > 0:
	case notNumber == nil && c.Command.Name == "scan":
		sh.Notef("%s is the pattern of keys: a scan begins with no cursor, and pages by --limit and --after", glob)
	case strings.ContainsAny(c.String("prefix"), "*?"):
		sh.Notef("--prefix is plain text, in which * and ? stand for themselves")
	}
}
