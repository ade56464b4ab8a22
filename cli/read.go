package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *shell) getCommand() *cli.Command {
	return withExamples(&cli.Command{
		Name: "get", Usage: "print the value of a key, or the entries of several", ArgsUsage: "TABLE KEY...",
		Description: "Without a terminal the value is printed byte for byte, with nothing added. " +
			"Several keys are printed as 'kvnode match' does, in the order given; if one is absent the exit code is 3.",
		Flags: withReadFlags(
			&cli.BoolFlag{Name: "siblings", Usage: "print all its versions, and the time that it has left"},
			&cli.BoolFlag{Name: "number", Usage: "print the number that 'kvnode incr' has counted"},
		),
		Action: sh.get,
	}, "kvnode get carts alice", "kvnode get carts alice --siblings")
}

func (sh *shell) get(c *cli.Context) error {
	args, err := operands(c, "TABLE KEY...")
	if err != nil {
		return err
	}
	if c.Bool("number") && c.Bool("siblings") {
		return usagef("--number and --siblings exclude each other")
	}
	if len(args) > 2 {
		return sh.getMany(c, args[0], args[1:])
	}
	table, key := args[0], args[1]
	return sh.request(c, func(ctx context.Context, client *rest.Client) error {
		e, err := client.Get(ctx, table, key)
		if err != nil && (len(e.Siblings) == 0 || !c.Bool("siblings")) {
			failed := &keyError{step: fmt.Sprintf("get %s from %s", quoted(key), quoted(table)), table: table, key: key, err: err}
			if e.Deleted {
				failed.hint = "see its versions with 'kvnode get TABLE KEY --siblings'"
			}
			return failed
		}
		return sh.showEntry(c, e)
	})
}

// getMany prints a row for each key.
func (sh *shell) getMany(c *cli.Context, table string, keys []string) error {
	if c.Bool("number") || c.Bool("siblings") {
		return usagef("--number and --siblings are for one key; with --output json several come with their siblings")
	}
	return sh.request(c, func(ctx context.Context, client *rest.Client) error {
		entries, err := client.GetMany(ctx, table, keys)
		printer := sh.newEntryPrinter(c)
		for i := 0; err == nil && i < len(entries); i++ {
			err = printer.add(entries[i])
		}
		if err = errors.Join(err, printer.table.flush()); err != nil {
			return &keyError{step: "get from " + quoted(table), table: table, err: err}
		}
		if absent := slices.DeleteFunc(entries, kv.Entry.Exists); len(absent) > 0 {
			step := fmt.Sprintf("get from %s: %d of %d keys, the first of them %s", quoted(table), len(absent), len(keys), quoted(absent[0].Key))
			return &keyError{step: step, table: table, key: absent[0].Key, err: kv.ErrNotFound}
		}
		return nil
	})
}

// showEntry prints as much of an entry as the flags ask for.
func (sh *shell) showEntry(c *cli.Context, e kv.Entry) error {
	isWhole := c.Bool("siblings") || c.String("output") == "json"
	if len(e.Siblings) > 1 && !isWhole {
		sh.notef("%d siblings (%s): see them with --siblings", len(e.Siblings), e.State)
	}
	switch {
	case c.Bool("number"):
		n, err := e.Number()
		if err != nil {
			return &keyError{step: "get a number from " + quoted(c.Args().First()), table: c.Args().First(), key: e.Key, err: err}
		}
		return sh.show(c, numberJSON{entryJSON: newEntryJSON(e), Number: n}, func(w *tableWriter) { w.row(n) })
	case isWhole:
		return sh.show(c, newEntryJSON(e), func(w *tableWriter) { fillEntry(w, e) })
	default:
		return sh.showValue(e.Value)
	}
}

// showValue prints the bytes as they are; a terminal gets a line of its own, and control characters quoted.
func (sh *shell) showValue(value []byte) error {
	if isTerminal(sh.stdout) {
		text := bytes.TrimSuffix(value, []byte("\n"))
		if !isPlain(strings.NewReplacer("\n", "", "\t", "").Replace(string(text))) {
			text = fmt.Appendf(nil, "%q", value)
		}
		value = append(bytes.Clone(text), '\n')
	}
	_, err := sh.stdout.Write(value)
	return wrapOutputError(err)
}

func fillEntry(w *tableWriter, e kv.Entry) {
	w.row("key", cell(e.Key))
	w.row("state", orDash(string(e.State)))
	w.row("value", shownValue(e))
	if e.Reason != "" {
		w.row("reason", cell(e.Reason))
	}
	switch {
	case !e.Expires.IsZero():
		w.row("expires", e.Expires.Format(time.RFC3339Nano))
		w.row("ttl", kv.TTLOf(e.TTL))
	case e.Persistent:
		w.row("ttl", kv.NoTTL)
	}
	w.row("context", e.Context)
	w.optionalRow("conflict", e.Conflict)
	if e.Base != nil {
		fillVersion(w, "base", *e.Base)
	}
	fillVersions(w, e.Siblings)
}

// shownValue is what readers see of an entry, in a table.
func shownValue(e kv.Entry) string {
	if e.Deleted {
		return "(deleted)"
	}
	return cell(e.Value)
}

func fillVersions(w *tableWriter, versions []kv.Version) {
	for i, v := range versions {
		fillVersion(w, fmt.Sprintf("version %d", i+1), v)
	}
}

func fillVersion(w *tableWriter, name string, v kv.Version) {
	value := cell(v.Value)
	if v.Deleted {
		value = "(deleted)"
	}
	w.row(name, value)
	if !v.Time.IsZero() { // consistent tables keep none
		w.row("", "written "+v.Time.Format(time.RFC3339Nano)+", "+v.Dot)
	}
	if !v.Expires.IsZero() {
		w.row("", "expires "+v.Expires.Format(time.RFC3339Nano))
	}
}
