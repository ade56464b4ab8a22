package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// A restore never changes which module a name means: neither the newest, which calls run, nor the first,
// which is the handler of a table that has not activated one. So it adds modules to an existing name as
// standby modules (catalogue.Plugin.Standby), which run only where they are activated or named exactly.

// inspectPlugin fails if a module of the backup could not be installed.
func (o *restoration) inspectPlugin(ctx context.Context, p *archive.Plugin) error {
	o.savedPlugins = append(o.savedPlugins, archive.Plugin{Name: p.Name, SHA256: p.SHA256, Number: p.Number, Standby: p.Standby})
	if own, ok := o.shared.builtinOf(p.Name, p.SHA256); ok {
		_, err := o.shared.installableVersion(p.Name, own)
		return err
	}
	_, err := o.shared.loader.resolver.Check(ctx, p.Module, p.Limits)
	return err
}

// clashesWithBuiltin reports whether a module is a user's, and has the name of a built-in handler.
func (sh *sharedState) clashesWithBuiltin(p *archive.Plugin) bool {
	_, hasName := sh.cfg.Builtin(p.Name)
	_, isBuiltin := sh.builtinOf(p.Name, p.SHA256)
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
	return checkConfigOption(t.Options, &t.Handler.Config)
}

// losesConfigTo reports whether the table's configuration would be ignored, because an existing table
// keeps its active handler.
func (t *restored) losesConfigTo(active catalogue.Handler) bool {
	return t.hasHandler && t.Handler != nil && t.Handler.Config != "" && t.Handler.Config != active.Config
}

// writePlugins installs the modules that are to be restored, if they are also chosen. The newest of each
// name comes first, so that no call runs an older one meanwhile, or after an interruption.
func (o *restoration) writePlugins(ctx context.Context, isChosen func(*archive.Plugin) bool) error {
	plan := o.planPlugins(isChosen)
	for _, pass := range []pluginPass{newestModules, olderModules, standbyModules} {
		if err := o.writePluginPass(ctx, plan, pass); err != nil {
			return err
		}
	}
	slices.SortFunc(o.out.Plugins, compareNumbered)
	return nil
}

