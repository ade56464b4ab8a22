package plugin

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// pluginRunCommands returns the commands that choose a table's handler and observe it.
func (sh *commands) pluginRunCommands() []*cli.Command {
	return []*cli.Command{
		shell.WithExamples(&cli.Command{
			Name: "activate", Usage: "make a module the conflict handler of a table", ArgsUsage: "TABLE [PLUGIN]",
			Description: "PLUGIN is a name (meaning its latest module), NAME@NUMBER, or a SHA-256 or a prefix of " +
				"one. These plugins are built in: " + shell.JoinList(kvnode.Builtins()) + ".\n\n" +
				keepsConfigHelp + "\n\n" +
				"With --shadow, the module runs alongside the active handler but has no effect. 'kvnode plugin shadow TABLE' shows " +
				"where their verdicts differ. A shadow runs once for each conflict, including those that are already open, and its " +
				"traps cause no quarantine or restart.",
			Flags: append(
				shell.WithHandlerConfigFlags(shell.MergeFlag("the one that the same plugin was given or has asked for, otherwise the one that the module asks for")),
				shell.NoHandlerConfigFlag(),
				&cli.BoolFlag{Name: "shadow", Usage: "run the module alongside the active handler, only to compare verdicts"},
				&cli.BoolFlag{Name: "off", Usage: "with --shadow and without PLUGIN: stop the shadow"},
				forceShapeFlag(),
				shell.YesFlag(),
			),
			Action: sh.pluginActivate,
		}, "kvnode plugin activate carts carts", "kvnode plugin activate sessions carts@1 --shadow"),
		shell.WithExamples(&cli.Command{
			Name:      "shadow",
			Usage:     "show the conflicts that a table's shadow would resolve differently",
			ArgsUsage: "TABLE",
			Description: "The counts may be incomplete, because nodes share the shadow's results on a best-effort basis. A node counts " +
				"only the conflicts since it joined the cluster.",
			Action: sh.pluginShadow,
		}, "kvnode plugin shadow carts", "kvnode plugin shadow carts --output json"),
		shell.WithExamples(&cli.Command{
			Name: "logs", Usage: "print the output and traps of the plugins on a node", ArgsUsage: "[PLUGIN]",
			Description: "The node keeps the most recent lines of the calls that it has run. 'kvnode conflict show' names " +
				"the node that merged a conflict. " + shell.JSONLines,
			Flags: []cli.Flag{&cli.BoolFlag{
				Name:    "follow",
				Aliases: []string{"f"},
				Usage:   "keep printing new lines until interrupted, even across restarts of the node",
			}},
			Action: sh.pluginLogs,
		}, "kvnode plugin logs", "kvnode plugin logs carts --output json"),
		shell.WithExamples(&cli.Command{
			Name: "rollback", Usage: "return a table to its previous handler", ArgsUsage: "TABLE", Action: sh.pluginRollback,
			Flags: []cli.Flag{forceShapeFlag(), shell.YesFlag()},
			Description: "Each rollback undoes one more change of module, merge mode or configuration. If the handler was disabled " +
				"manually, the first rollback enables it again. 'kvnode table info TABLE' lists the earlier modules. A table remembers its " +
				"last sixteen changes. If both sides of a network split have activated a handler, one of the two stays active, and a " +
				"rollback returns to the other.",
		}, "kvnode plugin rollback carts", "kvnode plugin rollback carts --output json"),
		shell.WithExamples(&cli.Command{
			Name: "disable", Usage: "disable a table's conflict handler", ArgsUsage: "TABLE", Action: sh.pluginDisable,
			Description: "Until a module is activated again, readers of a key with a conflict get the latest version " +
				"and are told that it has siblings. So a three-way table refuses this, unless it has no siblings and its handler " +
				"checks writes. It then takes none meanwhile.",
		}, "kvnode plugin disable carts", "kvnode plugin disable carts --output json"),
	}
}

func forceShapeFlag() cli.Flag {
	return &cli.BoolFlag{Name: "force", Usage: "activate a module of a lower shape, or of none, although late edits of converted documents can then be lost"}
}

func (sh *commands) pluginActivate(c *cli.Context) error {
	usage := "TABLE PLUGIN"
	if c.Bool("off") {
		usage = "TABLE"
	}
	args, err := shell.Operands(c, usage)
	if err != nil {
		return err
	}
	config, err := sh.AskedHandlerConfig(c)
	switch {
	case err != nil:
		return err
	case c.Bool("off") && config != nil:
		return shell.Usagef("--off stops the shadow, which then needs no configuration: leave one of them out")
	case c.Bool("off") && !c.Bool("shadow"):
		return shell.Usagef("--off requires --shadow; to turn off the handler itself, use 'kvnode plugin disable'")
	case c.Bool("shadow") && c.IsSet("merge"):
		return shell.Usagef("a shadow runs in the merge mode of its table: omit --merge")
	case c.Bool("off"):
		return sh.shadowReport(c, "stop the shadow of", args[0], (*rest.Client).EndShadow)
	}
	a := kv.Activation{Merge: kv.MergeMode(c.String("merge")), Config: config, Shadow: c.Bool("shadow"), Force: c.Bool("force")}
	var before kv.TableInfo
	assess := func(ctx context.Context, client *rest.Client) shell.Risk {
		if a.Shadow {
			return shell.Risk{}
		}
		before, _ = client.Table(ctx, args[0]) // only for warnings and notes
		return shell.RiskOfChange(before, kv.TableOptions{}, shell.ModeWith(ctx, client, before, args[1], a.Merge))
	}
	return sh.AfterConfirming(c, sh.Request, assess, func(ctx context.Context, client *rest.Client) error {
		record, err := client.ActivateWith(ctx, args[0], args[1], a)
		if err != nil {
			return fmt.Errorf("activate %s for %s: %w", shell.Quoted(args[1]), shell.Quoted(args[0]), err)
		}
		if !a.Shadow {
			sh.ReportChangedHandler(before, &record)
			sh.WarnIfOnlyFunctions(ctx, client, args[0], &record)
			sh.noteHiddenDeletesOf(ctx, client, args[0], record)
		}
		sh.WarnOfRules(ctx, client, args[0], record.Plugin, config)
		return sh.showHandler(c, args[0], record)
	})
}

