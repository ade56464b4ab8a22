package table

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/cli/internal/tablecopy"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) tableCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name:  "table",
		Usage: "create, list, inspect, alter, clear, drop, copy, index and transform tables",
		Subcommands: []*cli.Command{
			shell.WithExamples(&cli.Command{
				Name: "create", Usage: "create a table; repeating the same command is not an error", ArgsUsage: "TABLE",
				Description: describeKinds() + "\n\n" + orAlterHelp, Flags: append(optionFlags(false), orAlterFlags()...), Action: sh.tableCreate,
			}, "kvnode table create carts", "kvnode table create sessions --type ordered_set --ack one --unresolved lww"),
			shell.WithExamples(&cli.Command{
				Name: "ls", Usage: "list tables", Action: sh.tableList,
				Description: "UNRESOLVED is the table's policy for conflicts when it has no handler. UNSTABLE counts the writes that " +
					"some member has not confirmed yet. " + shell.JSONArray,
			},
				"kvnode table ls", "kvnode table ls --output json"),
			shell.WithExamples(&cli.Command{Name: "info", Usage: "show a table's kind, options, size, indexes and jobs", ArgsUsage: "TABLE", Action: sh.tableInfo},
				"kvnode table info carts", "kvnode table info carts --output json"),
			sh.tableAlterCommand(),
			sh.clearCommand(), sh.dropCommand(),
			tablecopy.Command(sh.Shell), sh.indexCommand(), sh.transformCommand(), sh.waitCommand(), sh.shardsCommand(),
		},
	}, "kvnode table create carts", "kvnode table ls")
}

func (sh *commands) tableCreate(c *cli.Context) error {
	args, err := shell.Operands(c, "TABLE")
	if err != nil {
		return err
	}
	options, err := sh.tableOptions(c)
	if err != nil {
		return err
	}
	if err := checkOrAlterFlags(c); err != nil {
		return err
	}
	if c.Bool("or-alter") {
		return sh.createOrAlter(c, args[0], options)
	}
	indexes, err := parseIndexes(shell.RepeatedValues(c, "index"))
	if err != nil {
		return err
	}
	connect := sh.Request
	if len(indexes) > 0 {
		connect = sh.Transfer // a table that exists may take long to index
	}
	return connect(c, func(ctx context.Context, client *rest.Client) error {
		info, err := client.CreateTable(ctx, args[0], options)
		if err != nil {
			return &shell.KeyError{Step: "create table " + shell.Quoted(args[0]), Table: args[0], Err: err}
		}
		if info, err = sh.addIndexesTo(ctx, c, client, info, indexes); err != nil {
			return err
		}
		if err := sh.Show(c, httpwire.NewTableJSON(info), func(w *shell.TableWriter) { fillCreated(w, info) }); err != nil {
			return err
		}
		sh.warnOfCreated(ctx, client, info)
		return nil
	})
}

// addIndexesTo returns the table as it is afterwards. It keeps any other indexes of a table that has existed.
func (sh *commands) addIndexesTo(ctx context.Context, c *cli.Context, client *rest.Client, t kv.TableInfo, indexes []kv.Index) (kv.TableInfo, error) {
	if len(indexes) == 0 {
		return t, nil
	}
	for _, x := range indexes {
		if err := sh.addIndex(ctx, c, client, t.Name, x); err != nil {
			return t, fmt.Errorf("the table %s exists, but lacks the index %s: %w", shell.Quoted(t.Name), shell.Quoted(x.Field), err)
		}
	}
	indexed, err := client.Table(ctx, t.Name)
	indexed.Existed = t.Existed
	return indexed, err
}

// warnOfCreated warns if a table may not work as its creator expects.
func (sh *commands) warnOfCreated(ctx context.Context, client *rest.Client, info kv.TableInfo) {
	sh.warnDurability(info)
	if info.Active != nil {
		sh.WarnOfRules(ctx, client, info.Name, info.Active.Plugin, &info.Active.Config)
	}
	if rest.LacksHandler(info) {
		sh.warnMissingHandler(ctx, client, info)
	}
	sh.WarnIfOnlyFunctions(ctx, client, info.Name, info.Active)
}

// fillCreated writes the two lines with which 'table create' answers.
func fillCreated(w *shell.TableWriter, t kv.TableInfo) {
	outcome := "created"
	if t.Existed {
		outcome = "already existed"
	}
	summary := fmt.Sprintf("table %s %s: kind %s, storage %s", t.Name, outcome, kinds.Of(t.Options), kinds.StorageName(t.Options.Storage))
	if t.Options.Scope != "" {
		summary += ", scope " + string(t.Options.Scope)
	}
	if t.Active != nil {
		summary += ", handler " + handlerName(t)
	}
	w.Row(summary)
	w.Row("see all its options with 'kvnode table info " + t.Name + "'")
}

