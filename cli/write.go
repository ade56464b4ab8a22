package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// ackLevels are the values of --ack, in words.
const ackLevels = "local, one (another node), quorum (a majority of the known members), all (those that are connected, if any)"

func ackFlag() cli.Flag {
	return &cli.StringFlag{Name: "ack", Usage: "`LEVEL` to wait for: " + ackLevels, DefaultText: "the table's"}
}

func writeFlags(more ...cli.Flag) []cli.Flag {
	return append([]cli.Flag{
		ackFlag(), idempotencyKeyFlag(),
		&cli.StringFlag{Name: "context", Usage: "replace only what the read with this `TOKEN` has seen"},
		&cli.StringFlag{Name: "if-unchanged", Usage: "write only when nothing was written since the read with this `TOKEN`"},
	}, more...)
}

func (sh *shell) putCommand() *cli.Command {
	return withExamples(&cli.Command{
		Name: "put", Usage: "store a value, or many from a file", ArgsUsage: "TABLE KEY VALUE | TABLE --from FILE",
		Description: "The value '-' is read from stdin. --from reads CSV or TSV with a header, or JSON like {\"key\":\"k\",\"value\":\"v\"}, one after the other or in an\n" +
			"array, as 'kvnode match' prints them; bytes that are not text are in \"key_base64\" and \"value_base64\". Of a key that comes twice the last entry counts.\n" +
			"An entry expires as its \"ttl\", \"expires\" or \"persistent\" says; --ttl is for the others. Other columns are skipped.",
		Flags: append(writeFlags(
			&cli.BoolFlag{Name: "if-absent", Usage: "write only when the key is absent"},
			&cli.StringFlag{Name: "ttl", Usage: "`TIME` after which the key ends: " + ttlValues, DefaultText: "the table's"},
		), importFlags()...),
		Action: sh.put,
	}, "kvnode put carts alice 2 --ack one", "kvnode put carts --from carts.jsonl")
}

func (sh *shell) delCommand() *cli.Command {
	return withExamples(&cli.Command{
		Name: "del", Usage: "delete keys; an absent one is no error", ArgsUsage: "TABLE KEY... | TABLE --match PATTERN",
		Description: "With --match, --prefix or --json-key it first says how many keys that is, shows a few, and asks. Without a terminal it needs --yes.",
		Flags: writeFlags(
			&cli.StringFlag{Name: "match", Usage: "the keys that this `PATTERN` selects, as in 'kvnode match'"},
			prefixFlag(),
			jsonKeyFlag(),
			&cli.BoolFlag{Name: "yes", Usage: "do not ask"},
		),
		Action: sh.del,
	}, "kvnode del carts alice bob", "kvnode del carts -- -alice")
}

func (sh *shell) put(c *cli.Context) error {
	opts, err := sh.writeOptions(c)
	if err != nil {
		return err
	}
	if c.IsSet("from") && c.IsSet(idempotencyKeyName) {
		return usagef("--from sends many writes, and --%s names one: leave it out, or use 'kvnode txn --from'", idempotencyKeyName)
	}
	if c.IsSet("from") {
		return sh.putFrom(c, opts)
	}
	if c.NArg() == 2 && looksLikeFile(c.Args().Get(1)) {
		return usagef("VALUE is missing: to import the file, run 'kvnode put %s --from %s'", shellQuote(c.Args().First()), shellQuote(c.Args().Get(1)))
	}
	args, err := operands(c, "TABLE KEY VALUE")
	if err := cmp.Or(refuseImportFlags(c), err); err != nil {
		return err
	}
	table, key, value := args[0], args[1], []byte(args[2])
	if args[2] == "-" {
		if value, err = io.ReadAll(interruptible(c.Context, sh.stdin)); err != nil {
			return fmt.Errorf("read value from stdin: %w", err)
		}
	}
	return sh.request(c, func(ctx context.Context, client *rest.Client) error {
		written, err := client.Put(ctx, table, []kv.KV{{Key: key, Value: value}}, opts...)
		if c.Bool("if-absent") && rest.ProblemOf(err).Code == "conflict" {
			err = &rewordedError{message: "conflict: the key exists already", err: err}
		}
		if err != nil {
			return &keyError{step: fmt.Sprintf("put %s into %s", quoted(key), quoted(table)), table: table, key: key, err: err}
		}
		return sh.showWritten(c, "replaced", []string{key}, written)
	})
}

// looksLikeFile reports whether an argument may have been meant for --from.
func looksLikeFile(arg string) bool {
	if slices.Contains([]string{".csv", ".tsv", ".json", ".jsonl", ".ndjson"}, strings.ToLower(filepath.Ext(arg))) {
		return true
	}
	info, err := os.Stat(arg)
	return err == nil && !info.IsDir()
}

func (sh *shell) del(c *cli.Context) error {
	opts, err := sh.writeOptions(c)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(selectingFlags(), c.IsSet) {
		if c.IsSet(idempotencyKeyName) {
			return usagef("a delete by a pattern is many writes, and --%s names one: leave it out, or name the keys", idempotencyKeyName)
		}
		return sh.delMatching(c, opts)
	}
	args, err := operands(c, "TABLE KEY...")
	if err != nil {
		return err
	}
	return sh.request(c, func(ctx context.Context, client *rest.Client) error {
		written, err := client.Delete(ctx, args[0], args[1:], opts...)
		if err != nil {
			failed := &keyError{step: "delete from " + quoted(args[0]), table: args[0], err: err}
			if len(args) == 2 {
				failed.key = args[1]
			}
			return failed
		}
		if len(args) == 2 && strings.Contains(args[1], "*") {
			sh.notef("%s was taken as one key: --match deletes by a pattern", quoted(args[1]))
		}
		return sh.showWritten(c, "deleted", args[1:], written)
	})
}

// showWritten prints the outcome of a write for programs; people see that there is no error, and which siblings are gone by it that nobody has named.
func (sh *shell) showWritten(c *cli.Context, done string, keys []string, written kv.Written) error {
	if c.String("output") != "json" {
		for i, n := range written.Replaced {
			if n > 1 && tokenOf(c, "context") == "" && tokenOf(c, "if-unchanged") == "" {
				gone := &keyError{table: c.Args().First(), key: keys[i]}
				sh.notef("%s %d siblings of %s: %s", done, n, quoted(keys[i]), gone.expandHint("'kvnode conflict show TABLE KEY' shows them"))
			}
		}
		return nil
	}
	return sh.show(c, rest.NewWrittenJSON(keys, written, false), func(*tableWriter) {})
}

func (*shell) writeOptions(c *cli.Context) ([]rest.WriteOption, error) {
	var opts []rest.WriteOption
	for _, flag := range []string{"context", "if-unchanged"} {
		if c.IsSet(flag) && strings.TrimSpace(tokenOf(c, flag)) == "" {
			return nil, emptyFlag(flag)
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
		return nil, usagef("give one of --context, --if-unchanged and --if-absent, and none with --from")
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

// tokenOf is what a flag names a read by, also in the quotes in which an ETag comes.
func tokenOf(c *cli.Context, flag string) string { return strings.Trim(c.String(flag), `"`) }

// interruptible reads r until ctx ends. Its goroutine ends with r, or else with the process: a terminal cannot be made to stop waiting.
func interruptible(ctx context.Context, r io.Reader) io.Reader {
	out, in := io.Pipe()
	go func() {
		_, err := io.Copy(in, r)
		in.CloseWithError(err)
	}()
	context.AfterFunc(ctx, func() { in.CloseWithError(ctx.Err()) })
	return out
}
