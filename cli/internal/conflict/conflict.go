package conflict

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) conflictCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name:  "conflict",
		Usage: "inspect and resolve conflicts in eventual tables",
		Subcommands: []*cli.Command{
			shell.WithExamples(&cli.Command{
				Name: "ls", Usage: "list the conflicts in one node's journal, newest first",
				Description: "Each node has its own journal, with the conflicts that it has seen. If one is missing, ask the other nodes " +
					"with --addr. Dropping a table deletes its journal, and so does 'kvnode restore --replace'. A node without --data " +
					"forgets the closed conflicts when its process restarts.\n\n" + shell.JSONArray,
				Flags:  journalFlags(),
				Action: sh.conflictList,
			}, "kvnode conflict ls --open", "kvnode conflict ls --overlaps --table carts --limit 10 --output json"),
			shell.WithExamples(&cli.Command{
				Name:      "show",
				Usage:     "show a conflict with its overlaps, all its versions, and the handler calls of a three-way merge",
				ArgsUsage: "ID | TABLE KEY",
				Description: "An overlap is a place where the handler had to choose between two changes. The command shows what each side " +
					"had there. It shows at most 256 overlaps, 16 KiB of each value and 1 MiB in all. --output json has the complete " +
					"values: \"versions\" has the siblings, and \"edits\" has the earlier writes that they replaced.\n\n" +
					"A merge can take several calls of the handler, and a later call can move lines or elements. The row 'overlaps' says " +
					"where each place is in the value that readers get. If that is unknown, it names the enclosing array, or the last " +
					"known line number. The rows 'overlap 1', 'overlap 2' and so on say where the place was in the result of the call that " +
					"found it.",
				Action: sh.conflictShow,
			},
				"kvnode conflict show 3f2a", "kvnode conflict show carts alice --output json"),
			shell.WithExamples(&cli.Command{
				Name: "resolve", Usage: "resolve a conflict manually, with a write that replaces exactly its versions", ArgsUsage: "ID",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "value", Usage: "set the key to this `VALUE`; for a Redis hash a JSON object, and for a set a JSON array"},
					&cli.StringFlag{Name: "file", Usage: "read the value from this `FILE`; '-' for stdin"},
					&cli.StringFlag{Name: "pick", Usage: "keep the value of the version with this `NUMBER`, as listed by 'kvnode conflict show'"},
					&cli.BoolFlag{Name: "delete", Usage: "delete the key"},
					shell.YesFlag(),
				},
				Action: sh.conflictResolve,
			}, "kvnode conflict resolve 3f2a --value 2", "kvnode conflict resolve 7b10 --pick 1"),
			shell.WithExamples(&cli.Command{
				Name: "settle", Usage: "close conflicts by writing back the value that readers see", ArgsUsage: "TABLE [KEY]",
				Description: "A conflict is left unchanged if neither a handler nor the table's policy has resolved it. For a single KEY, " +
					"the exit code is 4 if its conflict is left unchanged, and 3 if it has no conflict.",
				Flags:  []cli.Flag{&cli.BoolFlag{Name: "all", Usage: "settle every key of the table that has a conflict"}},
				Action: sh.conflictSettle,
			}, "kvnode conflict settle carts alice", "kvnode conflict settle carts --all"),
			sh.conflictReportsCommand(),
			sh.conflictRestoreCommand(),
			sh.conflictReplayCommand(),
			shell.WithExamples(&cli.Command{
				Name: "export", Usage: "export conflicts as fixtures for 'kvnode plugin test' and 'kvnode plugin check --recorded'",
				Description: "A conflict of a three-way table gives one fixture for each call of the handler. Hashes, sets and counters " +
					"of Redis tables are exported whole, as a handler gets them with --merge whole.",
				Flags: append(journalFlags(),
					&cli.StringFlag{Name: "o", Usage: "write to this `FILE`", DefaultText: "stdout"},
					&cli.BoolFlag{Name: "want", Usage: "include the recorded verdicts as the expected results"}),
				Action: sh.conflictExport,
			}, "kvnode conflict export --table carts --open", "kvnode conflict export -o carts.json --want"),
		},
	}, "kvnode conflict ls", "kvnode conflict show 3f2a")
}

