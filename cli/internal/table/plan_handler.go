package table

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/plugintools/builtin"
	"github.com/kvnode/kvnode/kv"
)

// A script has two commands that choose a handler, and neither may undo the other. 'table create --or-alter'
// chooses the plugin, its configuration and the merge mode. 'plugin install --activate' chooses the module,
// and enables it if it is disabled.

// withHandlerOptions fills in the options that come with a handler, if the command leaves them out. A table that has
// a handler keeps them as they are, and the node changes them if the next handler needs that.
func (p *plan) withHandlerOptions(o kv.TableOptions) kv.TableOptions {
	has, active := p.current.Options, p.active()
	if active.Plugin == "" {
		return p.withOptionsOfFirstHandler(o)
	}
	wasActivated := active.Plugin != has.Handler
	keepsHandler := o.Handler != "" || wasActivated || active.Plugin == p.name
	if !keepsHandler || kinds.Of(o) != kinds.Of(has) {
		return o
	}
	o.Deletes = cmp.Or(o.Deletes, has.Deletes)
	keepsPlugin := o.Handler == "" || o.Handler == active.Plugin
	willMergeJSON := o.Handler == kinds.DocumentHandler || keepsPlugin && (active.Plugin == kinds.DocumentHandler || active.HasRules)
	if willMergeJSON && has.Schema != "" {
		o.Schema = cmp.Or(o.Schema, kv.AnyJSON)
	}
	return o
}

// withOptionsOfFirstHandler predicts what the node would add, so that the plan can show it and check a history.
func (p *plan) withOptionsOfFirstHandler(o kv.TableOptions) kv.TableOptions {
	module := p.newestModule(cmp.Or(o.Handler, p.name))
	mergesDeletes := module.ThreeWay || o.Merge == kv.MergeThreeWay && !module.Builtin || kinds.HasHistory(o) ||
		module.Builtin && module.Name == "lww"
	if mergesDeletes && !kinds.Has(o, kinds.OwnedKeys|kinds.TypedValues|kinds.NoHandler) {
		o.Deletes = cmp.Or(o.Deletes, kv.VisibleDeletes)
	}
	if o.Handler == kinds.DocumentHandler && kinds.IsPlain(o) {
		o.Schema = cmp.Or(o.Schema, kv.AnyJSON)
	}
	return o
}

func (p *plan) compareHandler() error {
	if kinds.Has(p.wanted, kinds.NoHandler) {
		return nil
	}
	active, name := p.active(), p.wanted.Handler
	// Only an activation makes the handler differ from the table's option.
	wasActivated := !slices.Contains([]string{"", name, p.current.Options.Handler}, active.Plugin)
	describesHandler := p.asked.Handler != "" || p.asked.Merge != "" || p.asked.HandlerConfig != nil || p.asked.Removals != ""
	switch {
	case wasActivated && !describesHandler:
		p.notef("the handler stays %[1]s, which was activated separately: add --handler %[1]s, so that reverting this command reverts the handler too", active.Plugin)
		return kinds.CheckHistory(p.wanted, active.Merge == kv.MergeThreeWay)
	case wasActivated && !p.module(active.Plugin).Builtin:
		return &shell.KeyError{
			Step: "nothing was changed",
			Hint: fmt.Sprintf("pass --handler %s to keep it, or first run 'kvnode table alter %s --handler %s'", active.Plugin, p.name, name),
			Err:  fmt.Errorf("%w: this command describes the handler %s, but %s was activated separately", kv.ErrTableExists, name, active.Plugin),
		}
	}
	module := p.chooseModule()
	mode, err := shell.MergeMode(p.wanted, p.asked.Merge, module.ThreeWay)
	if err != nil {
		return err
	}
	p.comparePlugin(module)
	p.changes.Add("handler-config", active.Config, p.config())
	if module.Name == "" {
		return p.checkWithoutModule()
	}
	p.changes.Add("merge", string(active.Merge), string(mode))
	p.compareRemovals()
	if p.alteration.Handler != "" || active.Config != p.config() || active.Merge != mode {
		p.alteration.Merge = mode
		p.alteration.HandlerConfig = new(p.config())
	}
	return p.checkHistory(module, mode)
}

// compareRemovals changes the option only if it is given, since the tables of earlier releases lack the default.
func (p *plan) compareRemovals() {
	present := kv.RemovalsLose
	if p.active().RemovalsWin {
		present = kv.RemovalsWin
	}
	if p.asked.Removals == "" || p.exists() && p.asked.Removals == present {
		return
	}
	if !p.exists() {
		present = ""
	}
	p.changes.Add("removals", string(present), string(p.asked.Removals))
	p.alteration.Removals = p.asked.Removals
}

