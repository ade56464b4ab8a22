package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

var _ kv.HandlerConfigurer = (*Engine)(nil)

// Activate makes a module the handler of a table on all nodes. Open conflicts are resolved again,
// and the quarantines of the previous handler no longer apply. plugin is a name (meaning its newest
// module, or a built-in handler), NAME@NUMBER, NAME@SHA-256, a SHA-256, or an unambiguous prefix of
// one. The table keeps its configuration, which the module must accept, and gets the options that come with
// the handler (plugin_options.go).
// Errors: ErrNoTable, ErrNoPlugin, ErrBadOption, ErrOldMembers, ErrNotReady.
func (e *Engine) Activate(ctx context.Context, table, plugin string) (kv.Handler, error) {
	return e.ActivateWith(ctx, table, plugin, kv.Activation{})
}

// ActivateAs is Activate with a merge mode; see [kv.MergeActivator].
func (e *Engine) ActivateAs(ctx context.Context, table, plugin string, mode kv.MergeMode) (kv.Handler, error) {
	return e.ActivateWith(ctx, table, plugin, kv.Activation{Merge: mode})
}

// ActivateWith is Activate or ActivateShadow with further choices; see [kv.HandlerConfigurer].
func (e *Engine) ActivateWith(ctx context.Context, table, plugin string, a kv.Activation) (kv.Handler, error) {
	t, p, err := e.candidate(ctx, table, plugin, a.Config)
	if err == nil {
		err = e.checkRulePaths(ctx, t, p, t.options.Schema, a.Config)
	}
	if err != nil {
		return kv.Handler{}, err
	}
	before := e.shared.presentNeeds(t)
	out, err := e.activate(ctx, table, plugin, a)
	return out, e.bringOptions(ctx, t, before, err)
}

// activate is ActivateWith for a caller that sees to the table's options.
func (e *Engine) activate(ctx context.Context, table, plugin string, a kv.Activation) (kv.Handler, error) {
	if a.Shadow && a.Merge != "" {
		return kv.Handler{}, fmt.Errorf("%w: merge: a shadow runs in the merge mode of its table: leave the option out", kv.ErrBadOption)
	}
	t, p, err := e.candidate(ctx, table, plugin, a.Config)
	if err == nil {
		err = checkMergeMode(t.options, p.Name, a.Merge)
	}
	if err != nil {
		return kv.Handler{}, err
	}
	current, _ := e.shared.store.handler(t)
	next := p.Handler(t.epoch, e.shared.unixMilli()).WithRemovals(e.shared.removalsAfter(t, p.SHA256))
	next, err = e.shared.loader.withConfig(ctx, next, current, a.Config)
	if isOfOtherPlugin := a.Config == nil && p.Name != current.Plugin; a.Shadow && isOfOtherPlugin && errors.Is(err, kv.ErrBadOption) {
		next.Config, err = "", nil // the table keeps the configuration anyway
	}
	switch {
	case err != nil:
		return kv.Handler{}, err
	case a.Shadow:
		return e.startShadow(ctx, t, next)
	}
	next.Merge = e.shared.modeFor(t.options, p, current, a.Merge)
	rec, err := e.decideModule(ctx, t, a.Force, func(before catalogue.Handlers) (catalogue.Handlers, error) {
		return before.Then(next), nil
	})
	if err != nil {
		return kv.Handler{}, err
	}
	return e.activated(ctx, t, rec)
}

// candidate looks up a table and a module to use as its handler with a configuration. It installs the
// module if it is built in.
func (e *Engine) candidate(ctx context.Context, name, plugin string, config *string) (*table, catalogue.Plugin, error) {
	t, err := e.readable(ctx, name)
	if err == nil {
		err = checkConfigOption(t.options, config)
	}
	if err == nil {
		err = e.installBuiltin(ctx, plugin)
	}
	if err != nil {
		return nil, catalogue.Plugin{}, err
	}
	p, err := e.shared.moduleToActivate(plugin)
	if errors.Is(err, kv.ErrNoPlugin) && asksForConfig(config) {
		err = errConfigNoPlugin
	}
	return t, p, err
}

