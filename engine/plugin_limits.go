package engine

// The limits and the largest value that a module declares; package pluginlimits has the rules.

import (
	"maps"
	"slices"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/wasmsection"
	"github.com/kvnode/kvnode/internal/model/ownrules"
	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/kv"
)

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
	active := l.store.activeHandlers()
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.sections, func(cached string, _ moduleSections) bool {
		return !slices.ContainsFunc(active, func(h catalogue.Handler) bool { return h.SHA256 == cached })
	})
	l.sections[sha] = sections
	return sections
}
