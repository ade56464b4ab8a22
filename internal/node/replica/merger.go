package replica

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"log/slog"

	"github.com/kvnode/kvnode/internal/model/mergerules"
	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/internal/node/handlers"
	"github.com/kvnode/kvnode/internal/plugintools/builtin"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/internal/sync/device/store"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

// merger runs a device's handlers, both the built-in ones and those that it has downloaded. It compiles each module on
// first use, so a device whose clients never save an older entry pays nothing. Its method merge is not safe for
// concurrent use.
type merger struct {
	log  *slog.Logger
	dir  *store.Dir
	host *plugins.Host
	// embedded has the built-in handlers of this release and the last by their SHA-256. It never changes.
	embedded map[string]builtin.Handler
	modules  map[moduleID]compiledModule
}

// moduleID has no limits if the core has named none.
type moduleID struct {
	sha    string
	limits kv.Limits
}

// compiledModule has no module if this release cannot load it, such as one that was built for a later release.
type compiledModule struct {
	module       *plugins.Module
	isDownloaded bool
}

func newMerger(log *slog.Logger, dir *store.Dir) merger {
	embedded := map[string]builtin.Handler{}
	for _, h := range builtin.All() {
		embedded[hashOf(h)] = h
		if previous, ok := h.Previous(); ok {
			embedded[hashOf(previous)] = previous
		}
	}
	return merger{log: log, dir: dir, embedded: embedded}
}

// needsModule implements device.Config.NeedsModule. A table runs a built-in handler of another release after a rollback,
// or if the cluster was upgraded before the device.
func (m *merger) needsModule(table feed.Access) bool {
	_, isBuiltin := builtin.Find(table.Handler)
	_, isEmbedded := m.embedded[table.HandlerSHA256]
	isOfOtherRelease := isBuiltin && !isEmbedded && table.HandlerSHA256 != ""
	return isOfOtherRelease || feed.FullAccessOf(table).HandlerHasRules
}

func (m *merger) logNoModule(table feed.Table, cause error) {
	m.log.Warn("cannot download a handler, so the device may show other values until the cluster has merged them",
		"table", table.Name, "handler", table.Access.Handler, "error", cause.Error())
}

// merge implements device.Config.Merge.
func (m *merger) merge(table feed.Access, key string, sides queue.Sides) (_ queue.Merged, isMerged bool) {
	// Only the cluster knows the real times and origins.
	in := plugins.Input{
		Key: []byte(key), New: sides.IsNew, Config: []byte(table.HandlerConfig), RemovalsWin: feed.FullAccessOf(table).RemovalsWin,
		Versions: []plugins.Version{{Value: sides.Shown, Time: 1, Origin: 1}, {Value: sides.Saved, Time: 2, Origin: 2}},
	}
	if !sides.IsNew {
		in.Base = &plugins.Version{Value: sides.Base}
	}
	verdict, err := m.resolve(table, in)
	if err != nil {
		m.log.Warn("cannot merge a save, so the device may show another value until the cluster has", "handler", table.Handler, "error", err.Error())
	}
	isUndecided := err != nil || verdict.Kind == plugins.Keep || verdict.Kind == plugins.Failed
	usesStandIn := isUndecided && feed.FullAccessOf(table).HandlerHasRules
	if usesStandIn {
		verdict, err = m.resolveWithoutPlugin(table, in)
	}
	merged := queue.Merged{Value: verdict.Value, HasOverlap: verdict.Kind == plugins.Pick || verdict.NumOverlaps > 0, IsApproximate: usesStandIn}
	return merged, err == nil && (verdict.Kind == plugins.Set || verdict.Kind == plugins.Pick)
}

