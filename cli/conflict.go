package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *shell) conflictCommand() *cli.Command {
	return withExamples(&cli.Command{
		Name:  "conflict",
		Usage: "show the journal of conflicts and what was decided, and decide by hand",
		Subcommands: []*cli.Command{
			withExamples(&cli.Command{
				Name: "ls", Usage: "list the conflicts, newest first", Description: jsonArray,
				Flags:  journalFlags(),
				Action: sh.conflictList,
			}, "kvnode conflict ls --open", "kvnode conflict ls --table carts --limit 10 --output json"),
			withExamples(&cli.Command{Name: "show", Usage: "show one conflict with all its versions", ArgsUsage: "ID | TABLE KEY", Action: sh.conflictShow},
				"kvnode conflict show 3f2a", "kvnode conflict show carts alice --output json"),
			withExamples(&cli.Command{
				Name: "resolve", Usage: "end a conflict by hand, with a write that replaces exactly its versions", ArgsUsage: "ID",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "value", Usage: "`VALUE` that the key gets"},
					&cli.StringFlag{Name: "file", Usage: "`FILE` with the value; '-' is stdin"},
					&cli.StringFlag{Name: "pick", Usage: "`NUMBER` of the version, as 'kvnode conflict show' counts them, whose value the key gets"},
					&cli.BoolFlag{Name: "delete", Usage: "the key goes"},
				},
				Action: sh.conflictResolve,
			}, "kvnode conflict resolve 3f2a --value 2", "kvnode conflict resolve 7b10 --pick 1"),
			withExamples(&cli.Command{
				Name: "settle", Usage: "write what readers see of keys with conflicts, so that the conflicts are over", ArgsUsage: "TABLE [KEY]",
				Description: "Conflicts that nobody has decided are left as they are, and counted. When the KEY is left so, the exit code is 4; without a conflict, 3.",
				Flags:       []cli.Flag{&cli.BoolFlag{Name: "all", Usage: "all keys of the table that have conflicts"}},
				Action:      sh.conflictSettle,
			}, "kvnode conflict settle carts alice", "kvnode conflict settle carts --all"),
			sh.conflictReplayCommand(),
			withExamples(&cli.Command{
				Name: "export", Usage: "write conflicts as fixtures, for 'kvnode plugin test' and 'kvnode plugin check --recorded'",
				Flags: append(journalFlags(),
					&cli.StringFlag{Name: "o", Usage: "`FILE` to write", DefaultText: "stdout"},
					&cli.BoolFlag{Name: "want", Usage: "expect the recorded verdicts: what they judge must not judge otherwise"}),
				Action: sh.conflictExport,
			}, "kvnode conflict export --table carts --open", "kvnode conflict export -o carts.json --want"),
		},
	}, "kvnode conflict ls", "kvnode conflict show 3f2a")
}

// journalFlags choose conflicts.
func journalFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "table", Usage: "only those of this `TABLE`"},
		&cli.StringFlag{Name: "key", Usage: "only those of this `KEY`"},
		&cli.BoolFlag{Name: "open", Usage: "only those whose key still has these versions"},
		&cli.IntFlag{Name: "limit", Usage: "at most `N`, the newest", DefaultText: "all"},
	}
}

// fetchConflicts fetches the conflicts that the journalFlags choose, for commands without arguments.
func (sh *shell) fetchConflicts(c *cli.Context, report func([]kv.Conflict) error) error {
	if _, err := operands(c, ""); err != nil {
		return err
	}
	opts := []kv.JournalOption{kvnode.OfTable(c.String("table")), kvnode.OfKey(c.String("key")), kvnode.AtMost(c.Int("limit"))}
	if c.Bool("open") {
		opts = append(opts, kvnode.OnlyOpen())
	}
	return sh.request(c, func(ctx context.Context, client *rest.Client) error {
		conflicts, err := client.Conflicts(ctx, opts...)
		if err != nil {
			return stepError("list conflicts"+ofTable(c), err)
		}
		return report(conflicts)
	})
}

