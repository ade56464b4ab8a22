package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// rowsTogether is how many rows of a match are aligned with each other; more would have to wait in memory.
const rowsTogether = 1000

func (sh *shell) getCommand() *cli.Command {
	return withExamples(&cli.Command{
		Name: "get", Usage: "print the value of a key", ArgsUsage: "TABLE KEY",
		Description: "Without a terminal the value is printed byte for byte, with nothing added.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "siblings", Usage: "print all its versions, and the time that it has left"},
			&cli.BoolFlag{Name: "number", Usage: "print the number that 'kvnode incr' has counted"},
		},
		Action: sh.get,
	}, "kvnode get carts alice", "kvnode get carts alice --siblings")
}

func (sh *shell) get(c *cli.Context) error {
	args, err := operands(c, "TABLE KEY")
	if err != nil {
		return err
	}
	if c.Bool("number") && c.Bool("siblings") {
		return usagef("--number and --siblings exclude each other")
	}
	table, key := args[0], args[1]
	return sh.ask(c, func(ctx context.Context, client *rest.Client) error {
		e, err := client.Get(ctx, table, key)
		if err != nil && (len(e.Siblings) == 0 || !c.Bool("siblings")) {
			failed := &placed{step: fmt.Sprintf("get %s from %s", quoted(key), quoted(table)), table: table, key: key, err: err}
			if e.Deleted {
				failed.next = "see its versions with 'kvnode get TABLE KEY --siblings'"
			}
			return failed
		}
		return sh.showEntry(c, e)
	})
}

