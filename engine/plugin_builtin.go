package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/kv"
)

// Built-in handlers.
//
// A built-in handler is installed like any other module when it is first used. All members must agree on
// which module that is, because a node replaces the built-in modules of other releases with its own. So
// while some member is older, a node installs the oldest member's module. Once all are upgraded, one
// of them activates the new module in every table that has an earlier one.
//
// A release may add a handler whose name a user's plugin already has. The name then stays the user's.

// Builtin is a handler that ships with the node.
type Builtin struct {
	Module []byte
	// Limits are what its installation asks for.
	Limits kv.Limits
	// Check is its check report, which may be empty; see ReadCheck.
	Check []byte
	// ThreeWay makes kv.MergeThreeWay the default mode of its tables.
	ThreeWay bool
	// Hashes lists the SHA-256 of every module that has been built in under this name. If it is nil, all
	// modules of the name are assumed to have been.
	Hashes []string
	// Previous returns the handler as the previous release has it, or false if that has none. If Previous
	// is nil, Module is installed whatever the members' releases are.
	Previous func() (Builtin, bool)

	sha string // of Module, if it is known
}

// rememberBuiltins makes a lookup copy and hash each module only once. Every change of the catalogue looks up the
// handler of each table several times.
func rememberBuiltins(lookUp func(name string) (Builtin, bool)) func(name string) (Builtin, bool) {
	var found sync.Map
	return func(name string) (Builtin, bool) {
		if known, ok := found.Load(name); ok {
			return known.(Builtin), true
		}
		b, ok := lookUp(name)
		if ok {
			b.sha = b.hash()
			found.Store(name, b)
		}
		return b, ok
	}
}

func (b Builtin) hash() string {
	if b.sha != "" {
		return b.sha
	}
	return hashOf(b.Module)
}

// lists reports whether a module is known to be this handler, in some release.
func (b Builtin) lists(sha string) bool {
	return slices.Contains(b.Hashes, sha) || b.hash() == sha
}

// builtinOf returns the built-in handler of which a module is a version. It takes no lock.
func (sh *sharedState) builtinOf(name, sha string) (Builtin, bool) {
	if own, ok := sh.cfg.Builtin(name); ok && (own.Hashes == nil || own.lists(sha)) {
		return own, true
	}
	return Builtin{}, false
}

// isBuiltinVersion reports whether a module is a version of the built-in handler of its name.
func (sh *sharedState) isBuiltinVersion(p catalogue.Plugin) bool {
	_, ok := sh.builtinOf(p.Name, p.SHA256)
	return ok
}

// builtin returns the built-in handler that a name means. There is none if a user's plugin had the name
// first.
func (sh *sharedState) builtin(name string) (Builtin, bool) {
	if first, ok := sh.store.firstPlugin(name); ok {
		return sh.builtinOf(name, first.SHA256)
	}
	return sh.cfg.Builtin(name)
}

// moduleToActivate is findPlugin, except that the name of a built-in handler means its current version,
// even if an earlier one was installed after it.
func (sh *sharedState) moduleToActivate(ref string) (catalogue.Plugin, error) {
	if own, isBuiltin := sh.builtin(ref); isBuiltin {
		if p, installed := sh.currentVersion(ref, own); installed {
			return p, nil
		}
	}
	return sh.store.findPlugin(ref)
}

// currentVersion returns the installed version of a built-in handler that tables are to use: this
// release's, or the newest while some member is older.
func (sh *sharedState) currentVersion(name string, own Builtin) (catalogue.Plugin, bool) {
	if sh.store.understands(sh.cfg.Release) {
		return sh.store.plugin(catalogue.PluginKey(name, own.hash()))
	}
	for _, p := range slices.Backward(sh.store.plugins()) {
		if p.Name == name && (own.Hashes == nil || own.lists(p.SHA256)) {
			return p, true
		}
	}
	return catalogue.Plugin{}, false
}