// chooseModule keeps the active module, unless a script adds a history together with the three-way module that it needs.
func (p *plan) chooseModule() kv.PluginInfo {
	module, newest := p.module(p.wanted.Handler), p.newestModule(p.wanted.Handler)
	needsThreeWayModule := kinds.HasHistory(p.wanted) && p.asked.Merge == ""
	p.needsNewest = needsThreeWayModule && !module.ThreeWay && newest.ThreeWay
	if p.needsNewest {
		return newest
	}
	return module
}

// active returns the table's handler, which is zero if it has none.
func (p *plan) active() kv.Handler { return *cmp.Or(p.current.Active, &kv.Handler{}) }

func (p *plan) config() string { return *cmp.Or(p.asked.HandlerConfig, new("")) }

// module returns the module of a plugin that the table would run: the active one, or else the newest. It is
// zero if there is none.
func (p *plan) module(plugin string) kv.PluginInfo {
	for _, m := range p.plugins {
		if m.Name == plugin && plugin == p.active().Plugin && m.SHA256 == p.active().SHA256 {
			return m
		}
	}
	return p.newestModule(plugin)
}

func (p *plan) newestModule(plugin string) kv.PluginInfo {
	for _, m := range slices.Backward(p.plugins) {
		if m.Name == plugin {
			return m
		}
	}
	// A node installs a built-in handler when an option names it, but not for a table of the same name.
	if h, ok := builtin.Find(plugin); ok && kinds.WithPreset(p.asked).Handler == plugin {
		return kv.PluginInfo{Name: plugin, Builtin: true, ThreeWay: h.ThreeWay}
	}
	return kv.PluginInfo{}
}

func (p *plan) comparePlugin(module kv.PluginInfo) {
	active, name := p.active(), p.wanted.Handler
	from := cmp.Or(p.current.Options.Handler, p.name)
	if active.Plugin != "" && active.Plugin != name {
		from = active.Plugin
	}
	switch {
	case from != name:
		var loss string
		removesHandler := active.Plugin != "" && module.Name == "" && name == p.name
		if removesHandler && p.current.Conflicts > 0 {
			loss = "discards the merged values of " + shell.Plural(p.current.Conflicts, "key") + ", unless 'kvnode conflict settle' stores them first"
		}
		p.alteration.Handler = name
		if removesHandler {
			p.alteration.Handler = kv.DefaultHandler
		}
		p.changes.AddWithLoss("handler", p.shownHandler(from), p.shownHandler(name), loss)
	case active.Disabled && module.Builtin:
		p.alteration.Handler = name
		p.changes.Add("handler", name+" (disabled)", name)
	case active.Disabled:
		// Enabling it here would run the faulty module until the script has installed the corrected one.
		p.notef("the handler is disabled: 'kvnode plugin install %s FILE --activate %s' enables it", name, p.name)
	}
}

// shownHandler returns "" for the default handler if there is no such plugin.
func (p *plan) shownHandler(plugin string) string {
	if plugin == p.name && p.module(plugin).Name == "" {
		return ""
	}
	return plugin
}

// checkWithoutModule refuses what a table can have only once its plugin is installed.
func (p *plan) checkWithoutModule() error {
	name := p.wanted.Handler
	replacesHandler := p.current.Active != nil && p.alteration.Handler != "" && name != p.name
	needsModule := replacesHandler || p.config() != "" || p.asked.Merge != "" || kinds.HasHistory(p.wanted)
	switch {
	case !needsModule:
		return nil
	case p.changes.DryRun: // the script's installation was a dry run too
		p.notef("these options need the plugin %s, so an earlier command must install it", name)
		return nil
	}
	return &shell.KeyError{
		Step: "nothing was changed",
		Hint: fmt.Sprintf("run 'kvnode plugin install %s FILE' before this command, or name another --handler", name),
		Err:  fmt.Errorf("%w: these options need the handler %s, which is not installed", kv.ErrBadOption, name),
	}
}

func (p *plan) checkHistory(module kv.PluginInfo, mode kv.MergeMode) error {
	if p.wanted.Storage == "" { // only the node knows
		return nil
	}
	mayBecomeThreeWay := p.changes.DryRun && !module.Builtin && p.asked.Merge == "" && mode != kv.MergeThreeWay
	if mayBecomeThreeWay && kinds.HasHistory(p.wanted) {
		p.notef("--history needs a three-way module of %s, so an earlier command must install one", module.Name)
	}
	if err := kinds.CheckHistory(p.wanted, mode == kv.MergeThreeWay || mayBecomeThreeWay); err != nil {
		return fmt.Errorf("with the handler %s: %w", module.Name, err)
	}
	return nil
}
