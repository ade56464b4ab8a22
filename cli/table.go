package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *shell) tableCommand() *cli.Command {
	return withExamples(&cli.Command{
		Name:  "table",
		Usage: "create, ls, info, alter, clear and drop tables",
		Subcommands: []*cli.Command{
			withExamples(&cli.Command{
				Name: "create", Usage: "create a table; the same again is no error", ArgsUsage: "TABLE",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "type", Usage: "`TYPE`: set, or ordered_set for scans by prefix", DefaultText: "set; strong: ordered_set"},
					&cli.StringFlag{Name: "ack", Usage: "`LEVEL` of its writes: " + ackLevels, DefaultText: "all; strong: quorum"},
					&cli.StringFlag{Name: "unresolved", Usage: "`POLICY` for conflicts without a handler: keep, lww, restart", DefaultText: "keep"},
					&cli.StringFlag{Name: "deletes", Usage: "`WHAT` becomes of deletes: hidden, or visible: one that meets a value which it has not seen stays beside it, and the handler decides", DefaultText: "hidden"},
					&cli.StringFlag{Name: "handler", Usage: "`PLUGIN` that judges its conflicts: an installed one, or " + joinList(kvnode.Builtins()), DefaultText: "the one named like the table"},
					&cli.BoolFlag{Name: "local", Usage: "do not replicate it"},
					&cli.StringFlag{Name: "storage", Usage: "`WHERE` it is kept: memory, or disc, so that it outlives the processes", DefaultText: "as the node was started"},
					syncFlag(string(kv.SyncAlways)),
					orderFlag(string(kv.AnyOrder)),
					tableTTLFlag(string(kv.NoTTL)),
					&cli.StringFlag{Name: "consistency", Usage: "`KIND` of table: eventual, always writable; or strong, with a majority and transactions", DefaultText: "eventual"},
				},
				Action: sh.tableCreate,
			}, "kvnode table create carts", "kvnode table create sessions --type ordered_set --ack one --unresolved lww"),
			withExamples(&cli.Command{Name: "ls", Usage: "list the tables", Description: jsonArray, Action: sh.tableList},
				"kvnode table ls", "kvnode table ls --output json"),
			withExamples(&cli.Command{Name: "info", Usage: "describe a table", ArgsUsage: "TABLE", Action: sh.tableInfo},
				"kvnode table info carts", "kvnode table info carts --output json"),
			sh.tableAlterCommand(),
			withExamples(&cli.Command{Name: "clear", Usage: "delete all keys of a table", ArgsUsage: "TABLE", Action: sh.tableDo((*rest.Client).ClearTable, "cleared")},
				"kvnode table clear carts", "kvnode table clear carts --timeout 1m"),
			withExamples(&cli.Command{Name: "drop", Usage: "remove a table from the whole cluster", ArgsUsage: "TABLE", Action: sh.tableDo((*rest.Client).DropTable, "dropped")},
				"kvnode table drop carts", "kvnode table drop carts --addr 127.0.0.1:7070"),
		},
	}, "kvnode table create carts", "kvnode table ls")
}

func orderFlag(byDefault string) cli.Flag {
	return &cli.StringFlag{Name: "order", Usage: "`WHERE` its writes are decided: any, at the node that is asked; or home, at one member for each key, so that connected nodes make no conflicts", DefaultText: byDefault}
}

func tableTTLFlag(byDefault string) cli.Flag {
	return &cli.StringFlag{Name: "ttl", Usage: "`TIME` after which keys end that are written without one: " + ttlValues, DefaultText: byDefault}
}

// tableOptions are those that the flags name; a command has some of these flags.
func tableOptions(c *cli.Context) kv.TableOptions {
	return kv.TableOptions{
		Type: kv.TableType(c.String("type")), Ack: kv.AckLevel(c.String("ack")), Unresolved: kv.Policy(c.String("unresolved")),
		Deletes: kv.Deletes(c.String("deletes")), Handler: c.String("handler"), Local: c.Bool("local"), Storage: kv.Storage(c.String("storage")), Sync: kv.Sync(c.String("sync")),
		Order: kv.Order(c.String("order")), TTL: kv.TTL(c.String("ttl")), Consistency: kv.Consistency(c.String("consistency")),
	}
}

