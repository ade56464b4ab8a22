package engine

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/wasmsection"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/ownrules"
	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/kv"
)

// Plugins.
//
// A plugin is an installed WebAssembly module. Its bytes are stored in the catalogue in chunks,
// under their SHA-256, with a record that gives its name, number and limits. They thus reach every
// member by ordinary replication and repair.
//
// A table's handler record says which module resolves its conflicts, and keeps the earlier ones for
// rollback. It also has the handler's configuration (plugin_activate.go). Each node
// compiles the active modules through its Resolver (plugin_loader.go). A module can be tried without
// effect on live conflicts as a shadow (plugin_shadow.go), or on journaled ones (plugin_replay.go).
// Built-in handlers are installed on first use (plugin_builtin.go).

// InstallPlugin checks a module and replicates it to all nodes, including those that join later.
// The first module installed under a table's handler name becomes active at once, and later ones
// after Activate. If a table uses the module, this node has compiled it when the call returns.
//
// Installing the same bytes under the same name again restores bytes that were lost with the node
// that first had them, and replaces the check report and the limits if they are given. Limits are
// replaced as a whole, so ResetStrict alone means all defaults. New limits apply at once in all
// tables that use the module as handler or shadow, and their conflicts are resolved again. While some
// member is of a level without limits per byte, their defaults are zero.
//
// If the plugin is some table's handler, a module that is installed again also becomes the newest of
// its name, unless that changes the limits of an active module. It keeps its number.
//
// Limits that the module declares replace the defaults. If l is zero, a new version keeps each limit that was
// raised for the previous or the active one, unless it declares another value than that did.
//
// Errors: ErrBadPluginName, ErrBuiltinName, ErrBadModule, ErrBadLimits, ErrBadCheck, ErrOldMembers,
// ErrNotReady.
func (e *Engine) InstallPlugin(ctx context.Context, name string, module []byte, l kv.Limits, opts ...kv.InstallOption) (kv.PluginInfo, error) {
	if err := e.checkBuiltinName(ctx, name, module); err != nil {
		return kv.PluginInfo{}, err
	}
	if e.shared.reserveLeft(e.shared.marginBytes()) <= 0 { // a handler may be needed to resolve conflicts, but modules are data too
		return kv.PluginInfo{}, errMemoryFull(e.shared.cfg.Name)
	}
	if err := e.AwaitReady(ctx); err != nil {
		return kv.PluginInfo{}, err
	}
	before, _ := e.shared.store.plugin(catalogue.PluginKey(name, hashOf(module)))
	awaiting := e.shared.store.awaiting(name)
	info, err := e.installAfter(ctx, catalogue.Plugin{}, name, module, e.shared.limitsToInstall(name, module, l), opts...)
	for _, t := range awaiting {
		err = e.bringOptions(ctx, t, handlerNeeds{}, cmp.Or(err, e.adoptRemovals(ctx, t)))
	}
	isHandler := len(info.Tables)+len(info.CandidateFor) > 0
	if err != nil || !isHandler || info.Builtin {
		return info, err
	}
	if changesActiveLimits := len(info.Tables) > 0 && info.Limits != before.Limits; changesActiveLimits {
		return info, nil // version 1 gets more fuel while version 2 waits for its activation
	}
	return info, e.makeNewest(ctx, name, info.SHA256)
}

// makeNewest makes a name mean one of its modules, by putting the later ones on standby. Otherwise a
// deployment that was reverted would install the earlier module, and then activate the later one by name.
func (e *Engine) makeNewest(ctx context.Context, name, sha string) error {
	s := e.shared.store
	first, _ := s.firstPlugin(name)
	wanted, _ := s.plugin(catalogue.PluginKey(name, sha))
	// Tables without an activation run the first module. One that was restored must not take its place.
	if first.Standby || wanted.Standby && wanted.Number <= first.Number {
		return nil
	}
	for _, p := range s.modulesOf(name) {
		isLater := p.Number > wanted.Number
		needsChange := isLater && !p.Standby || p.SHA256 == sha && p.Standby
		if !needsChange {
			continue
		}
		err := e.writeRecord(ctx, func() (clock.Dot, []Event, error) { return e.shared.setStandby(p.Key(), isLater, first.Time) })
		if err != nil && !errors.Is(err, errUnchanged) {
			return err
		}
	}
	return nil
}