// journalFlags returns the flags that filter the conflict journal.
func journalFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "table", Usage: "only conflicts in this `TABLE`"},
		&cli.StringFlag{Name: "key", Usage: "only conflicts on this `KEY`"},
		&cli.BoolFlag{Name: "open", Usage: "only conflicts whose key still has the conflicting versions"},
		&cli.BoolFlag{Name: "overlaps", Usage: "only conflicts in which a change was dropped, because the handler had to choose or a write " +
			"replaced unresolved siblings; includes closed conflicts"},
		&cli.StringFlag{Name: "before", Usage: "only conflicts that are older than the one with this `ID`"},
		&cli.IntFlag{Name: "limit", Usage: "only the newest `N` conflicts", DefaultText: "10000, which is also the most"},
	}
}

// fetchConflicts fetches the conflicts selected by journalFlags, for commands without operands.
func (sh *commands) fetchConflicts(c *cli.Context, isBrief bool, report func(context.Context, *rest.Client, []kv.Conflict) error) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	given := kv.JournalOptions{
		Table: c.String("table"), Key: c.String("key"), Before: c.String("before"),
		Open: c.Bool("open"), Overlaps: c.Bool("overlaps"), Brief: isBrief, Limit: c.Int("limit"),
	}
	option := func(o *kv.JournalOptions) { *o = given }
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		conflicts, err := client.Conflicts(ctx, option)
		if err != nil {
			return shell.StepError("list conflicts"+ofTable(c), err)
		}
		if err := report(ctx, client, conflicts); err != nil {
			return err
		}
		if n := len(conflicts); n == kv.MaxListedConflicts {
			sh.Notef("these are the newest %d: continue with --before %s", n, shell.Printable(conflicts[n-1].ID))
		}
		return nil
	})
}

// ofTable returns " of TABLE" for an error message, or "" without --table.
func ofTable(c *cli.Context) string {
	if table := c.String("table"); table != "" {
		return " of " + shell.Quoted(table)
	}
	return ""
}

func (sh *commands) conflictList(c *cli.Context) error {
	return sh.fetchConflicts(c, c.String("output") != "json", func(_ context.Context, _ *rest.Client, conflicts []kv.Conflict) error {
		if c.Bool("overlaps") {
			sh.NoteIfEmpty(c, len(conflicts), "this node knows of no overlaps; each node has its own journal, so ask the others too")
		} else {
			sh.NoteIfEmpty(c, len(conflicts), "this node knows of no conflicts")
		}
		values := make([]httpwire.ConflictJSON, len(conflicts))
		for i, conflict := range conflicts {
			values[i] = httpwire.NewConflictJSON(conflict)
		}
		return sh.Show(c, values, func(w *shell.TableWriter) {
			fillList(w, conflicts)
		})
	})
}

// fillList has the column OVERLAPS only if some conflict has any.
func fillList(w *shell.TableWriter, conflicts []kv.Conflict) {
	titles := []any{"ID", "TABLE", "KEY", "VERSIONS", "STATE", "VERDICT", "PLUGIN", "MERGER", "OPEN", "TIME"}
	if slices.ContainsFunc(conflicts, func(f kv.Conflict) bool { return f.NumOverlaps > 0 }) {
		titles = append(titles, "OVERLAPS")
	}
	w.Row(titles...)
	for _, f := range conflicts {
		places := "-"
		if f.NumOverlaps > 0 {
			places = placesOf(f)
		}
		w.Row([]any{
			shell.ShortHash(f.ID), f.Table, shell.Cell(f.Key), max(len(f.Versions), f.NumVersions), f.State, shell.OrDash(f.Verdict), shell.OrDash(f.Plugin),
			shell.OrDash(f.Merger), shell.YesNo(f.Open), f.Time.Format(time.RFC3339), places,
		}[:len(titles)]...)
	}
}

func (sh *commands) conflictShow(c *cli.Context) error {
	usage := "ID"
	if c.NArg() > 1 {
		usage = "TABLE KEY"
	}
	args, err := shell.Operands(c, usage)
	if err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		id := args[0]
		if len(args) > 1 {
			if id, err = conflictOf(ctx, client, args[0], args[1]); err != nil {
				return shell.StepError(fmt.Sprintf("show the conflict of %s in %s", shell.Quoted(args[1]), shell.Quoted(args[0])), err)
			}
		}
		conflict, err := client.Conflict(ctx, id)
		if err != nil {
			return fmt.Errorf("show conflict %s: %w", shell.Quoted(id), err)
		}
		if conflict.Open {
			sh.NoteOmittedSiblings(conflict.Table, conflict.Key, conflict.Versions)
		}
		if c.String("output") != "json" {
			defer sh.noteProse(ctx, client, conflict)
			defer sh.noteOverlaps(conflict)
		}
		return sh.Show(c, httpwire.NewConflictJSON(conflict), func(w *shell.TableWriter) { fillConflict(w, conflict) })
	})
}

