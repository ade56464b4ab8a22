package table

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/plugintools/builtin"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/rest"
)

const orAlterHelp = "With --or-alter, the command describes the whole table. An option that you leave out returns to its default, and an " +
	"index that no --index names is dropped. Only --accept-old-writes stays on, because a restore sets it, and a table with a handler " +
	"keeps its --deletes, and the schema true. If the table differs in " +
	"something that cannot be altered, nothing changes. The command waits for new indexes, and has no time limit unless you set --timeout.\n\n" +
	"The table keeps the module that 'kvnode plugin install --activate' chose. But if only the plugin's newest module works with a " +
	"new handler configuration or --history, that module is activated."

func orAlterFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "or-alter", Usage: "if the table exists, give it these options and indexes, and the defaults for all others"},
		shell.RepeatedFlag("index", "index a JSON `FIELD`, which ',unique' and ',each' may follow; may be repeated"),
		&cli.BoolFlag{Name: "allow-data-loss", Usage: "with --or-alter: also make the changes that put data at risk, such as a shorter --history"},
		shell.DryRunFlag(),
		shell.YesFlag(),
	}
}

func checkOrAlterFlags(c *cli.Context) error {
	if c.Bool("or-alter") && c.Bool("if-not-exists") {
		return shell.Usagef("--or-alter and --if-not-exists exclude each other: give one of them")
	}
	for _, flag := range []string{"allow-data-loss", "dry-run"} {
		if c.IsSet(flag) && !c.Bool("or-alter") {
			return shell.Usagef("--%s requires --or-alter", flag)
		}
	}
	return nil
}

// orAlterJSON is what 'table create --or-alter --output json' prints.
type orAlterJSON struct {
	shell.Changes

	Name    string `json:"name"`
	Existed bool   `json:"existed"`
}

func (sh *commands) createOrAlter(c *cli.Context, name string, asked kv.TableOptions) error {
	indexes, err := parseIndexes(shell.RepeatedValues(c, "index"))
	if err != nil {
		return err
	}
	p := &plan{name: name, asked: asked, indexes: indexes, changes: shell.NewChanges(c)}
	var planErr error
	assess := func(ctx context.Context, client *rest.Client) shell.Risk {
		a := &applier{sh: sh, c: c, client: client, plan: p}
		planErr = a.makePlan(ctx)
		if altersTable := planErr == nil && p.exists() && !p.changes.DryRun; !altersTable {
			return shell.Risk{}
		}
		return shell.RiskOfChange(p.current, p.alteration, shell.ModeWith(ctx, client, p.current, p.alteration.Handler, p.alteration.Merge))
	}
	return sh.AfterConfirming(c, sh.Transfer, assess, func(ctx context.Context, client *rest.Client) error {
		a := &applier{sh: sh, c: c, client: client, plan: p}
		err := planErr
		if err == nil {
			err = a.run(ctx)
		}
		if err != nil {
			return fmt.Errorf("create or alter table %s: %w", shell.Quoted(name), err)
		}
		if p.exists() || p.changes.DryRun { // a creation has warned already
			sh.WarnOfRules(ctx, client, name, kinds.WithPreset(asked).Handler, asked.HandlerConfig)
		}
		done := "created"
		if p.exists() {
			done = "altered"
		}
		err = sh.Show(c, orAlterJSON{p.changes, name, p.exists()}, func(w *shell.TableWriter) { p.changes.Fill(w, "table "+name, done) })
		for _, note := range p.notes {
			sh.Notef("kvnode: note: %s", note)
		}
		return err
	})
}

// applier sends the requests of a plan.
type applier struct {
	sh     *commands
	c      *cli.Context
	client *rest.Client
	plan   *plan
	// undo reverts the requests that have succeeded, if the node refuses a later one.
	undo []func() error
}

func (a *applier) makePlan(ctx context.Context) error {
	if err := a.readCluster(ctx); err != nil {
		return err
	}
	if err := a.plan.decide(); err != nil {
		return err
	}
	return a.checkLosses()
}