// installableVersion returns the version of a built-in handler that all members agree on.
func (sh *sharedState) installableVersion(name string, own Builtin) (Builtin, error) {
	err := sh.requireProtocolLevel(sh.cfg.Release, "the built-in handler "+name)
	if err == nil || own.Previous == nil {
		return own, nil
	}
	if previous, ok := own.Previous(); ok && sh.store.isReady() {
		return previous, nil
	}
	// The older members do not know this handler, and may be unable to run it.
	return Builtin{}, err
}

// installBuiltin installs the built-in handler that a name means, if there is one.
func (e *Engine) installBuiltin(ctx context.Context, name string) error {
	own, ok := e.shared.builtin(name)
	if !ok {
		return nil
	}
	return e.installCurrentVersion(ctx, name, own)
}

// installCurrentVersion makes sure that currentVersion finds a module.
func (e *Engine) installCurrentVersion(ctx context.Context, name string, own Builtin) error {
	held, installed := e.shared.currentVersion(name, own)
	if installed && !e.shared.lacksPerByte(held, own) {
		return nil
	}
	own, err := e.shared.installableVersion(name, own)
	if err != nil {
		return err
	}
	if installed && own.Limits.Reset == "" {
		own.Limits.Reset = kv.ResetStrict // without any limits, an installed module would keep its own
	}
	// Date the installation after all activations so far. upgradeBuiltin takes an activation that
	// is later than the installation to be an operator's rollback.
	after := catalogue.Plugin{Time: e.shared.store.lastActivation()}
	if first, ok := e.shared.store.firstPlugin(name); ok && !e.shared.isBuiltinVersion(first) {
		after.Time, after.Standby = max(after.Time, first.Time), true // the name stays the user's
	}
	if _, err := e.installAfter(ctx, after, name, own.Module, own.Limits, kv.WithCheck(own.Check)); err != nil {
		return fmt.Errorf("install the built-in handler %s: %w", name, err)
	}
	return nil
}

// lacksPerByte reports whether a built-in module was installed before the cluster had limits per byte, and
// is now due to get them. It is not if an operator has given it limits.
func (sh *sharedState) lacksPerByte(held catalogue.Plugin, own Builtin) bool {
	due := sh.installedLimits(own.Limits)
	return hasPerByte(due) && !hasPerByte(held.Limits) && held.Given == 0 && sh.store.understands(sh.cfg.Release)
}

// hasPerByte reports whether some limit grows with the input.
func hasPerByte(l kv.Limits) bool { return l.FuelPerByte != 0 || l.MemoryPerByte != 0 }

// lastActivation returns the latest time of any active handler record.
func (s *store) lastActivation() (last uint64) {
	for _, t := range s.sortedTables() {
		if rec, ok := s.handler(t); ok {
			last = max(last, rec.Time)
		}
	}
	return last
}

