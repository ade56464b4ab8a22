package table

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) tableCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name:  "table",
		Usage: "create, ls, info, alter, clear and drop tables",
		Subcommands: []*cli.Command{
			shell.WithExamples(&cli.Command{
				Name: "create", Usage: "create a table; the same again is no error", ArgsUsage: "TABLE",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "type", Usage: "`TYPE`: set, or ordered_set for scans by prefix", DefaultText: "set; strong: ordered_set"},
					&cli.StringFlag{Name: "ack", Usage: "`LEVEL` of its writes: " + shell.AckLevels, DefaultText: "all; strong: quorum"},
					&cli.StringFlag{Name: "unresolved", Usage: "`POLICY` for conflicts without a handler: keep, lww, restart", DefaultText: "keep"},
					&cli.StringFlag{Name: "deletes", Usage: "`WHAT` becomes of deletes: hidden, or visible: one that meets a value which it has not seen stays beside it, and the handler decides", DefaultText: "hidden"},
					&cli.StringFlag{Name: "handler", Usage: "`PLUGIN` that judges its conflicts: an installed one, or " + shell.JoinList(kvnode.Builtins()), DefaultText: "the one named like the table"},
					&cli.BoolFlag{Name: "local", Usage: "do not replicate it"},
					&cli.StringFlag{Name: "storage", Usage: "`WHERE` it is kept: memory, or disc, so that it outlives the processes", DefaultText: "as the node was started"},
					syncFlag(string(kv.SyncAlways)),
					orderFlag(string(kv.AnyOrder)),
					tableTTLFlag(string(kv.NoTTL)),
					&cli.StringFlag{Name: "consistency", Usage: "`KIND` of table: eventual, always writable; or strong, with a majority and transactions", DefaultText: "eventual"},
				},
				Action: sh.tableCreate,
			}, "kvnode table create carts", "kvnode table create sessions --type ordered_set --ack one --unresolved lww"),
			shell.WithExamples(&cli.Command{Name: "ls", Usage: "list the tables", Description: shell.JSONArray, Action: sh.tableList},
				"kvnode table ls", "kvnode table ls --output json"),
			shell.WithExamples(&cli.Command{Name: "info", Usage: "describe a table", ArgsUsage: "TABLE", Action: sh.tableInfo},
				"kvnode table info carts", "kvnode table info carts --output json"),
			sh.tableAlterCommand(),
			shell.WithExamples(&cli.Command{Name: "clear", Usage: "delete all keys of a table", ArgsUsage: "TABLE", Action: sh.tableDo((*rest.Client).ClearTable, "cleared")},
				"kvnode table clear carts", "kvnode table clear carts --timeout 1m"),
			shell.WithExamples(&cli.Command{Name: "drop", Usage: "remove a table from the whole cluster", ArgsUsage: "TABLE", Action: sh.tableDo((*rest.Client).DropTable, "dropped")},
				"kvnode table drop carts", "kvnode table drop carts --addr 127.0.0.1:7070"),
		},
	}, "kvnode table create carts", "kvnode table ls")
}

func orderFlag(byDefault string) cli.Flag {
	return &cli.StringFlag{Name: "order", Usage: "`WHERE` its writes are decided: any, at the node that is asked; or home, at one member for each key, so that connected nodes make no conflicts", DefaultText: byDefault}
}

func tableTTLFlag(byDefault string) cli.Flag {
	return &cli.StringFlag{Name: "ttl", Usage: "`TIME` after which keys end that are written without one: " + shell.TTLValues, DefaultText: byDefault}
}

// tableOptions are those that the flags name; a command has some of these flags.
func tableOptions(c *cli.Context) kv.TableOptions {
	return kv.TableOptions{
		Type: kv.TableType(c.String("type")), Ack: kv.AckLevel(c.String("ack")), Unresolved: kv.Policy(c.String("unresolved")),
		Deletes: kv.Deletes(c.String("deletes")), Handler: c.String("handler"), Local: c.Bool("local"), Storage: kv.Storage(c.String("storage")), Sync: kv.Sync(c.String("sync")),
		Order: kv.Order(c.String("order")), TTL: kv.TTL(c.String("ttl")), Consistency: kv.Consistency(c.String("consistency")),
	}
}

func (sh *commands) tableCreate(c *cli.Context) error {
	args, err := shell.Operands(c, "TABLE")
	if err != nil {
		return err
	}
	options := tableOptions(c)
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		info, err := client.CreateTable(ctx, args[0], options)
		if err != nil {
			return &shell.KeyError{Step: "create table " + shell.Quoted(args[0]), Table: args[0], Err: err}
		}
		if err := sh.showTable(c, info); err != nil {
			return err
		}
		sh.warnDurability(info)
		if options.Storage == "" {
			sh.warnMemoryOnly(ctx, client, info)
		}
		if rest.LacksHandler(info) {
			sh.warnMissingHandler(ctx, client, info)
		}
		return nil
	})
}