// adjustHandler changes the active record of a table, if it has one, but not its module. If that makes a
// difference, the record as it was is kept for rollback.
func (e *Engine) adjustHandler(ctx context.Context, t *table, change func(*catalogue.Handler) error) error {
	return e.changeHandler(ctx, t, func(before catalogue.Handlers, found bool) (catalogue.Handlers, error) {
		if !found {
			return before, errUnchanged
		}
		next := before.Active
		if err := change(&next); err != nil || next == before.Active {
			return before, cmp.Or(err, errUnchanged)
		}
		next.Time = e.shared.unixMilli()
		return before.Then(next), nil
	})
}

// changeHandler is decideHandlerSettling for a decision that may return errUnchanged. It loads the
// resulting handler.
func (e *Engine) changeHandler(ctx context.Context, t *table, decide func(catalogue.Handlers, bool) (catalogue.Handlers, error)) error {
	rec, err := e.decideHandlerSettling(ctx, t, decide)
	switch {
	case errors.Is(err, errUnchanged):
		return nil
	case err != nil || rec.Disabled:
		return err
	}
	_, err = e.activated(ctx, t, rec)
	return err
}

// Rollback reactivates a table's previous handler, merge mode and configuration, with the limits that its
// module has now. Each further call goes back one more. A handler that an operator disabled counts as
// the previous one. Modules that are no longer installed are skipped. Errors: ErrNoTable, ErrNoEarlier,
// ErrNotReady, and ErrBadOption for a module of a lower shape.
func (e *Engine) Rollback(ctx context.Context, table string) (kv.Handler, error) {
	return e.rollBack(ctx, table, false)
}

// ForceRollback is Rollback even to a lower shape; see [kv.Activation.Force].
func (e *Engine) ForceRollback(ctx context.Context, table string) (kv.Handler, error) {
	return e.rollBack(ctx, table, true)
}

func (e *Engine) rollBack(ctx context.Context, table string, force bool) (kv.Handler, error) {
	t, err := e.readable(ctx, table)
	if err != nil {
		return kv.Handler{}, err
	}
	installed, needs := e.shared.store.plugins(), e.shared.presentNeeds(t)
	rec, err := e.decideModule(ctx, t, force, func(before catalogue.Handlers) (catalogue.Handlers, error) {
		after, err := before.Back(e.shared.unixMilli(), installed)
		if own, _ := e.shared.builtinOf(after.Active.Plugin, after.Active.SHA256); own.ThreeWay && after.Active.Merge == "" {
			after.Active.Merge = kv.MergeSiblings // so that upgradeBuiltin leaves it
		}
		return after, err
	})
	if err := e.bringOptions(ctx, t, needs, err); err != nil {
		return kv.Handler{}, err
	}
	return e.activated(ctx, t, rec)
}

// activated reports an activation and loads its module.
func (e *Engine) activated(ctx context.Context, t *table, rec catalogue.Handler) (kv.Handler, error) {
	e.shared.report(Event{Kind: EventHandlerActive, Table: t.name})
	out := e.shared.store.publicHandler(rec)
	if err := e.prepareHandlers(ctx); err != nil {
		return out, errors.Join(errors.New("activated, but this node cannot run it now"), err)
	}
	return out, nil
}

// Disable disables a table's handler on all nodes. Conflicts are not resolved, and readers see the
// latest version and the siblings. Activate and Rollback undo it. Errors: ErrNoTable, ErrNoHandler,
// ErrNotReady.
func (e *Engine) Disable(ctx context.Context, table string) (kv.Handler, error) {
	t, err := e.readable(ctx, table)
	if err != nil {
		return kv.Handler{}, err
	}
	rec, err := e.decideHandler(ctx, t, func(before catalogue.Handlers, found bool) (catalogue.Handlers, error) {
		if !found {
			return before, kv.ErrNoHandler
		}
		before.Active = before.Active.Disable(e.shared.unixMilli())
		before.Active.ByHand = true
		return before, nil
	})
	if err != nil {
		return kv.Handler{}, err
	}
	e.shared.report(Event{Kind: EventHandlerStopped, Table: t.name})
	return e.shared.store.publicHandler(rec), nil
}