// setStandby rewrites a module's record, unless it was removed meanwhile. It dates the record no earlier than
// the name's first module, because an earlier module on standby would count as the first.
func (sh *sharedState) setStandby(key string, isStandby bool, firstTime uint64) (clock.Dot, []Event, error) {
	return sh.decideCatalogue(key, sh.stamp(), func(held []replica.Version) ([]byte, error) {
		p, known := catalogue.PluginOf(sh.codec.Codec, held)
		if !known {
			return nil, errUnchanged
		}
		p.Standby = isStandby
		p.Time = max(p.Time, firstTime)
		return sh.codec.Encode(p), nil
	})
}

// installAfter is InstallPlugin under any name, with choices for the new record. Its time is later than
// after.Time, whatever the clock says. It takes after.Standby, and after.Number unless that is 0 or in use.
func (e *Engine) installAfter(
	ctx context.Context, after catalogue.Plugin, name string, module []byte, l kv.Limits, opts ...kv.InstallOption,
) (kv.PluginInfo, error) {
	switch {
	case !tablerules.IsName(name):
		return kv.PluginInfo{}, kv.ErrBadPluginName
	case len(module) > kv.MaxModuleBytes:
		return kv.PluginInfo{}, fmt.Errorf("%w (this one has %d bytes)", kv.ErrModuleTooLarge, len(module))
	}
	isLimited := l != kv.Limits{}
	rec, asked := e.shared.newPlugin(name, module, isLimited), kv.GatherInstallOptions(opts...)
	rec.Time, rec.Number, rec.Standby = max(rec.Time, after.Time+1), after.Number, after.Standby
	if rec.Check = asked.Check; len(rec.Check) > 0 {
		if _, err := kv.ReadCheck(rec.Check, rec.SHA256); err != nil {
			return kv.PluginInfo{}, err
		}
	}
	if err := e.AwaitReady(ctx); err != nil {
		return kv.PluginInfo{}, err
	}
	rec.Limits = e.shared.installedLimits(l)
	info, err := e.shared.loader.resolver.Check(ctx, module, rec.Limits)
	if err != nil {
		return kv.PluginInfo{}, err
	}
	if err := cmp.Or(e.shared.checkImports(info.Imports), e.shared.checkShapeSupport(ownrules.HasShape(module))); err != nil {
		return kv.PluginInfo{}, err
	}
	own, _ := e.shared.builtinOf(name, rec.SHA256)
	rec.Imports, rec.ThreeWay = boundedImports(info.Imports), info.ThreeWay || own.ThreeWay
	return e.install(ctx, rec, module)
}

// installedLimits returns the limits that an installation records if it is asked for these.
func (sh *sharedState) installedLimits(asked kv.Limits) kv.Limits {
	return tablerules.InstalledLimits(asked, sh.loader.resolver.Defaults())
}

// install writes whatever is missing of a module that has passed its check.
func (e *Engine) install(ctx context.Context, rec catalogue.Plugin, module []byte) (kv.PluginInfo, error) {
	if err := e.shared.checkCatalogueDisks(); err != nil {
		return kv.PluginInfo{}, err
	}
	s := e.shared.store
	held, known := s.plugin(rec.Key())
	switch others := s.modulesOf(rec.Name); {
	case known:
		// Installing a standby module by hand makes it the newest, unless it is numbered as an older one.
		isLater := func(p catalogue.Plugin) bool { return !p.Standby && p.Number > held.Number }
		rec.Number, rec.Standby = held.Number, rec.Standby || slices.ContainsFunc(others, isLater)
	case rec.Number <= 0 || hasNumber(others, rec.Number):
		rec.Number = nextNumber(others)
	}
	var dots []waitDot
	missing := !known || !s.hasModule(rec.SHA256)
	if missing {
		var err error
		if dots, err = e.shared.storeModule(rec, module); err != nil {
			return kv.PluginInfo{}, err
		}
	}
	rec, written, err := e.shared.writePlugin(rec, missing) // rewritten with new bytes, to survive a concurrent removal
	if err != nil {
		return kv.PluginInfo{}, err
	}
	if dots = append(dots, written...); len(dots) > 0 {
		err = e.awaitRecord(ctx, dots...)
	}
	return e.installed(ctx, rec, err)
}

// newPlugin builds the record of a module, except for its limits. isLimited says that the caller gave limits.
func (sh *sharedState) newPlugin(name string, module []byte, isLimited bool) catalogue.Plugin {
	rec := catalogue.Plugin{
		Name: name, SHA256: hashOf(module), Size: len(module), Chunks: (len(module) + moduleChunk - 1) / moduleChunk,
		Time: sh.unixMilli(), Rewriter: sh.loader.rewriter(),
	}
	if isLimited {
		rec.Given = rec.Time
	}
	if writecheck.IsExportedBy(module) {
		return rec.WithCheck()
	}
	return rec
}