func (sh *commands) pluginShadow(c *cli.Context) error {
	args, err := shell.Operands(c, "TABLE")
	if err != nil {
		return err
	}
	return sh.shadowReport(c, "report on the shadow of", args[0], (*rest.Client).Shadow)
}

func (sh *commands) shadowReport(c *cli.Context, what, table string, report func(*rest.Client, context.Context, string) (kv.ShadowReport, error)) error {
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		r, err := report(client, ctx, table)
		if err != nil {
			return shell.StepError(what+" "+shell.Quoted(table), err)
		}
		return sh.Show(c, httpwire.NewShadowJSON(r), func(w *shell.TableWriter) { fillShadow(w, r) })
	})
}

func fillShadow(w *shell.TableWriter, r kv.ShadowReport) {
	w.Row("table", r.Table)
	w.Row("shadow", fmt.Sprintf("%s@%d %s", r.Handler.Plugin, r.Handler.Number, shell.ShortHash(r.Handler.SHA256)))
	w.HandlerConfigRow("config", r.Handler)
	w.Row("compared", r.Compared)
	w.Row("equal", r.Equal)
	w.Row("different", r.Different)
	w.Row("errors", r.Errors)
	w.Row("traps", r.Traps)
	if r.Refused > 0 {
		w.Row("refused writes", r.Refused)
	}
	for _, f := range r.Refusals {
		w.Row("")
		w.Row("refused key", shell.Cell(f.Key))
		if f.User != "" {
			w.Row("  user", shell.Cell(f.User))
		}
		w.Row("  message", shell.Cell(f.Message))
	}
	for _, d := range r.Differences {
		w.Row("")
		w.Row("conflict", d.ID)
		w.Row("key", shell.Cell(d.Key))
		w.Row("  live", shell.Outcome(d.Live))
		w.Row("  shadow", shell.Outcome(d.Shadow))
	}
}

func (sh *commands) pluginRollback(c *cli.Context) error {
	var before kv.TableInfo
	assess := func(ctx context.Context, client *rest.Client) shell.Risk {
		before, _ = client.Table(ctx, c.Args().First()) // only for warnings
		if onlyEnables := before.Active != nil && before.Active.Disabled; onlyEnables || len(before.Earlier) == 0 {
			return shell.Risk{}
		}
		return shell.RiskOfChange(before, kv.TableOptions{}, before.Earlier[len(before.Earlier)-1].Merge)
	}
	return sh.handlerOfTable(c, "roll back the handler of", assess, func(client *rest.Client, ctx context.Context, table string) (kv.Handler, error) {
		rollBack := client.Rollback
		if c.Bool("force") {
			rollBack = client.ForceRollback
		}
		record, err := rollBack(ctx, table)
		if err == nil {
			sh.WarnOfRemovedCheck(before, &record)
		}
		return record, err
	})
}

func (sh *commands) pluginDisable(c *cli.Context) error {
	return sh.handlerOfTable(c, "disable the handler of", nil, func(client *rest.Client, ctx context.Context, table string) (kv.Handler, error) {
		before, _ := client.Table(ctx, table) // only for the warning
		record, err := client.Disable(ctx, table)
		if err == nil && record.ChecksWrites {
			sh.Notef("kvnode: warning: the handler checks writes, so the table takes none until you activate a plugin")
		} else if err == nil && before.Conflicts > 0 {
			sh.Notef("kvnode: warning: the table has %s with siblings, where readers now get only the newest version, "+
				"and a put discards the others", shell.Plural(before.Conflicts, "key"))
			sh.Notef("  next: to merge them again: kvnode plugin rollback %s", table)
			sh.Notef("  to keep the merged values, run 'kvnode conflict settle %s --all' after that, and disable the handler again", table)
		}
		return record, err
	})
}

// handlerChange changes the handler of a table, and returns the new one.
type handlerChange func(client *rest.Client, ctx context.Context, table string) (kv.Handler, error)

// handlerOfTable calls change for the table named on the command line, and prints the resulting
// handler. assess may be nil.
func (sh *commands) handlerOfTable(c *cli.Context, what string, assess shell.Assessment, change handlerChange) error {
	args, err := shell.Operands(c, "TABLE")
	if err != nil {
		return err
	}
	return sh.AfterConfirming(c, sh.Request, assess, func(ctx context.Context, client *rest.Client) error {
		record, err := change(client, ctx, args[0])
		if err != nil {
			return shell.StepError(what+" "+shell.Quoted(args[0]), err)
		}
		return sh.showHandler(c, args[0], record)
	})
}

func (sh *commands) showHandler(c *cli.Context, table string, record kv.Handler) error {
	return sh.Show(c, record, func(w *shell.TableWriter) {
		w.Row("table", table)
		w.Row("plugin", record.Plugin)
		w.Row("number", record.Number)
		w.Row("module", record.SHA256)
		w.Row("epoch", record.Epoch)
		w.OptionalRow("merge", string(record.Merge))
		w.HandlerConfigRow("config", record)
		if record.Disabled {
			w.Row("disabled", record.Reason)
		}
	})
}