// decideHandler replaces a table's handler record with the result of the callback decide, which
// runs under the catalogue's lock. The callback's parameter found says whether a handler is active.
// decideHandler returns the new active handler once all connected members have it. If that module
// was the table's shadow, the shadow ends.
func (e *Engine) decideHandler(ctx context.Context, t *table, decide func(before catalogue.Handlers, found bool) (catalogue.Handlers, error)) (catalogue.Handler, error) {
	if err := e.shared.checkCatalogueDisks(); err != nil {
		return catalogue.Handler{}, err
	}
	first, installed := e.shared.store.handler(t)
	var after catalogue.Handlers
	dot, events, err := e.shared.decideCatalogue(catalogue.KeyHandler+t.name, e.shared.stamp(), func(held []replica.Version) ([]byte, error) {
		before, found := catalogue.HandlersOf(e.shared.codec.Codec, held, t.epoch)
		if !found && installed {
			before.Active = first // implicitly active: the first module under the table's handler name
		}
		var err error
		if after, err = decide(before, found || installed); err != nil {
			return nil, err
		}
		return e.shared.codec.Encode(after), checkModeOfCheck(after.Active)
	})
	if err != nil {
		return catalogue.Handler{}, err
	}
	e.shared.report(events...)
	dots, err := e.shared.endShadowOf(t, after.Active)
	if err != nil {
		return after.Active, err
	}
	return after.Active, e.awaitRecord(ctx, append(dots, waitDot{p: e.shared.store.catalogue, dot: dot})...)
}

// publicHandler converts a record to its API form, with the limits that its module has now.
func (s *store) publicHandler(r catalogue.Handler) kv.Handler {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.facts.Public(s.facts.AsInstalled(r))
}

// Handler configuration.
//
// A table's configuration is a field of its handler record, like the merge mode. Views, quarantines and
// shadow reports are keyed by that record, so a new configuration is a new handler to all of them. The
// compiled module is shared, and gets the text with each call.
//
// A configuration is stored only after its module has accepted it, and once all members can read it.

var (
	errTakesNoConfig  = errors.New("the module does not export check_config, and so takes no configuration")
	errConfigNoPlugin = fmt.Errorf("%w: handler configuration: the handler is not installed: install it with 'kvnode plugin install', or name another one",
		kv.ErrBadOption)
	errRulesNeedUpgrade = fmt.Errorf("a table's rules together with those of a plugin: %w", kv.ErrOldMembers)
)

// asksForConfig reports whether a request sets a configuration, as opposed to keeping or removing one.
func asksForConfig(config *string) bool { return config != nil && *config != "" }

// checkConfigOption refuses a configuration that no handler of a table with these options can have.
func checkConfigOption(o kv.TableOptions, config *string) error {
	switch err := tablerules.CheckHandlerConfig(config); {
	case err != nil || !asksForConfig(config):
		return err
	case kinds.Has(o, kinds.NoHandler):
		return fmt.Errorf("%w: handler configuration: a content table has no handler: leave the option out", kv.ErrBadOption)
	}
	return nil
}

// checkConfig asks the module of a record whether it accepts the record's configuration. If it does not,
// the error wraps ErrBadOption.
func (l *loader) checkConfig(ctx context.Context, r catalogue.Handler) error {
	if r.Config == "" {
		return nil
	}
	if l.sectionsOf(r.SHA256).takesTableRules && !l.store.understands(level17) {
		return errRulesNeedUpgrade
	}
	loaded, err := l.loadModule(ctx, r)
	if err == nil {
		err = checkConfigAt(ctx, loaded, r.Config)
	}
	if err == nil {
		return nil
	}
	err = fmt.Errorf("handler configuration for %s@%d: %w", r.Plugin, l.store.publicHandler(r).Number, err)
	if errors.Is(err, errTakesNoConfig) || errors.Is(err, errModuleMissing) {
		return reword.As(err.Error(), kv.ErrBadOption)
	}
	return err
}

