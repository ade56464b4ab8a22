package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func ackFlag() cli.Flag {
	return &cli.StringFlag{Name: "ack", Usage: "acknowledgement `LEVEL` to wait for: " + shell.AckLevels, DefaultText: "the table's"}
}

func writeFlags(more ...cli.Flag) []cli.Flag {
	return append([]cli.Flag{
		ackFlag(), shell.IdempotencyKeyFlag(),
		&cli.StringFlag{
			Name: "context",
			Usage: "replace only the versions seen by the read that returned this `CONTEXT`; in a strong table, the " +
				"same as --if-unchanged",
		},
		&cli.StringFlag{Name: "if-unchanged", Usage: "write only if the key has not changed since the read that returned this `CONTEXT`"},
	}, more...)
}

func (sh *commands) putCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "put", Usage: "store a value, or import many from a file", ArgsUsage: "TABLE KEY VALUE | TABLE --from FILE",
		Description: "Use '-' as VALUE to read it from stdin: 'kvnode put TABLE KEY - < FILE' stores a file. A value of more than 8 MiB " +
			"needs a table with --copies, and is streamed with no time limit unless you set --timeout. In a bag, the value is added to " +
			"those that the key has.\n\n" +
			"To save an edit of a value that you read earlier, pass the context of that read in --context, and the value that you read in " +
			"--base-file. The edit is merged with whatever others have written since, however long ago you read it. It keeps the key's " +
			"expiry time unless you give --ttl. If the node's answer is lost, the command safely sends the edit again. " +
			"To apply somebody else's edit, of which you have only the base and the value, give '--context no-version'. Each run then counts.\n\n" +
			`--from imports CSV or TSV with a header, or JSON objects like {"key":"k","value":"v"}, in sequence or ` +
			`in an array, as 'kvnode match' prints them. Binary data goes in "key_base64" and "value_base64". An ` +
			`entry's "ttl", "expires" or "persistent" sets its expiry; --ttl applies to entries that have none of ` +
			`these. A value is decoded if "base64" is true, and "metadata" is an error. ` +
			"Other columns are ignored. If a key appears twice, the last entry wins, unless the table is a bag.\n\n" +
			"With --records, each whole row or object is stored as a JSON object, under the key in --key-column. A cell stays text, " +
			"even 007, unless --column-type gives its column another type.\n\n" +
			"If a cell is empty and its column's type is not text, the record does not get that field. A boolean is true, false, yes, " +
			"no, on, off, 1 or 0. Fields such as ttl have no special meaning in a record, unless a flag such as --ttl-column names " +
			"them.\n\n" +
			"--format mongodb reads the JSON of mongoexport, couchdb that of _all_docs?include_docs=true, and firebase the export of a Realtime " +
			"Database. Each document is stored under its ID, and the command lists what it has converted or left out.\n\n" +
			"The text may be UTF-8 or UTF-16. The header is the first row that has the required columns, and must be in the first 100 " +
			"lines. Column names are matched ignoring case, '_', '-' and spaces. An expiry time is a date such as " +
			"2030-01-31T12:00:00Z, 31.01.2030 12:00 or Jan 31, 2030, or a Unix time in seconds or milliseconds. Rows that have already " +
			"expired are skipped. An import is slow if every row has a different ttl, so use expires for such data. In JSON, a key or " +
			"value that is not a string is stored as compact JSON.\n\n" +
			"A spreadsheet quotes the cells of a TSV file, but MySQL and PostgreSQL write escapes such as \\n. If a row could be read either " +
			"way and the file does not show which is right, the import stops and asks for --dialect.\n\n" +
			"A JSON string is stored without its quotes. If a string such as \"1.10\" could then be taken for another value, the import " +
			"stops and asks for --strings. That applies to any such string in --format object, and to entries if others have a value of that kind: " +
			"a number or a boolean, or an array or an object.\n\n" +
			"An import stops at the first error, and earlier rows stay stored. With --keep-going, it continues after a refused value. If a node in --addr fails, an import into a strong " +
			"table continues at another one. An import into a sharded table may have to be run again.\n\n" +
			"In an eventual table, entries that have not changed are not written again. A key that was exported with a conflict gets " +
			"its siblings back, unless you have edited its \"value\". A merged key of a three-way table gets just the merged value.",
		Flags: append(writeFlags(
			&cli.BoolFlag{Name: "if-absent", Usage: "write only if the key is absent"},
			&cli.StringFlag{Name: "ttl", Usage: "time to live, as a `DURATION`: " + shell.TTLValues, DefaultText: "the table's"},
			contentTypeFlag(), baseFileFlag(), shell.SkipCheckFlag(),
		), importFlags()...),
		Action: sh.put,
	}, "kvnode put carts alice 2 --ack one", "kvnode put carts --from carts.jsonl")
}