func (a *applier) run(ctx context.Context) error {
	p := a.plan
	if p.changes.DryRun {
		return a.checkBuiltinConfig(ctx)
	}
	if !p.exists() {
		return a.create(ctx)
	}
	// A new unique index can fail, and a change of options cannot always be undone, so the indexes come first.
	for _, step := range []func(context.Context) error{a.addIndexes, a.alter} {
		if err := step(ctx); err != nil {
			return a.rollBack(err)
		}
	}
	return a.dropIndexes(ctx, func(x kv.Index) bool { return !p.isInTheWay(x) })
}

func (a *applier) readCluster(ctx context.Context) (err error) {
	p := a.plan
	if p.current, err = a.client.Table(ctx, p.name); err != nil && !errors.Is(err, kv.ErrNoTable) {
		return err
	}
	if p.status, err = a.client.Status(ctx); err != nil && !errors.Is(err, access.ErrForbidden) {
		return err
	}
	a.sh.WarnOfUnseenChanges(p.status.Members)
	p.plugins, err = a.client.Plugins(ctx)
	return err
}

func (a *applier) checkLosses() error {
	var losses []string
	for _, change := range a.plan.changes.List {
		if change.Loss != "" {
			losses = append(losses, "changing --"+change.What+" "+change.Loss)
		}
	}
	switch {
	case len(losses) == 0 || a.c.Bool("allow-data-loss"):
		return nil
	case a.plan.changes.DryRun:
		a.plan.notef("these changes need --allow-data-loss")
		return nil
	}
	return &shell.KeyError{
		Step: "nothing was changed", Hint: "if you intend that, add --allow-data-loss",
		Err: fmt.Errorf("%w: %s", kv.ErrTableExists, shell.JoinList(losses)),
	}
}

// checkBuiltinConfig tries a new configuration in this process. A user's plugin is left out, because the
// script may be about to install another module.
func (a *applier) checkBuiltinConfig(ctx context.Context) error {
	p := a.plan
	h, isBuiltin := builtin.Find(p.wanted.Handler)
	isNew := p.config() != "" && p.alteration.HandlerConfig != nil
	if !isNew || !isBuiltin || !p.module(h.Name).Builtin {
		return nil
	}
	host, err := plugins.NewHost(plugins.Config{})
	if err != nil {
		return err
	}
	defer func() { _ = host.Close(context.WithoutCancel(ctx)) }() // it has stored nothing
	module, err := host.Load(ctx, h.Module(), plugins.Limits{Fuel: h.Fuel})
	if err != nil {
		return err
	}
	return module.CheckConfig(ctx, []byte(p.config()))
}

func (a *applier) create(ctx context.Context) error {
	info, err := a.client.CreateTable(ctx, a.plan.name, a.plan.asked)
	if err != nil {
		return err
	}
	a.sh.warnOfCreated(ctx, a.client, info)
	if err := a.maybeActivateNewest(ctx, info); err != nil {
		// A second run would take the first module for somebody's choice.
		return &shell.KeyError{
			Step: "the table was created with the plugin's first module", Err: err,
			Hint: fmt.Sprintf("run 'kvnode plugin activate %s %s' as an admin, and repeat this command", a.plan.name, info.Active.Plugin),
		}
	}
	return a.addIndexes(ctx)
}

// maybeActivateNewest follows a request that may have given the table its first handler. The node chooses
// the plugin's first module then, which later ones have replaced.
func (a *applier) maybeActivateNewest(ctx context.Context, now kv.TableInfo) error {
	if a.plan.current.Active != nil || now.Active == nil || !a.hasNewerModule(*now.Active) {
		return nil
	}
	return a.activateNewest(ctx)
}

func (a *applier) hasNewerModule(h kv.Handler) bool {
	newest := a.plan.newestModule(a.plan.wanted.Handler)
	return !newest.Builtin && newest.Name == h.Plugin && newest.SHA256 != h.SHA256
}

