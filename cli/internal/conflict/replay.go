package conflict

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) conflictReplayCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "replay", Usage: "dry-run a module on recorded conflicts and show what would change", ArgsUsage: "[ID]",
		Description: "Without --module or --plugin, the table's active handler is used. An installed module runs " +
			"on the node. A module from a file runs locally, in the same way as on a node.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "table", Usage: "replay all conflicts in this `TABLE`, instead of one ID"},
			&cli.IntFlag{Name: "limit", Usage: "only the newest `N` conflicts", DefaultText: "all"},
			&cli.StringFlag{Name: "plugin", Usage: "run this installed `PLUGIN`, named as for 'kvnode plugin activate'"},
			&cli.StringFlag{Name: "module", Usage: "run the module in this `FILE`, which need not be installed"},
		},
		Action: sh.conflictReplay,
	}, "kvnode conflict replay --table carts --plugin carts", "kvnode conflict replay 3f2a")
}

func (sh *commands) conflictReplay(c *cli.Context) error {
	args, err := shell.Operands(c, "[ID]")
	if err != nil {
		return err
	}
	q := kv.ReplayQuery{ID: args[0], Table: c.String("table"), Limit: c.Int("limit"), Plugin: c.String("plugin")}
	switch {
	case (q.ID == "") == (q.Table == ""):
		return shell.Usagef("give either a conflict ID or --table")
	case q.Plugin != "" && c.String("module") != "":
		return shell.Usagef("give at most one of --plugin and --module")
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		replayed, err := sh.replay(ctx, client, q, c.String("module"))
		if err != nil {
			return shell.StepError("replay"+ofTable(c), err)
		}
		if q.Table != "" {
			defer sh.noteUnrecordedMerges(ctx, client, q.Table)
		}
		return sh.Show(c, httpwire.NewReplaysJSON(replayed), func(w *shell.TableWriter) { fillReplayed(w, replayed, q.ID != "") })
	})
}

// noteUnrecordedMerges qualifies a replay. In a table with a check, a late write leaves no conflict, so a module can merge
// differently although the replay finds nothing.
func (sh *commands) noteUnrecordedMerges(ctx context.Context, client *rest.Client, table string) {
	t, _ := client.Table(ctx, table) // only for a note
	if t.Active == nil || !t.Active.ChecksWrites {
		return
	}
	sh.Notef("kvnode: note: the table's plugin checks writes, so a node merges a late write before it stores it, " +
		"and those merges are recorded only if they have overlaps")
	sh.Notef("  next: compare all merges with 'kvnode plugin activate %s PLUGIN --shadow'", shell.QuoteArg(table))
}

func (sh *commands) replay(ctx context.Context, client *rest.Client, q kv.ReplayQuery, file string) ([]kv.Replayed, error) {
	if file == "" {
		return client.Replay(ctx, q)
	}
	module, err := sh.ReadModule(ctx, file)
	if err != nil {
		return nil, err
	}
	conflicts, err := recorded(ctx, client, q)
	if err != nil {
		return nil, err
	}
	table := q.Table
	if len(conflicts) > 0 {
		table = conflicts[0].Table
	}
	return kvnode.ReplayOffline(ctx, module, pluginlimits.InheritedIn(ctx, client, table, module), conflicts)
}

// recorded fetches the conflicts that a query selects.
func recorded(ctx context.Context, client *rest.Client, q kv.ReplayQuery) ([]kv.Conflict, error) {
	if q.ID == "" {
		all, err := client.Conflicts(ctx, kvnode.OfTable(q.Table), kvnode.AtMost(q.Limit))
		return withCalls(ctx, client, all), err
	}
	one, err := client.Conflict(ctx, q.ID)
	return []kv.Conflict{one}, err
}

// withCalls adds the calls of the handler to the open conflicts of three-way tables that the node has
// not merged yet, and the values to those of a long listing that lack them. The node has both when it is
// asked for a single conflict.
func withCalls(ctx context.Context, client *rest.Client, all []kv.Conflict) []kv.Conflict {
	for i, f := range all {
		if !f.Brief && (!f.ThreeWay || !f.Open || len(f.Calls) > 0) {
			continue
		}
		if merged, err := client.Conflict(ctx, f.ID); err == nil {
			all[i] = merged
		}
	}
	return all
}

// fillReplayed lists the conflicts whose outcome would change. If the parameter whole is true, it
// lists the unchanged ones too.
func fillReplayed(w *shell.TableWriter, all []kv.Replayed, whole bool) {
	changed := 0
	for _, r := range all {
		if r.Changed {
			changed++
		}
		if !r.Changed && !whole {
			continue
		}
		w.Row("conflict", r.ID)
		w.Row("table", r.Table)
		w.Row("key", shell.Cell(r.Key))
		w.Row("  before", shell.Outcome(r.Before))
		w.Row("  after", shell.Outcome(r.After))
		w.Row("")
	}
	w.Row("replayed", len(all))
	w.Row("changed", changed)
}