// hashOf returns the SHA-256 of a module, in hexadecimal.
func hashOf(module []byte) string {
	sum := sha256.Sum256(module)
	return hex.EncodeToString(sum[:])
}

// maxImports bounds the imports that are recorded. A module may import one function many times.
const maxImports = 64

func boundedImports(imports []string) []string {
	out := slices.Compact(slices.Sorted(slices.Values(imports)))
	return out[:min(len(out), maxImports)]
}

// modulesOf lists the modules of a name. The last is the one that the name means.
func (s *store) modulesOf(name string) []catalogue.Plugin {
	return slices.DeleteFunc(s.plugins(), func(p catalogue.Plugin) bool { return p.Name != name })
}

// nextNumber returns the number that follows those of the modules.
func nextNumber(modules []catalogue.Plugin) int {
	next := 1
	for _, p := range modules {
		next = max(next, p.Number+1)
	}
	return next
}

func hasNumber(modules []catalogue.Plugin, number int) bool {
	return slices.ContainsFunc(modules, func(p catalogue.Plugin) bool { return p.Number == number })
}

func chunkKey(sha string, i int) string { return fmt.Sprintf("%s%s/%05d", catalogue.KeyModule, sha, i) }

// storeModule writes a module's chunks to the catalogue. They must precede the record that names
// them.
func (sh *sharedState) storeModule(r catalogue.Plugin, module []byte) ([]waitDot, error) {
	var dots []waitDot
	for chunk := range slices.Chunk(slices.Clone(module), moduleChunk) {
		dot, _, err := sh.putCatalogue(chunkKey(r.SHA256, len(dots)), chunk, sh.stamp())
		if err != nil {
			return nil, fmt.Errorf("store module: %w", err)
		}
		dots = append(dots, waitDot{p: sh.store.catalogue, dot: dot})
	}
	return dots, nil
}

// module assembles a module from its chunks, and verifies its hash.
func (s *store) module(sha string) ([]byte, error) {
	var out []byte
	s.catalogue.view(func(r *replica.Replica) {
		for key, versions := range r.Prefix(catalogue.KeyModule + sha + "/") {
			if key != chunkKey(sha, len(out)/moduleChunk) || len(versions) == 0 {
				break
			}
			out = append(out, versions[0].Value...)
		}
	})
	if hashOf(out) != sha {
		return nil, errModuleMissing
	}
	return out, nil
}

// hasModule reports whether all bytes of a module are present. The answer is cached until the bytes
// change.
func (s *store) hasModule(sha string) bool {
	s.mu.RLock()
	complete, known := s.facts.Complete[sha]
	version := s.facts.Modules
	s.mu.RUnlock()
	if known {
		return complete
	}
	_, err := s.module(sha)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.facts.Modules == version { // if modules changed meanwhile, the answer may be stale
		s.facts.Complete[sha] = err == nil
	}
	return err == nil
}

// Plugins lists the installed modules. Those of one name are in order of installation, and names
// are ordered by their first installation.
func (e *Engine) Plugins(ctx context.Context) ([]kv.PluginInfo, error) {
	if err := e.AwaitReady(ctx); err != nil {
		return nil, err
	}
	out := []kv.PluginInfo{}
	for _, r := range e.shared.store.plugins() {
		out = append(out, e.shared.pluginInfo(r))
	}
	return out, nil
}

// Plugin describes in full all modules of a name, oldest first, or the one module named by
// NAME@NUMBER, NAME@SHA-256, a SHA-256, or an unambiguous prefix of one. It returns ErrNoPlugin if
// there is none.
func (e *Engine) Plugin(ctx context.Context, plugin string) ([]kv.PluginInfo, error) {
	if err := e.AwaitReady(ctx); err != nil {
		return nil, err
	}
	s := e.shared.store
	records := s.modulesOf(plugin)
	if len(records) == 0 {
		found, err := s.findPlugin(plugin)
		if err != nil {
			return nil, e.shared.explainNoPlugin(plugin, err)
		}
		records = append(records, found)
	}
	out := make([]kv.PluginInfo, len(records))
	for i, r := range records {
		out[i] = e.shared.pluginInfo(r)
		ran := s.runs.of(r.SHA256)
		out[i].Check, out[i].Imports, out[i].Runs = r.Check, r.Imports, &ran
	}
	return out, nil
}