func (a *applier) activateNewest(ctx context.Context) error {
	p := a.plan
	newest := p.newestModule(p.wanted.Handler)
	mode, err := shell.MergeMode(p.wanted, p.asked.Merge, newest.ThreeWay)
	if err != nil {
		return err
	}
	if _, err := a.client.ActivateWith(ctx, p.name, newest.Name+"@"+newest.SHA256, kv.Activation{Merge: mode, Config: new(p.config())}); err != nil {
		return err
	}
	p.changes.Add("module", shell.ShortHash(p.active().SHA256), shell.ShortHash(newest.SHA256))
	return nil
}

func (a *applier) alter(ctx context.Context) error {
	p := a.plan
	if p.needsNewest {
		if err := a.activateNewest(ctx); err != nil {
			return err
		}
	}
	now := p.current
	for _, o := range p.alterations() {
		var err error
		if now, err = a.send(ctx, o); err != nil {
			return err
		}
		if o.Evict == kv.NoEviction {
			a.undo = append(a.undo, func() error {
				_, err := a.client.AlterTable(ctx, p.name, kv.TableOptions{Evict: p.current.Options.Evict})
				return err
			})
		}
	}
	a.sh.ReportChangedHandler(p.current, now.Active)
	if rest.LacksHandler(now) {
		a.sh.warnMissingHandler(ctx, a.client, now)
	}
	return a.maybeActivateNewest(ctx, now)
}

// send alters the table. A script may change a module and its configuration at once, so that neither module
// accepts the other's configuration. Both must then change in one activation.
func (a *applier) send(ctx context.Context, o kv.TableOptions) (kv.TableInfo, error) {
	p := a.plan
	info, err := a.client.AlterTable(ctx, p.name, o)
	isConfigRefused := errors.Is(err, kv.ErrBadOption) && strings.Contains(err.Error(), "handler configuration for ")
	if !isConfigRefused || !a.hasNewerModule(p.active()) {
		return info, err
	}
	if err := a.activateNewest(ctx); err != nil {
		return info, err
	}
	o.Merge = "" // the activation has chosen it
	return a.client.AlterTable(ctx, p.name, o)
}

func (a *applier) addIndexes(ctx context.Context) error {
	p := a.plan
	if err := a.dropIndexes(ctx, p.isInTheWay); err != nil {
		return err
	}
	for _, x := range p.indexes {
		// An interrupted run may have left an index that is still being built.
		if slices.ContainsFunc(p.current.Indexes, func(has kv.IndexInfo) bool { return has.Index == x && has.Ready }) {
			continue
		}
		if err := a.sh.addIndex(ctx, a.c, a.client, p.name, x); err != nil {
			return fmt.Errorf("index %s: %w", shell.Quoted(x.Field), err)
		}
		if slices.Contains(p.added, x) {
			a.undo = append(a.undo, func() error { return a.client.DropIndex(ctx, p.name, x.Field) })
		}
	}
	return nil
}

func (sh *commands) addIndex(ctx context.Context, c *cli.Context, client *rest.Client, table string, x kv.Index) error {
	job, err := client.AddIndex(ctx, table, x)
	if err == nil {
		_, err = sh.awaitJob(ctx, c, client, job)
	}
	return err
}

func (a *applier) dropIndexes(ctx context.Context, isDue func(kv.Index) bool) error {
	for _, x := range a.plan.dropped {
		if !isDue(x) {
			continue
		}
		if err := a.client.DropIndex(ctx, a.plan.name, x.Field); err != nil && !errors.Is(err, kv.ErrNoIndex) { // another run may have dropped it
			return fmt.Errorf("drop the index %s: %w", shell.Quoted(x.Field), err)
		}
		a.undo = append(a.undo, func() error { return a.sh.addIndex(ctx, a.c, a.client, a.plan.name, x) })
	}
	return nil
}

func (a *applier) rollBack(cause error) error {
	for _, undo := range slices.Backward(a.undo) {
		if undo() != nil {
			return &shell.KeyError{Step: "only some changes were made", Hint: "once the cause is fixed, repeat the command", Err: cause}
		}
	}
	return cause
}