func (sh *shell) tableCreate(c *cli.Context) error {
	args, err := operands(c, "TABLE")
	if err != nil {
		return err
	}
	options := tableOptions(c)
	return sh.request(c, func(ctx context.Context, client *rest.Client) error {
		info, err := client.CreateTable(ctx, args[0], options)
		if err != nil {
			return &keyError{step: "create table " + quoted(args[0]), table: args[0], err: err}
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
func (sh *shell) warnMemoryOnly(ctx context.Context, client *rest.Client, t kv.TableInfo) {
	if t.Options.Consistency == kv.Strong || storageOf(t.Options) != kv.InMemory {
		return
	}
	members, _ := client.Members(ctx) // the table exists whether or not this can be found out
	if slices.ContainsFunc(members, func(m kv.Member) bool { return m.Self && m.Disc }) {
		sh.notef("kvnode: note: the table is kept in memory only, and loses its keys when all nodes that have it stop")
		sh.notef("  next: to keep them: kvnode table alter %s --storage disc", t.Name)
	}
}

// warnMissingHandler says that a table's handler is not installed, and what was meant if that can be guessed.
func (sh *shell) warnMissingHandler(ctx context.Context, client *rest.Client, t kv.TableInfo) {
	sh.notef("kvnode: warning: the handler %s is not installed; until it is, the policy %q decides", quoted(t.Options.Handler), t.Options.Unresolved)
	if guess := nearest(pluginNames(ctx, client), t.Options.Handler); guess != "" {
		sh.notef("  next: if you meant %q: kvnode plugin activate %s %s", guess, t.Name, guess)
		return
	}
	sh.notef("  next: kvnode plugin install %s FILE", t.Options.Handler)
}

func (sh *shell) tableList(c *cli.Context) error {
	if _, err := operands(c, ""); err != nil {
		return err
	}
	return sh.request(c, func(ctx context.Context, client *rest.Client) error {
		tables, err := client.Tables(ctx)
		if err != nil {
			return fmt.Errorf("list tables: %w", err)
		}
		values := make([]rest.TableJSON, len(tables))
		for i, t := range tables {
			values[i] = rest.NewTableJSON(t)
		}
		sh.noteIfEmpty(c, len(tables), "no tables: make one with 'kvnode table create'")
		return sh.show(c, values, func(w *tableWriter) {
			w.row("TABLE", "TYPE", "ACK", "UNRESOLVED", "HANDLER", "KEYS", "BYTES", "CONFLICTS", "UNSTABLE", "STORAGE")
			for _, t := range tables {
				if t.Options.Consistency == kv.Strong && t.Options.Type == "" { // the node has no copy
					w.row(t.Name, "?", "?", "(strong)", "-", "?", "?", 0, 0, "?")
					continue
				}
				w.row(t.Name, t.Options.Type, t.Options.Ack, cmp.Or(string(t.Options.Unresolved), "(strong)"), handlerName(t), t.Keys, t.Bytes, t.Conflicts, t.Unstable, storageOf(t.Options))
			}
		})
	})
}

// storageOf says where a table is kept.
func storageOf(o kv.TableOptions) kv.Storage { return cmp.Or(o.Storage, kv.InMemory) }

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

func (sh *shell) tableInfo(c *cli.Context) error {
	args, err := operands(c, "TABLE")
	if err != nil {
		return err
	}
	return sh.request(c, func(ctx context.Context, client *rest.Client) error {
		info, err := client.Table(ctx, args[0])
		if err != nil {
			return tableError("describe", args[0], err)
		}
		return sh.showTable(c, info)
	})
}

func (sh *shell) showTable(c *cli.Context, t kv.TableInfo) error {
	return sh.show(c, rest.NewTableJSON(t), func(w *tableWriter) { fillTable(w, t) })
}

func fillTable(w *tableWriter, t kv.TableInfo) {
	w.row("table", t.Name)
	w.row("epoch", t.Epoch)
	w.row("type", t.Options.Type)
	if t.Options.Consistency == kv.Strong {
		fillStrongTable(w, t)
		return
	}
	w.row("ack", t.Options.Ack)
	w.row("unresolved", t.Options.Unresolved)
	w.row("deletes", t.Options.Deletes)
	w.row("local", yesNo(t.Options.Local))
	w.row("storage", storageOf(t.Options))
	if t.Options.Storage == kv.OnDisk {
		w.row("sync", cmp.Or(t.Options.Sync, kv.SyncAlways))
	}
	w.row("order", cmp.Or(t.Options.Order, kv.AnyOrder))
	w.row("ttl", cmp.Or(t.Options.TTL, kv.NoTTL))
	w.row("handler", handlerName(t))
	if t.Active != nil {
		w.row("module", t.Active.SHA256)
		w.optionalRow("disabled", t.Active.Reason)
	}
	if r := t.Shadow; r != nil {
		w.row("shadow", fmt.Sprintf("%s@%d %s", r.Plugin, r.Number, shortHash(r.SHA256)))
	}
	for _, r := range slices.Backward(t.Earlier) {
		w.row("before", fmt.Sprintf("%s@%d %s", r.Plugin, r.Number, shortHash(r.SHA256)))
	}
	w.row("keys", t.Keys)
	w.row("bytes", t.Bytes)
	w.row("conflicts", t.Conflicts)
	w.row("unstable", t.Unstable)
	for _, o := range t.RejectedOptions {
		w.row("rejected", fmt.Sprintf("type %s, ack %s, unresolved %s, deletes %s, handler %s, storage %s, order %s, ttl %s",
			o.Type, o.Ack, o.Unresolved, o.Deletes, o.Handler, storageOf(o), cmp.Or(o.Order, kv.AnyOrder), cmp.Or(o.TTL, kv.NoTTL)))
	}
}

// noTableError is ErrNoTable for somebody who does not want to be told how to create what he was about to drop.
type noTableError struct {
	message string
	err     error
}

func (e *noTableError) Error() string { return e.message }
func (e *noTableError) Unwrap() error { return e.err }

// tableError is the failure of a verb on a table that had to be there.
func tableError(verb, table string, err error) error {
	return stepError(verb+" table "+quoted(table), err)
}

// stepError is the failure of a step that needs a table.
func stepError(step string, err error) error {
	if rest.ProblemOf(err).Code == "no_table" {
		return &noTableError{message: step + ": no such table", err: err}
	}
	return fmt.Errorf("%s: %w", step, err)
}

// tableDo is the action of a verb that needs only a table and answers nothing.
func (sh *shell) tableDo(verb func(*rest.Client, context.Context, string) error, done string) cli.ActionFunc {
	return func(c *cli.Context) error {
		args, err := operands(c, "TABLE")
		if err != nil {
			return err
		}
		return sh.request(c, func(ctx context.Context, client *rest.Client) error {
			if err := verb(client, ctx, args[0]); err != nil {
				return tableError(c.Command.Name, args[0], err)
			}
			return sh.showDone(c, "table", args[0], done)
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
