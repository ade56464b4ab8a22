package data

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) getCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "get", Usage: "print the value of one or more keys", ArgsUsage: "TABLE KEY...",
		Description: "If stdout is not a terminal, the value is printed byte for byte, without a trailing " +
			"newline. Several keys are printed in the order given, in the format of 'kvnode match'. The exit code is " +
			"3 if a key is absent. A single value of more than 8 MiB is streamed, with no time limit unless you set --timeout.\n\n" +
			"The values of a key of a bag are printed one per line. A value is quoted if it is empty, starts with a " +
			"quote or is not printable text.\n\n" +
			"If a key has siblings that nothing has merged, a warning is printed on stderr. It does not change the exit code.",
		Flags: shell.WithReadFlags(
			&cli.BoolFlag{Name: "siblings", Usage: "also print all versions of the key, its context and its remaining time to live"},
			siblingFlag(),
			&cli.BoolFlag{Name: "number", Usage: "print the value as a counter, as maintained by 'kvnode incr'"},
		),
		Action: sh.get,
	}, "kvnode get carts alice", "kvnode get carts alice --siblings")
}

func (sh *commands) get(c *cli.Context) error {
	args, err := shell.Operands(c, "TABLE KEY...")
	if err != nil {
		return err
	}
	if c.Bool("number") && c.Bool("siblings") {
		return shell.Usagef("--number and --siblings cannot be used together")
	}
	if c.IsSet("sibling") {
		return sh.getSibling(c, args[0], args[1:])
	}
	if len(args) > 2 {
		return sh.getMany(c, args[0], args[1:])
	}
	return sh.getOne(c, args[0], args[1])
}

func (sh *commands) getOne(c *cli.Context, table, key string) error {
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		e, err := client.Get(ctx, table, key)
		if errors.Is(err, valueio.ErrNeedsStream) {
			err = nil
		}
		if err != nil && (len(e.Siblings) == 0 || !c.Bool("siblings")) {
			failed := &shell.KeyError{Step: fmt.Sprintf("get %s from %s", shell.Quoted(key), shell.Quoted(table)), Table: table, Key: key, Err: err}
			if e.Deleted {
				failed.Hint = "see its versions with 'kvnode get TABLE KEY --siblings'"
			}
			return failed
		}
		return sh.showEntry(c, e)
	})
}

// getMany prints a row for each key.
func (sh *commands) getMany(c *cli.Context, table string, keys []string) error {
	if c.Bool("number") || c.Bool("siblings") {
		return shell.Usagef("--number and --siblings take a single key; for several keys, --output json includes the siblings")
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		entries, err := client.GetMany(ctx, table, keys)
		printer := sh.newEntryPrinter(c)
		for i := 0; err == nil && i < len(entries); i++ {
			err = printer.add(entries[i])
		}
		if err = errors.Join(err, printer.lines.Flush(), printer.table.Flush()); err != nil {
			return &shell.KeyError{Step: "get from " + shell.Quoted(table), Table: table, Err: err}
		}
		for _, e := range entries {
			sh.warnIfUnresolved(table, e)
		}
		for i := 0; !sh.JSON && i < len(entries); i++ {
			sh.NoteOverlaps(entries[i])
			sh.notePending(entries[i])
		}
		if absent := slices.DeleteFunc(entries, kv.Entry.Exists); len(absent) > 0 {
			step := fmt.Sprintf("get from %s: %d of %d keys, starting with %s", shell.Quoted(table), len(absent), len(keys), shell.Quoted(absent[0].Key))
			return &shell.KeyError{Step: step, Table: table, Key: absent[0].Key, Err: kv.ErrNotFound}
		}
		return nil
	})
}

// showEntry prints an entry in the detail that the flags select.
func (sh *commands) showEntry(c *cli.Context, e kv.Entry) error {
	isWhole := c.Bool("siblings") || c.String("output") == "json"
	hasWarned := sh.warnIfUnresolved(c.Args().First(), e)
	if len(e.Siblings) > 1 && !isWhole && !hasWarned {
		state := string(e.State)
		if e.State == kv.Single {
			state = "with the same value"
		}
		sh.Notef("%d siblings (%s): see them with --siblings", len(e.Siblings), state)
		sh.NoteOverlaps(e)
	}
	if !isWhole {
		sh.notePending(e)
	}
	switch {
	case c.Bool("number") && len(e.Values) > 0:
		return shell.Usagef("--number needs one value for each key, and %s is a bag: omit the flag", shell.Quoted(c.Args().First()))
	case c.Bool("number"):
		n, err := e.Number()
		if err != nil {
			return &shell.KeyError{Step: "get a number from " + shell.Quoted(c.Args().First()), Table: c.Args().First(), Key: e.Key, Err: err}
		}
		return sh.Show(c, numberJSON{entryJSON: newEntryJSON(e), Number: n}, func(w *shell.TableWriter) { w.Row(n) })
	case isWhole:
		defer sh.NoteOmittedSiblings(c.Args().First(), e.Key, e.Siblings)
		return sh.Show(c, newEntryJSON(e), func(w *shell.TableWriter) { fillEntry(w, e) })
	case valueio.IsOmitted(e.Value, e.Content):
		return sh.download(c, c.Args().First(), e.Key, e.Content.Size, func(ctx context.Context, client *rest.Client) (io.ReadSeekCloser, error) {
			return client.OpenValue(ctx, c.Args().First(), e.Key)
		})
	case len(e.Values) > 0:
		return sh.showValues(e.Values)
	default:
		return sh.showValue(e.Value)
	}
}

