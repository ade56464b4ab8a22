package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) watchCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "watch", Usage: "print changes to keys as they happen", ArgsUsage: "TABLE [KEYPATTERN [VALUEPATTERN]]",
		Description: shell.JSONLines + " Each object has a resume token. Otherwise, the last token is printed when the watch stops.\n\n" +
			"With --since, or with several addresses in --addr, a broken watch resumes automatically if a node responds within --timeout. " +
			"The line 'synced' means that it has caught up. If the missed changes are no longer available, 'reset' and all current entries " +
			"are printed first.\n\n" +
			"If the table was created with --watch-previous, each change is followed by the value that it replaced. In a bag, a change " +
			"lists all values that the key now has.\n\n" +
			"If you poll with --since and --count, resume from a token that was printed with 'synced' or later. With an earlier token, you " +
			"may get the same entries again.\n\n" +
			"In an eventual table, the same change may be printed twice. When the handler changes, all keys with a conflict are printed " +
			"again. A resumed watch may also start with 'reset' after a crash, a restart or a network split, or if the table was created " +
			"again. A watch of a strong table that has fallen too far behind, or whose table was transformed, exits with code 4: resume it " +
			"from its last token. Such a watch also fails when its node has been without a majority for five seconds, unless you pass " +
			"--read local.",
		Flags: shell.WithReadFlags(
			&cli.StringFlag{
				Name:  "since",
				Usage: "where to begin: a resume `TOKEN` from any node, 'now', or 'start' to get all current entries first",
			},
			prefixFlag(),
			jsonKeyFlag(),
			&cli.IntFlag{Name: "count", Usage: "stop after this `NUMBER` of changes", DefaultText: "never"},
		),
		Action: sh.watch,
	}, "kvnode watch carts 'a*'", "kvnode watch carts --count 1 --output json")
}

func (sh *commands) watch(c *cli.Context) error {
	table, pattern, err := sh.tableAndPattern(c)
	if err == nil {
		pattern.Key, err = orPrefix(c, pattern.Key)
	}
	switch pattern.Key = cmp.Or(pattern.Key, "*"); {
	case err != nil:
		return err
	case c.IsSet("since") && strings.TrimSpace(c.String("since")) == "":
		return shell.Usagef("--since is empty: give a resume token, now or start")
	}
	return sh.Stream(c, func(ctx context.Context, client *rest.Client) error {
		changes, err := subscribe(ctx, c, client, table, pattern)
		if err == nil {
			sh.Notef("watching %s: press Ctrl-C to stop", table)
			err = sh.showChanges(c, changes)
		}
		if err == nil || errors.Is(ctx.Err(), context.Canceled) {
			return nil // an interrupt is the normal way to stop
		}
		return fmt.Errorf("watch %s: %w", shell.Quoted(table), err)
	})
}

// orPrefix returns glob, or the glob equivalent to --prefix.
func orPrefix(c *cli.Context, glob string) (string, error) {
	switch prefix := c.String("prefix"); {
	case prefix == "":
		return glob, nil
	case glob != "":
		return "", shell.Usagef("give --prefix or a key pattern, not both")
	default:
		return rest.PrefixGlob(prefix), nil
	}
}

func subscribe(ctx context.Context, c *cli.Context, client *rest.Client, table string, p kv.Pattern) (iter.Seq2[kv.Change, error], error) {
	if c.IsSet("since") || len(shell.AddrsOf(c)) > 1 {
		return client.Follow(ctx, table, p, c.String("since"), c.Duration("timeout"))
	}
	return client.Watch(ctx, table, p)
}

func (sh *commands) showChanges(c *cli.Context, changes iter.Seq2[kv.Change, error]) error {
	seen, token := 0, ""
	defer func() {
		if token != "" && c.String("output") != "json" {
			sh.Notef("resume with --since %s", token)
		}
	}()
	for change, err := range changes {
		if err == nil {
			err = sh.showChange(c, change)
		}
		if err != nil {
			return err
		}
		if token = change.Token; change.Mark != "" {
			continue
		}
		if seen++; seen == c.Int("count") {
			break
		}
	}
	return nil
}

// siblingsEnd ends the line of a key with siblings. A value with this suffix is quoted to avoid
// confusion.
const siblingsEnd = " siblings)"

// showChange prints a change. In the text format the key ends at the first space unless it is
// quoted, and the value runs to the end of the line.
func (sh *commands) showChange(c *cli.Context, change kv.Change) error {
	var line string
	switch {
	case c.String("output") == "json":
		return sh.ShowLine(httpwire.NewChangeJSON(change))
	case change.Mark == kv.Progressed:
		return nil
	case change.Mark != "":
		line = shell.Cell(change.Mark)
	case change.Deleted:
		line = "delete " + shell.KeyWord(change.Entry.Key)
	case valueio.IsOmitted(change.Entry.Value, change.Entry.Content):
		line = "put " + shell.KeyWord(change.Entry.Key) + " " + shell.ValueCell(nil, change.Entry.Content)
	case len(change.Entry.Values) > 0:
		line = fmt.Sprintf("put %s (%s)", shell.KeyWord(change.Entry.Key), shell.Plural(len(change.Entry.Values), "value")) + valueLines("value", change.Entry.Values)
	default:
		line = "put " + shell.KeyWord(change.Entry.Key) + " " + shell.DisplayText(change.Entry.Value, func(s string) bool { return shell.IsUnambiguous(s) && !strings.HasSuffix(s, siblingsEnd) })
	}
	if len(change.Entry.Siblings) > 1 {
		state := shell.Cell(change.Entry.State)
		if n := change.Entry.NumOverlaps; n > 0 {
			state += " with " + shell.Plural(n, "overlap")
		}
		line += fmt.Sprintf(" (%s, %d%s", state, len(change.Entry.Siblings), siblingsEnd)
	}
	if p := change.Previous; p != nil && len(p.Values) > 0 {
		line += valueLines("previous", p.Values)
	} else if p != nil {
		line += "\n  previous " + previousText(*p)
	}
	_, err := fmt.Fprintln(sh.Stdout, line)
	return shell.WrapOutputError(err)
}

// previousText quotes a value that starts with a parenthesis, so that it is not taken for a note.
func previousText(p kv.PreviousValue) string {
	switch {
	case p.Absent:
		return "(absent)"
	case p.Omitted:
		return "(omitted)"
	}
	return shell.DisplayText(p.Value, func(s string) bool { return shell.IsUnambiguous(s) && !strings.HasPrefix(s, "(") })
}