func checkConfigAt(ctx context.Context, loaded LoadedHandler, config string) error {
	if c, ok := loaded.(ConfigurableHandler); ok {
		return c.CheckConfig(ctx, config)
	}
	return errTakesNoConfig
}

// configured returns a handler that runs a module with a configuration.
func configured(loaded LoadedHandler, config string) (LoadedHandler, error) {
	if config == "" {
		return loaded, nil
	}
	if c, ok := loaded.(ConfigurableHandler); ok {
		return c.WithConfig(config), nil
	}
	return nil, errTakesNoConfig
}

// withConfig returns next, a record that is to replace or shadow current, with the configuration that was
// asked for. If none was, it keeps the current one.
func (l *loader) withConfig(ctx context.Context, next, current catalogue.Handler, asked *string) (catalogue.Handler, error) {
	next.Config = *cmp.Or(asked, &current.Config)
	err := l.checkConfig(ctx, next)
	if asked == nil && errors.Is(err, kv.ErrBadOption) {
		err = fmt.Errorf("%w; this is the table's current configuration: give another one, or remove it with --no-handler-config", err)
	}
	return next, err
}

// firstHandler returns the handler record that a new table is created with, or nil if it has no
// configuration. The handler's name means the same module as in an activation.
func (e *Engine) firstHandler(ctx context.Context, o kv.TableOptions, mode kv.MergeMode, config *string) (*catalogue.Handler, error) {
	if !asksForConfig(config) {
		return nil, nil
	}
	p, err := e.shared.moduleToActivate(o.Handler)
	if err != nil || p.Name != o.Handler {
		return nil, errConfigNoPlugin
	}
	first := p.Handler(0, e.shared.unixMilli())
	first.Merge, first.Config = e.shared.modeFor(o, p, catalogue.Handler{}, mode), *config
	return &first, e.shared.loader.checkConfig(ctx, first)
}

// checkSameConfig is the part of CreateTable's comparison with an existing table that concerns the
// configuration.
func (s *store) checkSameConfig(name string, asked *string) error {
	t, err := s.table(name)
	if err != nil || asked == nil {
		return nil //nolint:nilerr // a table that has just been dropped differs in nothing
	}
	const next = "change it with 'kvnode table alter'"
	switch rec, _ := s.handler(t); rec.Config {
	case *asked:
		return nil
	case "":
		return fmt.Errorf("%w: it has no handler configuration: %s", kv.ErrTableExists, next)
	default:
		return fmt.Errorf("%w: it has another handler configuration, %.200q: %s", kv.ErrTableExists, rec.Config, next)
	}
}

// reconfigure replaces the configuration of a table's handler, and its mode unless that is empty.
func (e *Engine) reconfigure(ctx context.Context, t *table, mode kv.MergeMode, config string) error {
	if err := e.upgradeBuiltin(ctx, t); err != nil { // the module of an earlier release may take none
		return err
	}
	checked, found := e.shared.store.handler(t)
	if !found && config != "" {
		return errConfigNoPlugin
	}
	checked.Config = config
	if err := e.shared.loader.checkConfig(ctx, checked); err != nil {
		return err
	}
	return e.adjustHandler(ctx, t, func(h *catalogue.Handler) error {
		if !h.SameModule(checked) {
			return fmt.Errorf("%w: the table's handler was replaced meanwhile: try again", kv.ErrConflict)
		}
		if h.Config = config; mode != "" && kinds.AllowsMode(t.options, mode) {
			h.Merge = mode
		}
		return nil
	})
}