// warnMissingHandler warns that a table's handler is not installed, and suggests a similar name.
func (sh *commands) warnMissingHandler(ctx context.Context, client *rest.Client, t kv.TableInfo) {
	sh.Notef("kvnode: warning: the handler %s is not installed; until it is, a new table takes no writes", shell.Quoted(t.Options.Handler))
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
		values := make([]httpwire.TableJSON, len(tables))
		for i, t := range tables {
			values[i] = httpwire.NewTableJSON(t)
		}
		sh.NoteIfEmpty(c, len(tables), "no tables: create one with 'kvnode table create'")
		return sh.Show(c, values, func(w *shell.TableWriter) {
			w.Row("TABLE", "KIND", "TYPE", "ACK", "UNRESOLVED", "HANDLER", "KEYS", "BYTES", "CONFLICTS", "UNSTABLE", "STORAGE")
			for _, t := range tables {
				o := t.Options
				if kinds.Has(o, kinds.Linearizable) && o.Type == "" { // the node has no replica
					w.Row(t.Name, kinds.Of(o), "?", "?", "-", "-", "?", "?", 0, 0, "?")
					continue
				}
				w.Row(t.Name, kinds.Of(o), o.Type, o.Ack, shell.OrDash(string(o.Unresolved)), handlerName(t),
					t.Keys, cmp.Or(t.TotalBytes, t.Bytes), t.Conflicts, t.Unstable, shell.StorageCell(o))
			}
		})
	})
}

// handlerName describes the active handler. It is normal for a table to have none.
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
		if info.Active != nil {
			sh.WarnOfRules(ctx, client, info.Name, info.Active.Plugin, &info.Active.Config)
		}
		return sh.showTable(c, info)
	})
}

func (sh *commands) showTable(c *cli.Context, t kv.TableInfo) error {
	return sh.Show(c, httpwire.NewTableJSON(t), func(w *shell.TableWriter) { fillTable(w, t) })
}

func fillTable(w *shell.TableWriter, t kv.TableInfo) {
	w.Row("table", t.Name)
	w.Row("kind", kinds.Of(t.Options))
	w.Row("epoch", t.Epoch)
	fillOptions(w, t.Options)
	if kinds.Has(t.Options, kinds.Linearizable) {
		fillStrongTable(w, t)
	} else {
		fillEventualTable(w, t)
	}
}

func fillStrongTable(w *shell.TableWriter, t kv.TableInfo) {
	if !kinds.Has(t.Options, kinds.KeyRanges) { // each shard has its own voters
		w.Row("voters", shell.Cell(strings.Join(t.Voters, ", ")))
	}
	w.Row("keys", t.Keys)
	w.Row("bytes", t.Bytes)
	fillIndexes(w, t)
	fillJobs(w, t.Jobs)
}

func fillEventualTable(w *shell.TableWriter, t kv.TableInfo) {
	w.Row("handler", handlerName(t))
	if t.Active != nil {
		w.Row("merge", cmp.Or(t.Active.Merge, kv.MergeSiblings))
		w.HandlerConfigRow("config", *t.Active)
		if t.Active.RemovalsWin {
			w.Row("removals", kv.RemovalsWin)
		}
		w.OptionalRow("module", t.Active.SHA256)
		if t.Active.ChecksWrites {
			w.Row("checks writes", "yes")
		}
		w.OptionalRow("disabled", t.Active.Reason)
	}
	if r := t.Shadow; r != nil {
		w.Row("shadow", describeHandler(*r))
	}
	for _, r := range slices.Backward(t.Earlier) {
		w.Row("before", describeHandler(r))
	}
	if t.Home != "" {
		w.Row("home", t.Home)
	}
	w.Row("keys", t.Keys)
	w.Row("bytes", cmp.Or(t.TotalBytes, t.Bytes))
	if t.TotalBytes > 0 {
		w.Row("on this node", t.Bytes)
	}
	if h := t.History; h.Edits > 0 {
		w.Row("history edits", h.Edits)
		w.Row("history bytes", h.Bytes)
		w.Row("oldest edit", h.Oldest.UTC().Format(time.RFC3339))
	}
	w.Row("conflicts", t.Conflicts)
	w.Row("unstable", t.Unstable)
	if t.Options.Evict != "" {
		w.Row("hits", t.Counts.Hits)
		w.Row("misses", t.Counts.Misses)
		w.Row("evicted", t.Counts.Evicted)
	}
	fillIndexes(w, t)
	for _, o := range t.RejectedOptions {
		w.Row("rejected", fmt.Sprintf("type %s, ack %s, unresolved %s, deletes %s, handler %s, storage %s, order %s, ttl %s",
			o.Type, o.Ack, o.Unresolved, o.Deletes, o.Handler, kinds.StorageName(o.Storage), cmp.Or(o.Order, kv.AnyOrder), cmp.Or(o.TTL, kv.NoTTL)))
	}
}