// ofTable names the table of --table for the end of a phrase; it is empty without one.
func ofTable(c *cli.Context) string {
	if table := c.String("table"); table != "" {
		return " of " + quoted(table)
	}
	return ""
}

func (sh *shell) conflictList(c *cli.Context) error {
	return sh.fetchConflicts(c, func(conflicts []kv.Conflict) error {
		sh.noteIfEmpty(c, len(conflicts), "no conflicts that this node knows of")
		values := make([]rest.ConflictJSON, len(conflicts))
		for i, conflict := range conflicts {
			values[i] = rest.NewConflictJSON(conflict)
		}
		return sh.show(c, values, func(w *tableWriter) {
			w.row("ID", "TABLE", "KEY", "VERSIONS", "STATE", "VERDICT", "PLUGIN", "MERGER", "OPEN", "TIME")
			for _, f := range conflicts {
				w.row(shortHash(f.ID), f.Table, cell(f.Key), len(f.Versions), f.State, orDash(f.Verdict), orDash(f.Plugin), orDash(f.Merger),
					yesNo(f.Open), f.Time.Format(time.RFC3339))
			}
		})
	})
}

func (sh *shell) conflictShow(c *cli.Context) error {
	usage := "ID"
	if c.NArg() > 1 {
		usage = "TABLE KEY"
	}
	args, err := operands(c, usage)
	if err != nil {
		return err
	}
	return sh.request(c, func(ctx context.Context, client *rest.Client) error {
		id := args[0]
		if len(args) > 1 {
			if id, err = conflictOf(ctx, client, args[0], args[1]); err != nil {
				return stepError(fmt.Sprintf("show the conflict of %s in %s", quoted(args[1]), quoted(args[0])), err)
			}
		}
		conflict, err := client.Conflict(ctx, id)
		if err != nil {
			return fmt.Errorf("show conflict %s: %w", quoted(id), err)
		}
		return sh.show(c, rest.NewConflictJSON(conflict), func(w *tableWriter) { fillConflict(w, conflict) })
	})
}

// conflictOf finds the conflict that a key has, or else the last one that it had.
func conflictOf(ctx context.Context, client *rest.Client, table, key string) (id string, err error) {
	conflicts, err := client.Conflicts(ctx, kvnode.OfTable(table), kvnode.OfKey(key))
	if err != nil {
		return "", err
	}
	if len(conflicts) == 0 {
		return "", cli.Exit("this node knows of none: 'kvnode conflict ls' lists what it knows of", rest.ExitNotFound)
	}
	last := conflicts[max(0, slices.IndexFunc(conflicts, func(f kv.Conflict) bool { return f.Open }))]
	return last.ID, nil
}

func fillConflict(w *tableWriter, f kv.Conflict) {
	w.row("id", f.ID)
	w.row("table", f.Table)
	w.row("key", cell(f.Key))
	w.row("state", f.State)
	w.optionalRow("verdict", f.Verdict)
	if f.Value != nil {
		w.row("value", cell(f.Value))
	}
	if f.Reason != "" {
		w.row("reason", cell(f.Reason))
	}
	if f.Recorded != nil {
		w.row("recorded", outcome(*f.Recorded))
	}
	w.optionalRow("plugin", f.Plugin)
	w.optionalRow("module", f.SHA256)
	if f.Fuel > 0 {
		w.row("fuel", f.Fuel)
	}
	if f.Took > 0 {
		w.row("took", f.Took)
	}
	w.optionalRow("merger", f.Merger)
	w.optionalRow("restarted", f.Restarted)
	w.row("open", yesNo(f.Open))
	w.row("time", f.Time.Format(time.RFC3339Nano))
	if f.Base != nil {
		fillVersion(w, "base", *f.Base)
	}
	fillVersions(w, f.Versions)
}