func (sh *commands) delCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "del", Usage: "delete keys; an absent key is not an error", ArgsUsage: "TABLE KEY... | TABLE --match PATTERN | TABLE KEY --value VALUE",
		Description: "With --match, --prefix or --json-key, the command shows how many keys match, lists a few, and asks for confirmation. " +
			"Without a terminal, --yes is required.\n\n" +
			"--value removes one value from a key of a bag. In any other strong table, it deletes the key only if that is its value. It is " +
			"not an error if the key lacks the value. Without --value, every argument after TABLE is a key, which is deleted with all its " +
			"values.\n\n" +
			"A deleted key's old values stay in the conflict journal, and a late edit can bring the key back. --erase prevents both, at " +
			"every member and permanently. To erase a key that is already deleted, give its name or its --prefix, because a " +
			"pattern matches only keys that exist.",
		Flags: writeFlags(
			&cli.StringFlag{Name: "match", Usage: "delete the keys that match this `PATTERN`, as in 'kvnode match'"},
			prefixFlag(),
			jsonKeyFlag(),
			&cli.StringFlag{Name: "value", Usage: "strong tables only: remove exactly this `VALUE`, which is not a pattern; '-' for stdin"},
			shell.EraseFlag(),
			shell.SkipCheckFlag(),
			shell.YesFlag(),
		),
		Action: sh.del,
	}, "kvnode del carts alice bob", "kvnode del carts -- -alice")
}

func (sh *commands) put(c *cli.Context) error {
	opts, err := sh.writeOptions(c)
	if err != nil {
		return err
	}
	if c.IsSet("from") && c.IsSet(shell.IdempotencyKeyName) {
		return shell.Usagef("--from sends many writes, but --%s identifies a single one: omit it, or use 'kvnode txn --from'", shell.IdempotencyKeyName)
	}
	if err := sh.checkFileOperands(c); err != nil {
		return err
	}
	if c.IsSet("from") && !c.IsSet(baseFileName) {
		return sh.putFrom(c, opts)
	}
	args, err := shell.Operands(c, "TABLE KEY VALUE")
	if err := cmp.Or(refuseImportFlags(c), err); err != nil {
		return err
	}
	table, key := args[0], args[1]
	if c.IsSet(baseFileName) {
		return sh.putSave(c, table, key, args[2])
	}
	if opts, err = withContentType(c, key, opts); err != nil {
		return err
	}
	return sh.putValue(c, table, key, args[2], opts, func(written kv.Written, err error) error {
		if err != nil {
			return putError(c, table, key, err)
		}
		return sh.showWritten(c, "replaced", []string{key}, written)
	})
}

func putError(c *cli.Context, table, key string, err error) error {
	hint := ""
	isHandlersLimit := strings.Contains(err.Error(), "max_value_bytes") // that error has its own advice
	if errors.Is(err, kv.ErrValueTooLarge) && !isHandlersLimit {
		hint = "a table that is created with --copies takes values of up to 64 GiB"
	}
	if c.Bool("if-absent") && rest.ProblemOf(err).Code == "conflict" {
		err = reword.As("conflict: the key already exists", err)
		hint = "see it with 'kvnode get TABLE KEY', or omit --if-absent to write anyway"
	}
	return &shell.KeyError{Step: fmt.Sprintf("put %s into %s", shell.Quoted(key), shell.Quoted(table)), Table: table, Key: key, Hint: hint, Err: err}
}

// checkFileOperands explains the wrong ways to store or import a file.
func (sh *commands) checkFileOperands(c *cli.Context) error {
	if c.NArg() != 2 {
		return nil
	}
	table, key := shell.QuoteArg(c.Args().First()), shell.QuoteArg(c.Args().Get(1))
	switch _, isRedirected := shell.SizeOf(sh.Stdin); {
	case c.IsSet("from"):
		return shell.Usagef("unexpected argument %s: --from imports many keys; to store a file as one value, run 'kvnode put %s %s - < FILE'",
			shell.Quoted(c.Args().Get(1)), table, key)
	case isRedirected:
		return shell.Usagef("VALUE is missing: to read it from stdin, run 'kvnode put %s %s - < FILE'", table, key)
	case looksLikeFile(c.Args().Get(1)):
		return shell.Usagef("VALUE is missing: to import the file, run 'kvnode put %s --from %s'", table, key)
	}
	return nil
}