// describeHandler names a handler's module, with the beginning of its configuration.
func describeHandler(h kv.Handler) string {
	text := fmt.Sprintf("%s@%d %s", h.Plugin, h.Number, shell.ShortHash(h.SHA256))
	if h.Config != "" {
		text += " " + shell.Cell(h.Config)
	}
	return text
}

func (sh *commands) tableAlterCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "alter", Usage: "change a table's options", ArgsUsage: "TABLE",
		Description: "Options that you do not name stay unchanged. A table's kind and type cannot be changed: use " +
			"'kvnode table copy' instead. In a strong table, only --ack, --ttl and the limits of its shards can be changed.\n\n" +
			"A new --ttl applies to later writes; existing keys keep their expiry times. A new --schema does not check the " +
			"values that are stored, and --schema none removes it.\n\n" +
			"With --storage disk, the command returns once the connected members have written the table to disk. It " +
			"has no time limit unless you set --timeout.",
		Flags:  append(optionFlags(true), shell.YesFlag()),
		Action: sh.tableAlter,
	}, "kvnode table alter carts --ack quorum", "kvnode table alter carts --unresolved lww --ttl 7d")
}

func (sh *commands) tableAlter(c *cli.Context) error {
	args, err := shell.Operands(c, "TABLE")
	if err != nil {
		return err
	}
	options, err := sh.tableOptions(c)
	if err != nil {
		return err
	}
	if options == (kv.TableOptions{}) {
		return shell.Usagef("name an option to change, such as --ack quorum")
	}
	ask := sh.Request
	if options.Storage == kv.OnDisk && !c.IsSet("timeout") {
		ask = sh.Stream
	}
	var before kv.TableInfo
	assess := func(ctx context.Context, client *rest.Client) shell.Risk {
		before, _ = client.Table(ctx, args[0]) // only for warnings and notes
		return shell.RiskOfChange(before, options, shell.ModeWith(ctx, client, before, options.Handler, options.Merge))
	}
	return sh.AfterConfirming(c, ask, assess, func(ctx context.Context, client *rest.Client) error {
		info, err := client.AlterTable(ctx, args[0], options)
		if err != nil {
			return shell.TableError("alter", args[0], err)
		}
		if err := sh.showTable(c, info); err != nil {
			return err
		}
		if options.Evict != "" {
			sh.warnNewEviction(before, info)
		}
		sh.ReportChangedHandler(before, info.Active)
		sh.noteAlteredHandler(ctx, client, info, options)
		return nil
	})
}

// warnNewEviction warns if a table that has keys has just become a cache.
func (sh *commands) warnNewEviction(before, after kv.TableInfo) {
	if before.Options.Evict == "" && after.Options.Evict != "" && max(before.Keys, after.Keys) > 0 {
		sh.Notef("kvnode: warning: from now on, %s permanently loses its least recently used keys whenever memory is short", after.Name)
		sh.Notef("  next: if it is not a cache: kvnode table alter %s --evict none", after.Name)
	}
}

// noteAlteredHandler warns if the handler that the options have asked for may not work as the user expects.
func (sh *commands) noteAlteredHandler(ctx context.Context, client *rest.Client, info kv.TableInfo, asked kv.TableOptions) {
	if asked.Handler != "" || asked.Unresolved != "" {
		sh.WarnIfOnlyFunctions(ctx, client, info.Name, info.Active)
	}
	sh.WarnOfRules(ctx, client, info.Name, "", asked.HandlerConfig)
	if asked.Handler != "" && rest.LacksHandler(info) {
		sh.warnMissingHandler(ctx, client, info)
	}
}

// warnDurability warns if a strong table cannot survive the loss or restart of one node.
func (sh *commands) warnDurability(t kv.TableInfo) {
	if len(t.Voters) == 1 && t.Options.Storage == kv.InMemory {
		sh.Notef("kvnode: warning: the table will be lost when the node stops: start the node with --data to keep it")
	} else {
		sh.WarnFewVoters(t.Voters)
	}
}