// upgradeBuiltins replaces the built-in handlers of earlier releases with this release's, in all
// tables. One member does so, once all members run this release.
func (e *Engine) upgradeBuiltins(ctx context.Context) error {
	if !e.shared.published.Load().upgradesBuiltins {
		return nil
	}
	var errs []error
	for _, t := range e.shared.store.tablesWithHandlers() {
		if err := e.upgradeBuiltin(ctx, t); !errors.Is(err, errAbsentAtSwitch) { // it is repeated when they are back
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// upgradeBuiltin replaces one table's built-in handler with this release's, and gives it its default
// merge mode, unless an operator has disabled the handler, rolled it back or chosen a mode.
func (e *Engine) upgradeBuiltin(ctx context.Context, t *table) error {
	s := e.shared.store
	before, ok := s.handler(t)
	if !ok || before.Disabled || !s.understands(e.shared.cfg.Release) {
		return nil
	}
	own, ok := e.shared.builtinOf(before.Plugin, before.SHA256)
	if !ok {
		return nil
	}
	sha := own.hash()
	if e.shared.rolledBackFrom(before) != "" {
		return nil
	}
	switch err := e.installCurrentVersion(ctx, before.Plugin, own); {
	case err != nil:
		return err
	case sha == before.SHA256 && own.ThreeWay && before.Merge == "":
		return e.setMergeMode(ctx, t, kv.MergeThreeWay)
	case sha == before.SHA256:
		return nil
	}
	if err := e.replaceModule(ctx, t, before, sha); err != nil {
		return fmt.Errorf("activate the built-in handler %s of this release for table %s: %w", before.Plugin, t.name, err)
	}
	return nil
}

// rolledBackFrom returns the SHA-256 of this release's built-in module if an operator has preferred an
// earlier one in h, and "" otherwise.
func (sh *sharedState) rolledBackFrom(h catalogue.Handler) string {
	own, ok := sh.builtinOf(h.Plugin, h.SHA256)
	if !ok {
		return ""
	}
	sha := own.hash()
	if held, installed := sh.store.plugin(catalogue.PluginKey(h.Plugin, sha)); sha != h.SHA256 && installed && h.Time > held.Time {
		return sha
	}
	return ""
}

// replaceModule activates another module of the plugin in before, with the same configuration. It does
// nothing if before is no longer the table's handler, so that it never undoes an operator's change.
func (e *Engine) replaceModule(ctx context.Context, t *table, before catalogue.Handler, sha string) error {
	p, err := e.shared.store.findPlugin(before.Plugin + "@" + sha)
	if err != nil {
		return err
	}
	next, err := e.shared.loader.withConfig(ctx, p.Handler(t.epoch, e.shared.unixMilli()).WithRemovals(before.RemovalsWin()), before, nil)
	if err != nil {
		return err
	}
	next.Merge = e.shared.modeFor(t.options, p, before, "")
	return e.changeHandler(ctx, t, func(held catalogue.Handlers, _ bool) (catalogue.Handlers, error) {
		if !held.Active.SameActivation(before) {
			return held, errUnchanged
		}
		return held.Then(next), nil
	})
}

// uninstalledBuiltinError is ErrNoPlugin for a built-in handler that is not installed yet, and
// cannot be installed by hand.
type uninstalledBuiltinError struct{ name string }

func (e *uninstalledBuiltinError) Error() string {
	return fmt.Sprintf("plugin %s is not installed yet: it is built in, and 'kvnode plugin activate TABLE %s' installs it", e.name, e.name)
}

func (e *uninstalledBuiltinError) Unwrap() error { return kv.ErrNoPlugin }

// explainNoPlugin makes ErrNoPlugin more helpful if ref names a built-in handler.
func (sh *sharedState) explainNoPlugin(ref string, err error) error {
	if !errors.Is(err, kv.ErrNoPlugin) {
		return err
	}
	if _, ok := sh.builtin(ref); ok {
		return &uninstalledBuiltinError{name: ref}
	}
	return err
}

// checkBuiltinName refuses to install a module under the name of a built-in handler, unless it is a
// version of that handler that the members may have.
func (e *Engine) checkBuiltinName(ctx context.Context, name string, module []byte) error {
	if _, ok := e.shared.cfg.Builtin(name); !ok {
		return nil
	}
	if err := e.AwaitReady(ctx); err != nil {
		return err
	}
	own, ok := e.shared.builtin(name)
	sha := hashOf(module)
	switch {
	case !ok:
		return nil
	case !own.lists(sha):
		return fmt.Errorf("%w (asked for %q)", kv.ErrBuiltinName, name)
	case sha != own.hash():
		return nil
	}
	if agreed, err := e.shared.installableVersion(name, own); err != nil || agreed.hash() == sha {
		return err
	}
	return e.shared.requireProtocolLevel(e.shared.cfg.Release, "this version of the built-in handler "+name)
}

// isBuiltin reports whether a plugin record is known to describe a built-in handler.
func (sh *sharedState) isBuiltin(r catalogue.Plugin) bool {
	own, ok := sh.cfg.Builtin(r.Name)
	return ok && own.lists(r.SHA256)
}