// PluginsChanged returns a channel that is closed when a module is next installed, removed or given
// other limits. Until then it returns the same channel. It takes no lock.
func (e *Engine) PluginsChanged() <-chan struct{} { return *e.shared.store.pluginsChanged.Load() }

func (s *store) notePluginsChanged() {
	next := make(chan struct{})
	if last := s.pluginsChanged.Swap(&next); last != nil {
		close(*last)
	}
}

func (s *store) plugin(key string) (catalogue.Plugin, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	r, ok := s.facts.Plugins[key]
	return r, ok
}

func (s *store) firstPlugin(name string) (catalogue.Plugin, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.facts.FirstPlugin(name)
}

func (s *store) plugins() []catalogue.Plugin {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.facts.SortedPlugins()
}

func (sh *sharedState) pluginInfo(r catalogue.Plugin) kv.PluginInfo {
	s := sh.store
	out := kv.PluginInfo{
		Name: r.Name, SHA256: r.SHA256, Number: r.Number, Size: r.Size, Installed: time.UnixMilli(int64(r.Time)).UTC(), Limits: r.Limits,
		Rewriter: r.Rewriter, Here: s.hasModule(r.SHA256), Tables: []string{}, Builtin: sh.isBuiltin(r),
	}
	own, _ := sh.builtinOf(r.Name, r.SHA256)
	out.ThreeWay = r.ThreeWay || own.ThreeWay
	if checked, err := backend.ReadCheck(r.Check, r.SHA256, r.Limits, sh.loader.resolver.Defaults()); err == nil {
		out.Checked = &checked
	}
	for _, t := range s.sortedTables() {
		switch h, ok := s.handler(t); {
		case !ok || h.Plugin != r.Name:
		case h.SHA256 == r.SHA256 && !h.Disabled:
			out.Tables = append(out.Tables, t.name)
		default:
			out.CandidateFor = append(out.CandidateFor, t.name)
		}
		if w, ok := s.shadow(t); ok && w.SHA256 == r.SHA256 && w.Plugin == r.Name {
			out.Shadows = append(out.Shadows, t.name)
		}
	}
	return out
}

// findPlugin finds a module by name (the newest of that name), by NAME@NUMBER, or by a SHA-256 or
// an unambiguous prefix of one, optionally preceded by NAME@.
func (s *store) findPlugin(ref string) (catalogue.Plugin, error) {
	found := s.namedBy(ref)
	switch {
	case len(found) == 0:
		return catalogue.Plugin{}, fmt.Errorf("%w (asked for %.80q)", kv.ErrNoPlugin, ref)
	case found[0].Name != ref && slices.ContainsFunc(found, func(r catalogue.Plugin) bool { return r.SHA256 != found[0].SHA256 }):
		return catalogue.Plugin{}, fmt.Errorf("%w (asked for %.80q)", kv.ErrAmbiguous, ref)
	}
	return found[len(found)-1], nil
}

// namedBy lists the modules that ref matches, in order of installation. A plain name takes
// precedence over the other forms.
func (s *store) namedBy(ref string) []catalogue.Plugin {
	all := s.plugins()
	if slices.ContainsFunc(all, func(r catalogue.Plugin) bool { return r.Name == ref }) {
		return slices.DeleteFunc(all, func(r catalogue.Plugin) bool { return r.Name != ref })
	}
	name, version, named := strings.Cut(ref, "@")
	if !named {
		version = ref
	}
	return slices.DeleteFunc(all, func(r catalogue.Plugin) bool { return named && r.Name != name || !r.Is(version, named) })
}

// writePlugin writes a module's record, merged with the existing one. It skips an unchanged record,
// unless the parameter anyway is true. It returns the resulting record, and the mutations to wait
// for.
func (sh *sharedState) writePlugin(rec catalogue.Plugin, anyway bool) (catalogue.Plugin, []waitDot, error) {
	isRenewed := false
	dot, events, err := sh.decideCatalogue(rec.Key(), sh.stamp(), func(held []replica.Version) ([]byte, error) {
		if before, known := catalogue.PluginOf(sh.codec.Codec, held); known {
			var changed bool
			if rec, changed = before.Renewed(rec); !changed && !anyway {
				return nil, errUnchanged
			}
			isRenewed = rec.Limits != before.Limits || rec.Rewriter != before.Rewriter
		}
		return sh.codec.Encode(rec), nil
	})
	switch {
	case errors.Is(err, errUnchanged):
		return rec, nil, nil
	case err != nil:
		return rec, nil, fmt.Errorf("write the record of the module: %w", err)
	}
	sh.report(events...)
	if isRenewed {
		sh.reportRenewed(rec)
	}
	return rec, []waitDot{{p: sh.store.catalogue, dot: dot}}, nil
}

