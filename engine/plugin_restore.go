package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/internal/tablerules"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/archive"
)

// inspectPlugin fails if a module of the backup could not be installed.
func (o *restoration) inspectPlugin(ctx context.Context, p *archive.Plugin) error {
	if own, ok := o.core.builtinOf(p.Name, p.SHA256); ok {
		_, err := o.core.installableVersion(p.Name, own)
		return err
	}
	o.hasNameClash = o.hasNameClash || o.core.clashesWithBuiltin(p)
	_, err := o.core.checkModule(ctx, p.Module, p.Limits)
	return err
}

// clashesWithBuiltin reports whether a module is a user's, and has the name of a built-in handler.
func (c *Core) clashesWithBuiltin(p *archive.Plugin) bool {
	_, hasName := c.cfg.Builtin(p.Name)
	_, isBuiltin := c.builtinOf(p.Name, p.SHA256)
	return hasName && !isBuiltin
}

// checkHandlers fails if a table could not get its handler configuration.
func (o *restoration) checkHandlers(t *archive.Table) error {
	for _, h := range t.Earlier {
		if err := tablerules.CheckHandlerConfig(&h.Config); err != nil {
			return err
		}
	}
	if t.Handler == nil {
		return nil
	}
	return o.core.checkConfigOption(t.Options, &t.Handler.Config)
}

// losesConfigTo reports whether the table's configuration would be ignored, because an existing table
// keeps its active handler.
func (t *restored) losesConfigTo(active catalogue.Handler) bool {
	return t.hasHandler && t.Handler != nil && t.Handler.Config != "" && t.Handler.Config != active.Config
}

// writeHandlers installs the missing modules, and activates handlers for the tables that had none.
func (o *restoration) writeHandlers(ctx context.Context) error {
	if err := o.writePlugins(ctx, func(*archive.Plugin) bool { return true }); err != nil {
		return err
	}
	for _, name := range o.names() {
		if t := o.tables[name]; t.Handler != nil && !t.hasHandler {
			if err := o.writeHandler(ctx, t); err != nil {
				return fmt.Errorf("restore the handler of table %s: %w", name, err)
			}
		}
	}
	return nil
}

// writePlugins installs the modules that are to be restored, if they are also chosen.
func (o *restoration) writePlugins(ctx context.Context, isChosen func(*archive.Plugin) bool) error {
	return readBackup(ctx, o.from, func(r archive.Record) error {
		switch {
		case r.Table != nil, r.ContentTable != nil:
			return errStopReading // all modules precede the first table
		case r.Plugin != nil && o.wants(r.Plugin.SHA256) && isChosen(r.Plugin):
			return o.writePlugin(ctx, r.Plugin)
		}
		return nil
	})
}

// writePlugin installs a module unless it is installed. A built-in handler of another release is
// replaced by the current version.
func (o *restoration) writePlugin(ctx context.Context, p *archive.Plugin) error {
	if own, ok := o.core.builtinOf(p.Name, p.SHA256); ok {
		return o.installCurrentVersion(ctx, p.Name, own)
	}
	s := o.core.store
	if _, known := s.plugin(catalogue.PluginKey(p.Name, p.SHA256)); known && s.hasModule(p.SHA256) {
		return nil
	}
	l := p.Limits
	if hasPerByte(l) && !s.understands(releaseThirteen) {
		l = withoutPerByte(l)
		o.core.report(Event{Kind: EventAlarm, Err: fmt.Errorf("the plugin %s was restored without its limits per byte: once all members are upgraded, "+
			"install it again with --fuel-per-byte %d --memory-per-byte %d", p.Name, p.Limits.FuelPerByte, p.Limits.MemoryPerByte)})
	}
	l.FuelPerByte, l.MemoryPerByte = tablerules.ExactPerByte(l.FuelPerByte), tablerules.ExactPerByte(l.MemoryPerByte)
	info, err := o.installAfter(ctx, catalogue.Plugin{Number: p.Number}, p.Name, p.Module, l, WithCheck(p.Check))
	if err != nil {
		return fmt.Errorf("restore the handler %s@%d: %w", p.Name, p.Number, err)
	}
	o.out.Plugins = append(o.out.Plugins, fmt.Sprintf("%s@%d", info.Name, info.Number))
	return nil
}

// writeHandler restores a table's active handler and its rollback history.
func (o *restoration) writeHandler(ctx context.Context, was *restored) error {
	t, err := o.core.store.table(was.Name)
	if err != nil {
		return err
	}
	active, found := o.core.restoredHandler(t, *was.Handler)
	if !found {
		return nil
	}
	active.Merge = o.core.restoredActiveMode(t, *was.Handler)
	if err := o.core.loader.checkConfig(ctx, active); err != nil {
		return err
	}
	var earlier []catalogue.Handler
	for _, h := range was.Earlier {
		if r, found := o.core.restoredHandler(t, h); found {
			earlier = append(earlier, r)
		}
	}
	rec, err := o.decideHandler(ctx, t, func(before catalogue.Handlers, _ bool) (catalogue.Handlers, error) {
		if b := before.Active; b.DecidesAlike(active) && b.Disabled == active.Disabled && b.Merge == active.Merge && len(earlier) == 0 {
			return before, errUnchanged
		}
		active.Epoch = before.Active.Epoch + 1
		return catalogue.Handlers{Active: active, Earlier: earlier}, nil
	})
	switch {
	case errors.Is(err, errUnchanged):
		return nil
	case err != nil || rec.Disabled:
		return err
	}
	_, err = o.activated(ctx, t, rec)
	return err
}

// restoredHandler returns the record for a handler of the backup, if its module is installed and the
// members can read its configuration.
func (c *Core) restoredHandler(t *table, h archive.Handler) (catalogue.Handler, bool) {
	p, installed := c.store.plugin(catalogue.PluginKey(h.Plugin, h.SHA256))
	if own, ok := c.builtinOf(h.Plugin, h.SHA256); ok {
		p, installed = c.currentVersion(h.Plugin, own)
	}
	if !installed || c.checkConfigOption(t.options, &h.Config) != nil {
		return catalogue.Handler{}, false
	}
	out := p.Handler(t.epoch, c.unixMilli())
	out.Disabled, out.ByHand, out.Merge, out.Config = h.Disabled, h.ByHand, c.restoredMode(t, h), h.Config
	return out, true
}

// restoredMode returns the merge mode of a handler of the backup, if the table can have it now.
func (c *Core) restoredMode(t *table, h archive.Handler) kv.MergeMode {
	if !c.canHaveMode(t.options) || c.checkMergeMode(t.options, h.Plugin, h.Merge) != nil {
		return ""
	}
	return h.Merge
}

// restoredActiveMode is restoredMode for the active handler. A built-in one without a mode gets its
// default, as it would in an upgrade. It raises an alarm if the table will merge in another way than
// it did, even after all members have been upgraded.
func (c *Core) restoredActiveMode(t *table, h archive.Handler) kv.MergeMode {
	own, _ := c.builtinOf(h.Plugin, h.SHA256)
	if h.Merge == "" && own.ThreeWay {
		h.Merge = kv.MergeThreeWay
	}
	mode := c.restoredMode(t, h)
	if mode == "" && own.ThreeWay != (h.Merge == kv.MergeThreeWay) {
		c.report(Event{Kind: EventAlarm, Table: t.name, Err: fmt.Errorf("the table was restored without its merge mode: "+
			"once all members are upgraded, run 'kvnode table alter %s --merge %.40s'", t.name, h.Merge)})
	}
	return mode
}