// readValue returns the bytes of an argument, or of stdin if it is "-".
func (sh *commands) readValue(c *cli.Context, arg string) ([]byte, error) {
	if arg != "-" {
		return []byte(arg), nil
	}
	value, err := io.ReadAll(shell.Interruptible(c.Context, sh.Stdin))
	if err != nil {
		return nil, fmt.Errorf("read value from stdin: %w", err)
	}
	return value, nil
}

// looksLikeFile reports whether an argument may have been meant for --from.
func looksLikeFile(arg string) bool {
	if slices.Contains([]string{".csv", ".tsv", ".json", ".jsonl", ".ndjson"}, strings.ToLower(filepath.Ext(arg))) {
		return true
	}
	info, err := os.Stat(arg)
	return err == nil && !info.IsDir()
}

func (sh *commands) del(c *cli.Context) error {
	opts, err := sh.writeOptions(c)
	if err := cmp.Or(err, checkErase(c)); err != nil {
		return err
	}
	if c.IsSet("value") {
		return sh.delValue(c)
	}
	if slices.ContainsFunc(SelectingFlags(), c.IsSet) {
		if err := checkDeletingByPattern(c); err != nil {
			return err
		}
		return sh.delMatching(c, opts)
	}
	args, err := shell.Operands(c, "TABLE KEY...")
	if err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		written, err := sh.deleteKeys(ctx, c, client, args[0], args[1:], opts)
		if err != nil {
			failed := &shell.KeyError{Step: "delete from " + shell.Quoted(args[0]), Table: args[0], Err: err}
			if len(args) == 2 {
				failed.Key = args[1]
			}
			return failed
		}
		if len(args) == 2 && strings.Contains(args[1], "*") {
			sh.Notef("%s was treated as a single key: use --match to delete by pattern", shell.Quoted(args[1]))
		}
		return sh.showWritten(c, "deleted", args[1:], written)
	})
}

func checkDeletingByPattern(c *cli.Context) error {
	if c.IsSet(shell.IdempotencyKeyName) {
		return shell.Usagef("deleting by pattern takes many writes, but --%s identifies a single one: omit it, or name the keys", shell.IdempotencyKeyName)
	}
	if c.Bool(shell.SkipCheckName) {
		return shell.Usagef("deleting by pattern is always checked: omit --%s, or name the keys", shell.SkipCheckName)
	}
	return nil
}

// showWritten prints the result of a write in JSON. The text format is silent, except for a note
// about siblings that the write replaced without a causal context.
func (sh *commands) showWritten(c *cli.Context, done string, keys []string, written kv.Written) error {
	if written.Late {
		sh.Notef("the write has succeeded, but this read replica may not show it yet")
	}
	if c.String("output") != "json" {
		for i, n := range written.Replaced {
			if n > 1 && !c.Bool("erase") && tokenOf(c, "context") == "" && tokenOf(c, "if-unchanged") == "" {
				replaced := &shell.KeyError{Table: c.Args().First(), Key: keys[i]}
				sh.Notef("%s %d siblings of %s: %s", done, n, shell.Quoted(keys[i]), replaced.ExpandHint("'kvnode conflict show TABLE KEY' shows them"))
			}
		}
		return nil
	}
	return sh.Show(c, httpwire.NewWrittenJSON(keys, written, false), func(*shell.TableWriter) {})
}

func (*commands) writeOptions(c *cli.Context) ([]rest.WriteOption, error) {
	var opts []rest.WriteOption
	for _, flag := range []string{"context", "if-unchanged"} {
		if c.IsSet(flag) && strings.TrimSpace(tokenOf(c, flag)) == "" {
			return nil, shell.EmptyFlag(flag)
		}
	}
	if c.IsSet("context") {
		opts = append(opts, rest.WithContext(tokenOf(c, "context")))
	}
	if c.IsSet("if-unchanged") {
		opts = append(opts, rest.IfUnchanged(tokenOf(c, "if-unchanged")))
	}
	if c.Bool("if-absent") {
		opts = append(opts, rest.IfAbsent())
	}
	if len(opts) > 1 || len(opts) == 1 && c.IsSet("from") {
		return nil, shell.Usagef("give at most one of --context, --if-unchanged and --if-absent, and none with --from")
	}
	if c.IsSet("ack") {
		opts = append(opts, rest.WithAck(kv.AckLevel(c.String("ack"))))
	}
	if c.IsSet("ttl") {
		ttl, err := parseTTL(c.String("ttl"))
		if err != nil {
			return nil, fmt.Errorf("--ttl: %w", err)
		}
		opts = append(opts, rest.WithTTL(ttl))
	}
	return opts, nil
}