// warnMemoryOnly tells somebody who has started the node with --data that this does not keep the keys.
func (sh *commands) warnMemoryOnly(ctx context.Context, client *rest.Client, t kv.TableInfo) {
	if t.Options.Consistency == kv.Strong || shell.StorageOf(t.Options) != kv.InMemory {
		return
	}
	members, _ := client.Members(ctx) // the table exists whether or not this can be found out
	if slices.ContainsFunc(members, func(m kv.Member) bool { return m.Self && m.Disc }) {
		sh.Notef("kvnode: note: the table is kept in memory only, and loses its keys when all nodes that have it stop")
		sh.Notef("  next: to keep them: kvnode table alter %s --storage disc", t.Name)
	}
}

// warnMissingHandler says that a table's handler is not installed, and what was meant if that can be guessed.
func (sh *commands) warnMissingHandler(ctx context.Context, client *rest.Client, t kv.TableInfo) {
	sh.Notef("kvnode: warning: the handler %s is not installed; until it is, the policy %q decides", shell.Quoted(t.Options.Handler), t.Options.Unresolved)
	if guess := shell.Nearest(shell.PluginNames(ctx, client), t.Options.Handler); guess != "" {
		sh.Notef("  next: if you meant %q: kvnode plugin activate %s %s", guess, t.Name, guess)
		return
	}
	sh.Notef("  next: kvnode plugin install %s FILE", t.Options.Handler)
}

func (sh *commands) tableList(c *cli.Context) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		tables, err := client.Tables(ctx)
		if err != nil {
			return fmt.Errorf("list tables: %w", err)
		}
		values := make([]rest.TableJSON, len(tables))
		for i, t := range tables {
			values[i] = rest.NewTableJSON(t)
		}
		sh.NoteIfEmpty(c, len(tables), "no tables: make one with 'kvnode table create'")
		return sh.Show(c, values, func(w *shell.TableWriter) {
			w.Row("TABLE", "TYPE", "ACK", "UNRESOLVED", "HANDLER", "KEYS", "BYTES", "CONFLICTS", "UNSTABLE", "STORAGE")
			for _, t := range tables {
				if t.Options.Consistency == kv.Strong && t.Options.Type == "" { // the node has no copy
					w.Row(t.Name, "?", "?", "(strong)", "-", "?", "?", 0, 0, "?")
					continue
				}
				w.Row(t.Name, t.Options.Type, t.Options.Ack, cmp.Or(string(t.Options.Unresolved), "(strong)"), handlerName(t), t.Keys, t.Bytes, t.Conflicts, t.Unstable, shell.StorageOf(t.Options))
			}
		})
	})
}

// handlerName is the handler in force. That no module is named like the table is nothing to speak of.
func handlerName(t kv.TableInfo) string {
	switch {
	case rest.LacksHandler(t):
		return t.Options.Handler + " (not installed)"
	case t.Active == nil:
		return "-"
	case t.Active.Disabled:
		return t.Active.Plugin + " (disabled)"
	default:
		return t.Active.Plugin
	}
}

func (sh *commands) tableInfo(c *cli.Context) error {
	args, err := shell.Operands(c, "TABLE")
	if err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		info, err := client.Table(ctx, args[0])
		if err != nil {
			return shell.TableError("describe", args[0], err)
		}
		return sh.showTable(c, info)
	})
}

func (sh *commands) showTable(c *cli.Context, t kv.TableInfo) error {
	return sh.Show(c, rest.NewTableJSON(t), func(w *shell.TableWriter) { fillTable(w, t) })
}

func fillTable(w *shell.TableWriter, t kv.TableInfo) {
	w.Row("table", t.Name)
	w.Row("epoch", t.Epoch)
	w.Row("type", t.Options.Type)
	if t.Options.Consistency == kv.Strong {
		fillStrongTable(w, t)
		return
	}
	w.Row("ack", t.Options.Ack)
	w.Row("unresolved", t.Options.Unresolved)
	w.Row("deletes", t.Options.Deletes)
	w.Row("local", shell.YesNo(t.Options.Local))
	w.Row("storage", shell.StorageOf(t.Options))
	if t.Options.Storage == kv.OnDisk {
		w.Row("sync", cmp.Or(t.Options.Sync, kv.SyncAlways))
	}
	w.Row("order", cmp.Or(t.Options.Order, kv.AnyOrder))
	w.Row("ttl", cmp.Or(t.Options.TTL, kv.NoTTL))
	w.Row("handler", handlerName(t))
	if t.Active != nil {
		w.Row("module", t.Active.SHA256)
		w.OptionalRow("disabled", t.Active.Reason)
	}
	if r := t.Shadow; r != nil {
		w.Row("shadow", fmt.Sprintf("%s@%d %s", r.Plugin, r.Number, shell.ShortHash(r.SHA256)))
	}
	for _, r := range slices.Backward(t.Earlier) {
		w.Row("before", fmt.Sprintf("%s@%d %s", r.Plugin, r.Number, shell.ShortHash(r.SHA256)))
	}
	w.Row("keys", t.Keys)
	w.Row("bytes", t.Bytes)
	w.Row("conflicts", t.Conflicts)
	w.Row("unstable", t.Unstable)
	for _, o := range t.RejectedOptions {
		w.Row("rejected", fmt.Sprintf("type %s, ack %s, unresolved %s, deletes %s, handler %s, storage %s, order %s, ttl %s",
			o.Type, o.Ack, o.Unresolved, o.Deletes, o.Handler, shell.StorageOf(o), cmp.Or(o.Order, kv.AnyOrder), cmp.Or(o.TTL, kv.NoTTL)))
	}
}