// warnIfUnresolved warns of an entry whose siblings nothing has merged, and reports whether it is one. A client
// that writes such a value back discards the other siblings.
func (sh *commands) warnIfUnresolved(table string, e kv.Entry) (hasWarned bool) {
	if !slices.Contains([]kv.State{kv.Kept, kv.Failed, kv.Quarantined, kv.Disabled, kv.Unavailable}, e.State) {
		return false
	}
	state, id := string(e.State), shell.Printable(e.Conflict)
	if e.Reason != "" {
		state += ": " + strings.Join(strings.Fields(shell.Reason(e.Reason)), " ")
	}
	next := fmt.Sprintf("compare them with 'kvnode conflict show %s', then run 'kvnode conflict resolve %[1]s'", id)
	switch {
	case e.State == kv.Unavailable:
		next = "read it again, or at another node"
	case e.State == kv.Disabled:
		next = (&shell.KeyError{Table: table}).ExpandHint("merge them with 'kvnode plugin rollback TABLE'")
	case id == "":
		next = (&shell.KeyError{Table: table, Key: e.Key}).ExpandHint("compare them with 'kvnode get TABLE KEY --siblings'")
	}
	sh.Notef("warning: %s is unresolved (%s), so this value may lack the changes of its other siblings, and a put would discard them: %s",
		shell.Quoted(e.Key), state, next)
	return true
}

func (sh *commands) notePending(e kv.Entry) {
	if e.Pending {
		sh.Notef("%s is pending: the cluster may not have this write yet", shell.Quoted(e.Key))
	}
}

// showValue prints a value verbatim. On a terminal it adds a newline, and quotes a value with
// control characters.
func (sh *commands) showValue(value []byte) error {
	if shell.IsTerminal(sh.Stdout) {
		text := bytes.TrimSuffix(value, []byte("\n"))
		if !shell.IsPlain(strings.NewReplacer("\n", "", "\t", "").Replace(string(text))) {
			text = fmt.Appendf(nil, "%q", value)
		}
		value = append(bytes.Clone(text), '\n')
	}
	_, err := sh.Stdout.Write(value)
	return shell.WrapOutputError(err)
}

func fillEntry(w *shell.TableWriter, e kv.Entry) {
	w.Row("key", shell.Cell(e.Key))
	w.OptionalRow("type", string(e.Type))
	w.Row("state", shell.OrDash(string(e.State)))
	if e.Pending {
		w.Row("pending", "yes")
	}
	for _, value := range valuesOf(e) {
		w.Row("value", shownValue(e, value))
	}
	if e.Reason != "" {
		w.Row("reason", shell.ReasonCell(e.Reason))
	}
	switch {
	case !e.Expires.IsZero():
		w.Row("expires", e.Expires.Format(time.RFC3339Nano))
		w.Row("ttl", kv.TTLOf(e.TTL))
	case e.Persistent:
		w.Row("ttl", kv.NoTTL)
	}
	if e.Content != nil {
		w.Row("content", e.Content.Hash)
		w.OptionalRow("content type", shell.Printable(e.Content.Type))
	}
	w.Row("context", e.Context)
	w.OptionalRow("conflict", e.Conflict)
	shell.FillOverlaps(w, e)
	if e.Base != nil {
		shell.FillVersion(w, "base", *e.Base)
	}
	if len(e.Values) == 0 { // the one version of a bag's key has no value of its own
		shell.FillVersions(w, e.Siblings)
	}
}

// shownValue formats a value of an entry as a table cell. A file that would be a long line of escapes is
// shown like its version, as a size and a hash.
func shownValue(e kv.Entry, value []byte) string {
	if e.Deleted {
		return "(deleted)"
	}
	if e.Content != nil && len(value) > ref.MaxInlineBytes && !shell.IsPlain(string(value)) {
		value = nil
	}
	return shell.ValueCell(value, e.Content)
}

// entryJSON is an entry as 'get' and 'match' print it in JSON, and as 'put --from' reads it.
type entryJSON struct {
	httpwire.EntryJSON

	// ValueSHA256 is set for a conflict, and is the hash of the value that readers saw. An import
	// restores the siblings, unless the hash shows that the user has edited the value.
	ValueSHA256 string `json:"value_sha256,omitempty"`
}

// numberJSON is an entry with its counter value, encoded as a string as in httpwire.CountedJSON.
type numberJSON struct {
	entryJSON

	Number int64 `json:"number,string"`
}

func newEntryJSON(e kv.Entry) entryJSON {
	j := entryJSON{EntryJSON: httpwire.NewEntryJSON(e).OrAbsent()}
	if len(e.Siblings) > 1 && !e.Deleted && !valueio.IsOmitted(e.Value, e.Content) {
		j.ValueSHA256 = hashOf(e.Value)
	}
	return j
}

// toKV returns what to store: the siblings of an exported conflict, or its value if that was edited or
// is the result of a three-way merge.
func (j entryJSON) toKV() (kv.KV, error) {
	e, err := j.Entry()
	if err != nil {
		return kv.KV{}, err
	}
	isChanged := j.Deleted || j.ValueSHA256 != "" && j.ValueSHA256 != hashOf(e.Value)
	if len(e.Siblings) > 1 && !isChanged && !j.Merged && shell.AreStrings(e.Siblings) {
		j.ValueJSON = httpwire.ValueJSON{}
	}
	return j.KV()
}

func hashOf(value []byte) string {
	sum := sha256.Sum256(value)
	return hex.EncodeToString(sum[:])
}