// compareNumbered orders references of the form NAME@NUMBER.
func compareNumbered(a, b string) int {
	nameA, _, _ := strings.Cut(a, "@")
	nameB, _, _ := strings.Cut(b, "@")
	return cmp.Or(cmp.Compare(nameA, nameB), cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
}

// writePluginPass installs the modules that are planned for one reading of the backup.
func (o *restoration) writePluginPass(ctx context.Context, plan map[string]plannedModule, pass pluginPass) error {
	plan = maps.Clone(plan)
	if maps.DeleteFunc(plan, func(_ string, p plannedModule) bool { return p.pass != pass }); len(plan) == 0 {
		return nil
	}
	return readBackup(ctx, o.from, func(r archive.Record) error {
		switch {
		case r.Table != nil, r.Consistent != nil, r.ContentTable != nil:
			return errStopReading // all modules precede the first table
		case r.Plugin == nil:
			return nil
		}
		if planned, ok := plan[catalogue.PluginKey(r.Plugin.Name, r.Plugin.SHA256)]; ok {
			return o.writePlugin(ctx, r.Plugin, planned)
		}
		return nil
	})
}

// pluginPass says when a module is installed.
type pluginPass int

const (
	newestModules pluginPass = iota
	olderModules
	standbyModules
)

// plannedModule says how a module of the backup is installed. Its number applies if it is free.
type plannedModule struct {
	pass   pluginPass
	number int
}

// planPlugins returns the modules to install, by catalogue key. Those of a name are in the order of the
// backup, in which the last is the one that the name meant.
func (o *restoration) planPlugins(isChosen func(*archive.Plugin) bool) map[string]plannedModule {
	byName, plan := map[string][]archive.Plugin{}, map[string]plannedModule{}
	for _, p := range o.savedPlugins {
		if isChosen(&p) {
			byName[p.Name] = append(byName[p.Name], p)
		}
	}
	for name, modules := range byName {
		if !slices.ContainsFunc(modules, func(p archive.Plugin) bool { return o.wants(p.SHA256) }) {
			continue
		}
		isNewName := len(o.shared.store.modulesOf(name)) == 0
		for i, planned := range planModules(modules, isNewName) {
			// A name that is restored for a table's sake also gets the module that its calls ran.
			if p := modules[i]; o.wants(p.SHA256) || planned.pass == newestModules {
				plan[catalogue.PluginKey(name, p.SHA256)] = planned
			}
		}
	}
	return plan
}

// planModules plans the modules of one name.
func planModules(modules []archive.Plugin, isNewName bool) []plannedModule {
	plan, last := make([]plannedModule, len(modules)), 0
	for i, p := range modules {
		if plan[i] = (plannedModule{standbyModules, p.Number}); isNewName && !p.Standby {
			last = max(p.Number, last+1) // both sides of a network split may have used a number
			plan[i] = plannedModule{olderModules, last}
		}
	}
	if isNewName {
		plan[len(plan)-1].pass = newestModules
	}
	return plan
}

// writePlugin installs a module unless it is installed. A built-in handler of another release is
// replaced by the current version, and is installed as well only if a table was rolled back to it.
func (o *restoration) writePlugin(ctx context.Context, p *archive.Plugin, planned plannedModule) error {
	isActive := func(h archive.Handler) bool { return h.Plugin == p.Name && h.SHA256 == p.SHA256 }
	if own, ok := o.shared.builtinOf(p.Name, p.SHA256); ok {
		err := o.engine.installCurrentVersion(ctx, p.Name, own)
		if err != nil || !o.activates(func(h archive.Handler) bool { return isActive(h) && o.shared.keepsRollback(h) }) {
			return err
		}
		planned.pass = standbyModules
	}
	s := o.shared.store
	switch held, known := s.plugin(catalogue.PluginKey(p.Name, p.SHA256)); {
	case known && s.hasModule(p.SHA256):
		return nil
	case known: // only its bytes were lost, so it keeps its limits
		_, err := o.engine.install(ctx, held, p.Module)
		return err
	case planned.pass != standbyModules:
		return o.installRestored(ctx, p, catalogue.Plugin{Number: planned.number})
	}
	first, _ := s.firstPlugin(p.Name)
	return o.installRestored(ctx, p, catalogue.Plugin{Number: planned.number, Time: first.Time, Standby: true})
}

// activates reports whether the restore gives some table a handler that matches.
func (o *restoration) activates(matches func(archive.Handler) bool) bool {
	for _, t := range o.tables {
		if t.Handler != nil && !t.hasHandler && matches(*t.Handler) {
			return true
		}
	}
	return false
}

// keepsRollback reports whether a handler of the backup was preferred to the built-in module that tables
// get here. An upgrade ends any other rollback too.
func (sh *sharedState) keepsRollback(h archive.Handler) bool {
	own, ok := sh.builtinOf(h.Plugin, h.SHA256)
	return ok && h.RolledBackFrom == own.hash() && sh.store.understands(sh.cfg.Release)
}

// installRestored installs a module of the backup; see installAfter.
func (o *restoration) installRestored(ctx context.Context, p *archive.Plugin, after catalogue.Plugin) error {
	info, err := o.engine.installAfter(ctx, after, p.Name, p.Module, pluginlimits.Exact(p.Limits), kv.WithCheck(p.Check))
	if err != nil {
		return fmt.Errorf("restore the handler %s@%d: %w", p.Name, p.Number, err)
	}
	o.out.Plugins = append(o.out.Plugins, fmt.Sprintf("%s@%d", info.Name, info.Number))
	return nil
}

// writeHandler restores a table's active handler and its rollback history.
func (o *restoration) writeHandler(ctx context.Context, was *restored) error {
	t, err := o.shared.store.table(was.Name)
	if err != nil {
		return err
	}
	handlers, found, err := o.restoredHandlers(ctx, t, was)
	if !found {
		return err
	}
	rec, err := o.engine.decideHandler(ctx, t, func(before catalogue.Handlers, _ bool) (catalogue.Handlers, error) {
		if isRestoredAs(before.Active, handlers) {
			return before, errUnchanged
		}
		handlers.Active.Epoch = before.Active.Epoch + 1
		return handlers, nil
	})
	switch {
	case errors.Is(err, errUnchanged):
		return nil
	case err != nil || rec.Disabled:
		return err
	}
	_, err = o.engine.activated(ctx, t, rec)
	return err
}

// restoredHandlers returns the handler record that a table of the backup gets, if it can have one.
func (o *restoration) restoredHandlers(ctx context.Context, t *table, was *restored) (out catalogue.Handlers, found bool, _ error) {
	if out.Active, found = o.shared.restoredHandler(t, *was.Handler); !found {
		return out, false, nil
	}
	out.Active.Merge = o.shared.restoredActiveMode(t, *was.Handler)
	if err := o.shared.loader.checkConfig(ctx, out.Active); err != nil {
		return out, false, err
	}
	for _, h := range was.Earlier {
		if r, isInstalled := o.shared.restoredHandler(t, h); isInstalled {
			out.Earlier = append(out.Earlier, r)
		}
	}
	return out, true, nil
}

// isRestoredAs reports whether a table's active handler makes the restored record needless.
func isRestoredAs(active catalogue.Handler, restored catalogue.Handlers) bool {
	r := restored.Active
	return active.DecidesAlike(r) && active.Disabled == r.Disabled && active.Merge == r.Merge && len(restored.Earlier) == 0
}

// restoredHandler returns the record for a handler of the backup, if its module is installed and the
// table can have its configuration.
func (sh *sharedState) restoredHandler(t *table, h archive.Handler) (catalogue.Handler, bool) {
	p, installed := sh.store.plugin(catalogue.PluginKey(h.Plugin, h.SHA256))
	activated := sh.unixMilli()
	if own, ok := sh.builtinOf(h.Plugin, h.SHA256); ok {
		current, hasCurrent := sh.currentVersion(h.Plugin, own)
		if installed && sh.keepsRollback(h) {
			activated = max(activated, current.Time+1) // so that upgradeBuiltin leaves it
		} else {
			p, installed = current, hasCurrent
		}
	}
	if !installed || checkConfigOption(t.options, &h.Config) != nil {
		return catalogue.Handler{}, false
	}
	out := p.Handler(t.epoch, activated).WithRemovals(h.RemovalsWin && sh.store.understands(level17))
	out.Disabled, out.ByHand, out.Merge, out.Config = h.Disabled, h.ByHand, sh.restoredMode(t, h), h.Config
	return out, true
}

// restoredMode returns the merge mode of a handler of the backup, if the table can have it.
func (sh *sharedState) restoredMode(t *table, h archive.Handler) kv.MergeMode {
	if !kinds.AllowsMode(t.options, h.Merge) || checkMergeMode(t.options, h.Plugin, h.Merge) != nil {
		return ""
	}
	return h.Merge
}

// restoredActiveMode is restoredMode for the active handler. A built-in one without a mode gets its
// default, as it would in an upgrade. It raises an alarm if the table will merge in another way than
// it did.
func (sh *sharedState) restoredActiveMode(t *table, h archive.Handler) kv.MergeMode {
	own, _ := sh.builtinOf(h.Plugin, h.SHA256)
	if sh.keepsRollback(h) {
		return sh.restoredMode(t, h)
	}
	isDefaultThreeWay := own.ThreeWay && !t.hasTypedValues()
	if h.Merge == "" && isDefaultThreeWay {
		h.Merge = kv.MergeThreeWay
	}
	mode := sh.restoredMode(t, h)
	if mode == "" && (isDefaultThreeWay != (h.Merge == kv.MergeThreeWay) || h.Merge == kv.MergeWhole) {
		sh.report(Event{Kind: EventAlarm, Table: t.name, Err: fmt.Errorf("the table was restored without its merge mode %.40q, which it cannot have here: "+
			"check it with 'kvnode table info %s'", h.Merge, t.name)})
	}
	return mode
}