// resolveWithoutPlugin lets json-merge stand in for a plugin with rules that is missing or has failed. Otherwise a save from
// one form would hide all that was saved from another. In JavaScript, this is in stand-in.js.
func (m *merger) resolveWithoutPlugin(table feed.Access, in plugins.Input) (plugins.Verdict, error) {
	rules := mergerules.Parse(m.rulesOf(table))
	in.Config = []byte(rules.Automatic().String())
	standIn := feed.Access{Handler: mergerules.Handler}
	verdict, err := m.resolve(standIn, in)
	if err == nil && verdict.Kind != plugins.Failed {
		return verdict, nil
	}
	// The node may have named no rules, and the table's configuration may be the plugin's own, such as {"currency":"EUR"}.
	in.Config = nil
	return m.resolve(standIn, in)
}

// rulesOf returns the configuration of the json-merge within a table's plugin. The node names none for a plugin that 0.4.0 has
// built, or while a member runs 0.4.0. Then only the module can tell, and without it the table's configuration is the best guess.
func (m *merger) rulesOf(table feed.Access) string {
	full := feed.FullAccessOf(table)
	if full.RunRules != "" {
		return full.RunRules
	}
	if module := m.modules[moduleID{table.HandlerSHA256, full.HandlerLimits}].module; module != nil {
		return string(module.RulesWith([]byte(table.HandlerConfig)))
	}
	return table.HandlerConfig
}

func (m *merger) close() error {
	if m.host == nil {
		return nil
	}
	return m.host.Close(context.Background())
}

// moduleOf returns the SHA-256 of the module that merges a table, and its code if that is embedded. This release's version
// of a built-in handler stands in for one that has not been downloaded yet.
func (m *merger) moduleOf(table feed.Access) (sha string, code []byte) {
	if h, isEmbedded := m.embedded[table.HandlerSHA256]; isEmbedded {
		return table.HandlerSHA256, h.Module()
	}
	if h, isBuiltin := builtin.Find(table.Handler); isBuiltin && !m.dir.HasModule(table.HandlerSHA256) {
		return hashOf(h), h.Module()
	}
	return table.HandlerSHA256, nil
}

func hashOf(h builtin.Handler) string {
	sum := sha256.Sum256(h.Module())
	return hex.EncodeToString(sum[:])
}

// resolve keeps both sides if the device lacks the handler. It needs no context, because fuel bounds a call.
func (m *merger) resolve(table feed.Access, in plugins.Input) (plugins.Verdict, error) {
	sha, code := m.moduleOf(table)
	id := moduleID{sha, feed.FullAccessOf(table).HandlerLimits}
	if _, isKnown := m.modules[id]; !isKnown {
		if err := m.compile(id, code); err != nil {
			return plugins.Verdict{}, err
		}
	}
	module := m.modules[id].module
	if module == nil {
		return plugins.Verdict{Kind: plugins.Keep}, nil
	}
	return module.Resolve(context.Background(), in)
}

// compile adds a built-in module to m.modules or, if code is nil, a downloaded one that the directory has.
func (m *merger) compile(id moduleID, code []byte) (err error) {
	isDownloaded := code == nil
	if isDownloaded {
		if code, err = m.dir.Module(id.sha); code == nil {
			return err
		}
	}
	if m.host == nil {
		if m.host, err = plugins.NewHost(plugins.Config{Workers: 1}); err != nil {
			return err
		}
		m.modules = map[moduleID]compiledModule{}
	}
	m.closeReplaced()
	limits := cmp.Or(id.limits, pluginlimits.Of(code).Limits.Installed(kv.Limits{}, pluginlimits.Defaults()))
	limits.Reset = kv.ResetStrict
	module, err := m.host.Load(context.Background(), code, handlers.HostLimits(limits))
	if !errors.Is(err, plugins.ErrHost) { // any other error would only recur
		m.modules[id] = compiledModule{module: module, isDownloaded: isDownloaded}
	}
	return err
}

// closeReplaced frees the downloaded modules that no table runs any more.
func (m *merger) closeReplaced() {
	for id, c := range m.modules {
		if !c.isDownloaded || m.dir.HasModule(id.sha) {
			continue
		}
		delete(m.modules, id)
		if c.module != nil {
			_ = c.module.Close(context.Background()) // nobody could act on an error
		}
	}
}
