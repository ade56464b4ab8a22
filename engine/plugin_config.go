package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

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