// tokenOf returns the causal context in a flag, without the quotes that an ETag has.
func tokenOf(c *cli.Context, flag string) string { return strings.Trim(c.String(flag), `"`) }

// delMatching counts the keys that match a pattern, asks for confirmation, and deletes them.
func (sh *commands) delMatching(c *cli.Context, opts []rest.WriteOption) error {
	args, err := shell.OperandsWithFlag(c, "TABLE", "--match PATTERN")
	if err != nil {
		return err
	}
	table := args[0]
	pattern, err := deletePattern(c)
	if err != nil {
		return err
	}
	return sh.Stream(c, func(ctx context.Context, client *rest.Client) error {
		n, err := client.Count(ctx, table, kv.Query{Pattern: pattern})
		if err == nil && n > 0 && !c.Bool("yes") {
			err = sh.noteSample(ctx, client, table, pattern)
		}
		if err != nil {
			return &shell.KeyError{Step: "count in " + shell.Quoted(table), Table: table, Err: err}
		}
		sh.noteSelectionMistake(c, n)
		hasEffect := n > 0 || erasesPrefix(c)
		if err := sh.confirm(c, describeDelete(c, table, n), hasEffect); err != nil {
			return err
		}
		if hasEffect {
			if n, err = sh.deleteSelected(ctx, c, client, table, pattern, opts); err != nil {
				return &shell.KeyError{Step: "delete from " + shell.Quoted(table), Table: table, Err: err}
			}
		}
		return sh.Show(c, httpwire.CountJSON{Count: n}, func(w *shell.TableWriter) { w.Row("deleted " + shell.Plural(n, "key")) })
	})
}

func describeDelete(c *cli.Context, table string, numKeys int) string {
	what := fmt.Sprintf("delete %s of %s", shell.Plural(numKeys, "key"), shell.Quoted(table))
	if erasesPrefix(c) {
		return what + ", and erase any history and trash of the prefix"
	}
	return what
}

// noteSample prints the first few keys that match a pattern.
func (sh *commands) noteSample(ctx context.Context, client *rest.Client, table string, p kv.Pattern) error {
	const few = 5
	page, err := client.ScanPage(ctx, table, kv.Query{Pattern: p, Limit: few, KeysOnly: true})
	if err != nil {
		return err
	}
	var keys []string
	for _, e := range page.Entries {
		keys = append(keys, shell.Quoted(e.Key))
	}
	if page.Next != "" {
		keys = append(keys, "…")
	}
	sh.Notef("selected: %s", shell.JoinList(keys))
	return nil
}

// deletePattern returns the pattern of keys to delete. It rejects an empty flag, which is most
// likely an unset shell variable.
func deletePattern(c *cli.Context) (kv.Pattern, error) {
	for _, flag := range SelectingFlags() {
		if c.IsSet(flag) && c.String(flag) == "" {
			return kv.Pattern{}, shell.Usagef("--%s is empty: --match '*' deletes all keys", flag)
		}
	}
	if c.IsSet("context") || c.IsSet("if-unchanged") {
		return kv.Pattern{}, shell.Usagef("--context and --if-unchanged apply to a single key, not to a pattern")
	}
	if looksLikeJSONArray(c.String("match")) {
		return kv.Pattern{}, shell.Usagef("--match: %s", jsonKeyHint)
	}
	glob, err := orPrefix(c, c.String("match"))
	return kv.Pattern{Key: glob, JSONKey: c.String("json-key")}, err
}

// confirm returns nil if --yes is set or the user agrees at the terminal. needsAnswer is false if
// nothing would be deleted, and the user is then not asked. A script needs --yes even in that case,
// so that it does not start failing on the day a key first matches.
func (sh *commands) confirm(c *cli.Context, what string, needsAnswer bool) error {
	switch {
	case c.Bool("yes"):
		sh.Notef("about to %s", what)
		return nil
	case !sh.CanAsk():
		return shell.Usagef("this would %s, and there is no terminal to confirm it: add --yes", what)
	case needsAnswer && !sh.Agrees(c, what):
		return errors.New("nothing was deleted")
	}
	return nil
}