// reportRenewed reports an activation for each table that uses p. Limits are part of a handler's
// identity, and p has new ones.
func (sh *sharedState) reportRenewed(p catalogue.Plugin) {
	for _, t := range sh.store.sortedTables() {
		if h, ok := sh.store.handler(t); ok && h.Runs(p) && !h.Disabled {
			sh.report(Event{Kind: EventHandlerActive, Table: t.name})
		}
	}
}

// installed describes a module that was just written. If a table uses it, it also loads it, so that
// the first conflict does not wait for compilation.
func (e *Engine) installed(ctx context.Context, p catalogue.Plugin, err error) (kv.PluginInfo, error) {
	out := e.shared.pluginInfo(p)
	if err != nil || len(out.Tables)+len(out.Shadows) == 0 {
		return out, err
	}
	if err := e.prepareHandlers(ctx); err != nil {
		return out, errors.Join(errors.New("installed, but this node cannot run it now"), err)
	}
	return out, nil
}

// RemovePlugin removes one module from all nodes, with its bytes unless they are also installed
// under another name. plugin is a name that has one module, NAME@NUMBER, a SHA-256, or an
// unambiguous prefix of one. Errors: ErrNoPlugin, ErrAmbiguous, ErrNotReady, and ErrPluginInUse
// while it is a table's handler or shadow.
//
// If the other side of a network split activates the module meanwhile, it stays active without its
// bytes. Readers then see the siblings until it is reinstalled or another one is activated.
func (e *Engine) RemovePlugin(ctx context.Context, plugin string) error {
	if err := e.AwaitReady(ctx); err != nil {
		return err
	}
	if err := e.shared.checkCatalogueDisks(); err != nil {
		return err
	}
	s := e.shared.store
	rec, err := s.onePlugin(plugin)
	if err != nil {
		return e.shared.explainNoPlugin(plugin, err)
	}
	if users := s.users(rec); len(users) > 0 {
		return fmt.Errorf("%w (by %s)", kv.ErrPluginInUse, strings.Join(users, ", "))
	}
	var dots []waitDot
	for _, key := range s.keysOf(rec) {
		dot, events, err := e.shared.deleteCatalogue(key, e.shared.stamp())
		e.shared.report(events...)
		if err != nil {
			return err
		}
		if !dot.Actor.IsZero() {
			dots = append(dots, waitDot{p: s.catalogue, dot: dot})
		}
	}
	return e.awaitRecord(ctx, dots...)
}

// onePlugin is findPlugin for a reference that must match exactly one module.
func (s *store) onePlugin(ref string) (catalogue.Plugin, error) {
	if len(s.namedBy(ref)) > 1 {
		return catalogue.Plugin{}, fmt.Errorf("%w (asked for %.80q)", kv.ErrAmbiguous, ref)
	}
	return s.findPlugin(ref)
}

// users lists the tables that use a module as their shadow, or as a handler that is not disabled.
func (s *store) users(r catalogue.Plugin) []string {
	var out []string
	for _, t := range s.sortedTables() {
		h, hasHandler := s.handler(t)
		w, shadowed := s.shadow(t)
		if hasHandler && !h.Disabled && h.Runs(r) || shadowed && w.Runs(r) {
			out = append(out, t.name)
		}
	}
	return out
}

// keysOf returns the catalogue keys that belong only to this module.
func (s *store) keysOf(r catalogue.Plugin) []string {
	keys := []string{r.Key()}
	others := func(other catalogue.Plugin) bool { return other.SHA256 == r.SHA256 && other.Name != r.Name }
	if slices.ContainsFunc(s.plugins(), others) {
		return keys
	}
	s.catalogue.view(func(held *replica.Replica) {
		for key := range held.Prefix(catalogue.KeyModule + r.SHA256 + "/") {
			keys = append(keys, key)
		}
	})
	return keys
}

// The limits and the largest value that a module declares; package pluginlimits has the rules.