// conflictOf returns the ID of the key's open conflict, or else of its most recent one.
func conflictOf(ctx context.Context, client *rest.Client, table, key string) (id string, err error) {
	conflicts, err := client.Conflicts(ctx, kvnode.OfTable(table), kvnode.OfKey(key), kvnode.Briefly())
	if err != nil {
		return "", err
	}
	if len(conflicts) == 0 {
		return "", cli.Exit("this node knows of no such conflict: 'kvnode conflict ls' lists those it knows", rest.ExitNotFound)
	}
	last := conflicts[max(0, slices.IndexFunc(conflicts, func(f kv.Conflict) bool { return f.Open }))]
	return last.ID, nil
}

func fillConflict(w *shell.TableWriter, f kv.Conflict) {
	w.Row("id", f.ID)
	w.Row("table", f.Table)
	w.Row("key", shell.Cell(f.Key))
	w.Row("state", f.State)
	if f.State == kv.ByHand && f.Verdict != "" { // the verdict is not what was chosen
		f.Recorded = new(f.Outcome())
		f.Verdict, f.Value, f.Content, f.Reason = "", nil, nil, ""
	}
	w.OptionalRow("verdict", f.Verdict)
	if f.Value != nil || f.Content != nil {
		w.Row("value", shell.ValueCell(f.Value, f.Content))
	}
	if f.Reason != "" {
		w.Row("reason", shell.ReasonCell(f.Reason))
	}
	if f.Recorded != nil {
		w.Row("recorded", shell.Outcome(*f.Recorded))
	}
	w.OptionalRow("plugin", f.Plugin)
	w.OptionalRow("module", f.SHA256)
	if f.Config != "" {
		w.Row("config", shell.Cell(f.Config))
	}
	if f.Fuel > 0 {
		w.Row("fuel", f.Fuel)
	}
	if f.Took > 0 {
		w.Row("took", f.Took)
	}
	w.OptionalRow("merger", f.Merger)
	w.OptionalRow("restarted", f.Restarted)
	w.Row("open", shell.YesNo(f.Open))
	w.Row("time", f.Time.Format(time.RFC3339Nano))
	fillOverlaps(w, f)
	fillDecisions(w, f)
	if f.Base != nil {
		shell.FillVersion(w, "base", *f.Base)
	}
	shell.FillVersions(w, f.Versions)
	for i, edit := range f.Edits {
		shell.FillVersion(w, fmt.Sprintf("replaced edit %d", i+1), edit)
	}
	fillCalls(w, f)
}

// fillDecisions lists what a plugin's own rules have answered.
func fillDecisions(w *shell.TableWriter, f kv.Conflict) {
	for _, d := range f.Decisions {
		w.Row("rule", fmt.Sprintf("%q decided %s in call %d", d.Rule, shell.Place(d.Place), d.Call))
		w.Row("  offered", shell.Cell(d.Merged))
		w.Row("  result", shell.Cell(d.Result))
	}
}

// fillCalls lists the handler calls of a three-way merge.
func fillCalls(w *shell.TableWriter, f kv.Conflict) {
	if f.NumCalls > len(f.Calls) {
		w.Row("calls", fmt.Sprintf("%d, of which the last %d are listed", f.NumCalls, len(f.Calls)))
	}
	for i, call := range f.Calls {
		result := call.Verdict
		if call.Value != nil {
			result += " " + shell.Cell(call.Value)
		}
		w.Row(fmt.Sprintf("call %d", callNumber(f, i)), result)
		switch {
		case call.Base != nil:
			w.Row("  base", shell.VersionCell(*call.Base))
		case call.New:
			w.Row("  base", "(new)")
		}
		for n, side := range call.Versions {
			w.Row(fmt.Sprintf("  side %d", n+1), shell.VersionCell(side))
		}
	}
}

// callNumber returns the position of f.Calls[i] among all calls of the merge, counted from 1.
func callNumber(f kv.Conflict, i int) int { return max(f.NumCalls-len(f.Calls), 0) + i + 1 }