// showEntry prints as much of an entry as the flags ask for.
func (sh *shell) showEntry(c *cli.Context, e kv.Entry) error {
	isWhole := c.Bool("siblings") || c.String("output") == "json"
	if len(e.Siblings) > 1 && !isWhole {
		sh.say("%d siblings (%s): see them with --siblings", len(e.Siblings), e.State)
	}
	switch {
	case c.Bool("number"):
		n, err := e.Number()
		if err != nil {
			return &placed{step: "get a number from " + quoted(c.Args().First()), table: c.Args().First(), key: e.Key, err: err}
		}
		return sh.show(c, numberJSON{entryJSON: newEntryJSON(e), Number: n}, func(w *grid) { w.row(n) })
	case isWhole:
		return sh.show(c, newEntryJSON(e), func(w *grid) { fillEntry(w, e) })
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
	return asOutput(err)
}

func fillEntry(w *grid, e kv.Entry) {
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
	w.fact("conflict", e.Conflict)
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

func fillVersions(w *grid, versions []kv.Version) {
	for i, v := range versions {
		fillVersion(w, fmt.Sprintf("version %d", i+1), v)
	}
}

func fillVersion(w *grid, name string, v kv.Version) {
	value := cell(v.Value)
	if v.Deleted {
		value = "(deleted)"
	}
	w.row(name, value)
	w.row("", "written "+v.Time.Format(time.RFC3339Nano)+", "+v.Dot)
	if !v.Expires.IsZero() {
		w.row("", "expires "+v.Expires.Format(time.RFC3339Nano))
	}
}

func (sh *shell) matchCommand() *cli.Command {
	return withExamples(&cli.Command{
		Name: "match", Usage: "print the entries whose key and value match", ArgsUsage: "TABLE [KEYPATTERN [VALUEPATTERN]]",
		Description: "A pattern is a glob: '*', '?', '[a-z]', and '\\' quotes; an empty one, or none, matches everything, as '*' does. A value pattern that begins with '{' or '[' is a part of a JSON value, in which\n" +
			"\"_\" matches anything. With --output json each line is an entry, as 'kvnode put --from' takes it, conflicts with their siblings.",
		Flags:  []cli.Flag{&cli.BoolFlag{Name: "deleted", Usage: "also the conflicts of which the handler, or the policy, decided that the key goes: for an export of all there is"}},
		Action: sh.match,
	}, "kvnode match carts 'a*'", "kvnode match carts '*' --deleted --output json")
}

func (sh *shell) match(c *cli.Context) error {
	args, err := operands(c, "TABLE [KEYPATTERN] [VALUEPATTERN]")
	if err != nil {
		return err
	}
	isJSON := c.String("output") == "json"
	pattern := kv.Pattern{Key: args[1], Value: args[2], Deleted: c.Bool("deleted") || isJSON}
	return sh.stream(c, func(ctx context.Context, client *rest.Client) error {
		entries := &entryPrinter{sh: sh, json: isJSON, deleted: c.Bool("deleted"), table: newGrid(sh.stdout)}
		err := entries.addAll(client.Match(ctx, args[0], pattern))
		if errors.Is(err, rest.ErrOlderNode) && !entries.deleted {
			pattern.Deleted = false
			err = entries.addAll(client.Match(ctx, args[0], pattern))
		}
		if err != nil {
			return errors.Join(fmt.Errorf("match in %s: %w", quoted(args[0]), err), entries.end())
		}
		entries.header()
		if entries.left > 0 {
			sh.say("left out: %s of which it was decided that the key goes; --deleted prints them too", counted(entries.left, "conflict"))
		}
		return entries.end()
	})
}

// entryPrinter prints entries as they come.
type entryPrinter struct {
	sh    *shell
	json  bool
	table *grid
	rows  int
	// deleted says to print also conflicts that were decided to be deletes; left counts those that are not printed.
	deleted bool
	left    int
}

func (p *entryPrinter) addAll(entries iter.Seq2[kv.Entry, error]) error {
	for e, err := range entries {
		switch {
		case err != nil:
			return err
		case e.Deleted && !p.deleted:
			p.left++
			continue
		}
		if err := p.add(e); err != nil {
			return err
		}
	}
	return nil
}

func (p *entryPrinter) add(e kv.Entry) error {
	if p.json {
		return p.sh.showLine(newEntryJSON(e))
	}
	p.header()
	p.table.row(cell(e.Key), shownValue(e), e.State)
	if p.rows++; p.rows%rowsTogether == 0 {
		return p.end()
	}
	return nil
}

// header comes before the first row, and alone where there is none.
func (p *entryPrinter) header() {
	if p.rows == 0 && !p.json {
		p.table.row("KEY", "VALUE", "STATE")
	}
}

func (p *entryPrinter) end() error { return p.table.flush() }

func (sh *shell) watchCommand() *cli.Command {
	return withExamples(&cli.Command{
		Name: "watch", Usage: "print the changes of keys as they happen", ArgsUsage: "TABLE [KEYPATTERN [VALUEPATTERN]]", Description: jsonLines,
		Flags:  []cli.Flag{&cli.IntFlag{Name: "count", Usage: "end after this many `CHANGES`", DefaultText: "never"}},
		Action: sh.watch,
	}, "kvnode watch carts 'a*'", "kvnode watch carts --count 1 --output json")
}

func (sh *shell) watch(c *cli.Context) error {
	args, err := operands(c, "TABLE [KEYPATTERN] [VALUEPATTERN]")
	if err != nil {
		return err
	}
	pattern := kv.Pattern{Key: "*", Value: args[2]}
	if args[1] != "" {
		pattern.Key = args[1]
	}
	return sh.stream(c, func(ctx context.Context, client *rest.Client) error {
		err := sh.follow(ctx, c, client, args[0], pattern)
		if errors.Is(ctx.Err(), context.Canceled) {
			err = nil // an interrupt is how a watch ends
		}
		return err
	})
}

func (sh *shell) follow(ctx context.Context, c *cli.Context, client *rest.Client, table string, pattern kv.Pattern) error {
	changes, err := client.Watch(ctx, table, pattern)
	if err != nil {
		return fmt.Errorf("watch %s: %w", quoted(table), err)
	}
	sh.say("watching %s: interrupt to end", table)
	seen := 0
	for change, err := range changes {
		if err != nil {
			return fmt.Errorf("watch %s: %w", quoted(table), err)
		}
		if err := sh.showChange(c, change); err != nil {
			return err
		}
		if seen++; seen == c.Int("count") {
			break
		}
	}
	return nil
}

// siblingsEnd ends the line of a key with siblings. A value that ends so is quoted.
const siblingsEnd = " siblings)"

// showChange prints a change: for people so that the key ends at the first space, unless it is quoted, and the value with the line.
func (sh *shell) showChange(c *cli.Context, change kv.Change) error {
	if c.String("output") == "json" {
		return sh.showLine(rest.NewChangeJSON(change))
	}
	line := "delete " + word(change.Entry.Key)
	if !change.Deleted {
		line = "put " + word(change.Entry.Key) + " " + shown(change.Entry.Value, func(s string) bool { return isTidy(s) && !strings.HasSuffix(s, siblingsEnd) })
	}
	if len(change.Entry.Siblings) > 1 {
		line += fmt.Sprintf(" (%s, %d%s", change.Entry.State, len(change.Entry.Siblings), siblingsEnd)
	}
	_, err := fmt.Fprintln(sh.stdout, line)
	return asOutput(err)
}