// limitsToInstall completes the limits that an installer has asked for.
func (sh *sharedState) limitsToInstall(name string, module []byte, asked kv.Limits) kv.Limits {
	declared, defaults := pluginlimits.Of(module).Limits, sh.loader.resolver.Defaults()
	switch known, isKnown := sh.store.plugin(catalogue.PluginKey(name, hashOf(module))); {
	case asked != kv.Limits{}:
		// An installer who gives limits inherits none.
	case !isKnown:
		asked = declared.Inherited(defaults, sh.predecessors(name)...)
	case sh.hasChosenLimits(known):
		return pluginlimits.Exact(known.Limits)
	}
	return declared.Fill(asked, defaults)
}

// predecessors returns a plugin's newest module, and those that tables run, which differ from it after a rollback.
func (sh *sharedState) predecessors(name string) (all []pluginlimits.Predecessor) {
	modules, handlers := sh.store.modulesOf(name), sh.store.activeHandlers()
	for i, p := range modules {
		isActive := slices.ContainsFunc(handlers, func(h catalogue.Handler) bool { return h.Plugin == name && h.SHA256 == p.SHA256 })
		if isInUse := isActive || i == len(modules)-1; isInUse && sh.hasChosenLimits(p) {
			code, _ := sh.store.module(p.SHA256) // without it, declared limits win
			all = append(all, pluginlimits.Predecessor{Declared: pluginlimits.Of(code).Limits, Recorded: p.Limits})
		}
	}
	return all
}

func (sh *sharedState) hasChosenLimits(p catalogue.Plugin) bool {
	return p.Given != 0 && !sh.isBuiltin(p)
}

// maxValueFor returns the largest value of a table's handler if one of the writes exceeds it, and otherwise 0.
func (l *loader) maxValueFor(t *table, ws ...replica.Write) int {
	largest := 0
	for i := range ws {
		largest = max(largest, largestValueOf(&ws[i]))
	}
	if largest <= pluginlimits.MinValueBytes || t.hasTypedValues() {
		return 0
	}
	h, ok := l.store.handler(t)
	if !ok || h.Disabled {
		return 0
	}
	if limit := l.sectionsOf(h.SHA256).maxValueBytes; largest > limit {
		return limit
	}
	return 0
}

// checkSize refuses a write that is too large for the table's handler.
func (c valueChecker) checkSize(w replica.Write, base *[]byte, read func() kv.Entry) error {
	// Two accepted edits merge to more than the limit, and the key is deleted. It must still come back from the trash.
	if w.Edit != nil && w.Edit.Mark == merge.Undo {
		return nil
	}
	baseBytes := 0
	if base != nil {
		baseBytes = len(*base)
	}
	return pluginlimits.CheckWrite(w.Key, largestValueOf(&w), baseBytes, c.maxValueBytes, func() int { return len(read().Value) })
}

func largestValueOf(w *replica.Write) int {
	largest := len(w.Value)
	if w.Fork != nil {
		for _, v := range w.Fork.Siblings {
			largest = max(largest, len(v.Value))
		}
	}
	return largest
}

// moduleSections is what a module's custom sections say.
type moduleSections struct {
	maxValueBytes int
	hasRules      bool
	// takesTableRules says that the module has rules and no configuration of its own, so the table's is for json-merge.
	takesTableRules bool
	listsChanges    bool
	mergesRuns      bool
	hasShape        bool
	// obeysRemovals says that the module, or its copy of json-merge, knows kv.RemovalsWin.
	obeysRemovals bool
}

// sectionsOf returns nothing if the module has not arrived. It does not wait for compilation.
func (l *loader) sectionsOf(sha string) moduleSections {
	l.mu.Lock()
	sections, isKnown := l.sections[sha]
	l.mu.Unlock()
	if isKnown || !l.store.hasModule(sha) {
		return sections
	}
	module, err := l.store.module(sha)
	if err != nil {
		return sections
	}
	sections = moduleSections{maxValueBytes: pluginlimits.Of(module).MaxValueBytes, hasRules: ownrules.IsLinked(module)}
	sections.takesTableRules = sections.hasRules && wasmsection.FindExport(module, "check_config") == nil
	sections.listsChanges = sections.hasRules || wasmsection.FindExport(module, "list_changes") != nil
	sections.obeysRemovals = wasmsection.FindExport(ownrules.Merger(module), "merge_removals") != nil
	sections.mergesRuns = mergesRuns(module)
	sections.hasShape = ownrules.HasShape(module)
	active := l.store.activeHandlers()
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.sections, func(cached string, _ moduleSections) bool {
		return !slices.ContainsFunc(active, func(h catalogue.Handler) bool { return h.SHA256 == cached })
	})
	l.sections[sha] = sections
	return sections
}