// tableDo is the action of a verb that needs only a table and answers nothing.
func (sh *commands) tableDo(verb func(*rest.Client, context.Context, string) error, done string) cli.ActionFunc {
	return func(c *cli.Context) error {
		args, err := shell.Operands(c, "TABLE")
		if err != nil {
			return err
		}
		return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
			if err := verb(client, ctx, args[0]); err != nil {
				return shell.TableError(c.Command.Name, args[0], err)
			}
			return sh.ShowDone(c, "table", args[0], done)
		})
	}
}

func syncFlag(usual string) cli.Flag {
	return &cli.StringFlag{
		Name: "sync", DefaultText: usual,
		Usage: "`WHEN` a table on disc is written there: always, before a write is acknowledged; " +
			"or a time such as 100ms, 10s at most, or never, which may lose the last writes when all its nodes die at once",
	}
}

func (sh *commands) tableAlterCommand() *cli.Command {
	const asItIs = "as it is"
	return shell.WithExamples(&cli.Command{
		Name: "alter", Usage: "give a table other options", ArgsUsage: "TABLE",
		Description: "What is not named stays as it is. The type of a table and whether it is replicated cannot change: create another one.\n" +
			"Another --ttl is for later writes: the keys that are there end when they would have.\n" +
			"With --storage disc it returns when the connected members have written the table, however long that takes without --timeout.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "ack", Usage: "`LEVEL` of its writes: " + shell.AckLevels, DefaultText: asItIs},
			&cli.StringFlag{Name: "unresolved", Usage: "`POLICY` for conflicts without a handler: keep, lww, restart", DefaultText: asItIs},
			&cli.StringFlag{Name: "deletes", Usage: "`WHAT` becomes of deletes: hidden or visible", DefaultText: asItIs},
			&cli.StringFlag{Name: "handler", Usage: "`PLUGIN` that judges its conflicts: an installed one, or " + shell.JoinList(kvnode.Builtins()), DefaultText: asItIs},
			&cli.StringFlag{Name: "storage", Usage: "`WHERE` it is kept: memory or disc", DefaultText: asItIs},
			syncFlag(asItIs),
			&cli.StringFlag{Name: "type", Hidden: true}, // the node says why these cannot change
			&cli.BoolFlag{Name: "local", Hidden: true},
			orderFlag(asItIs),
			tableTTLFlag(asItIs),
		},
		Action: sh.tableAlter,
	}, "kvnode table alter carts --ack quorum", "kvnode table alter carts --unresolved lww --ttl 7d")
}

func (sh *commands) tableAlter(c *cli.Context) error {
	args, err := shell.Operands(c, "TABLE")
	if err != nil {
		return err
	}
	options := tableOptions(c)
	if options == (kv.TableOptions{}) {
		return shell.Usagef("say what is to change, such as --ack quorum")
	}
	ask := sh.Request
	if options.Storage == kv.OnDisk && !c.IsSet("timeout") {
		ask = sh.Stream
	}
	return ask(c, func(ctx context.Context, client *rest.Client) error {
		info, err := client.AlterTable(ctx, args[0], options)
		if err != nil {
			return shell.TableError("alter", args[0], err)
		}
		if err := sh.showTable(c, info); err != nil {
			return err
		}
		if options.Handler != "" && rest.LacksHandler(info) {
			sh.warnMissingHandler(ctx, client, info)
		}
		return nil
	})
}

func fillStrongTable(w *shell.TableWriter, t kv.TableInfo) {
	w.Row("consistency", t.Options.Consistency)
	w.Row("voters", shell.Cell(strings.Join(t.Voters, ", ")))
	w.Row("ack", t.Options.Ack)
	w.Row("storage", shell.StorageOf(t.Options))
	w.Row("ttl", cmp.Or(t.Options.TTL, kv.NoTTL))
	w.Row("keys", t.Keys)
	w.Row("bytes", t.Bytes)
}

// warnDurability says what a consistent table hangs on.
func (sh *commands) warnDurability(t kv.TableInfo) {
	if len(t.Voters) == 1 && t.Options.Storage == kv.InMemory {
		sh.Notef("kvnode: warning: the table ends with the node's process: start the node with --data to keep it")
	} else {
		sh.WarnFewVoters(t.Voters)
	}
}
