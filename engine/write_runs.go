package engine

// The runs of typed text; see package textruns. A table's schema does not see them, and pages write them only while every
// node that may merge or check their values knows them.

import (
	"cmp"
	"context"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/internal/base/format/wasmsection"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/ownrules"
)

// mergesRuns reports whether a module, or its copy of json-merge, knows runs. Version 0.4.0 merged them as a string.
func mergesRuns(module []byte) bool {
	return wasmsection.FindExport(ownrules.Merger(module), "merge_runs") != nil
}

// RunRules returns the configuration of json-merge in a table whose pages may write runs, and otherwise "". isAwaited says
// that this node does not know the rules of the table's handler yet. It is for package kvnode.
func RunRules(e *Engine, table string) (rules string, isAwaited bool) {
	sh := e.shared
	t, err := sh.store.table(table)
	if err != nil {
		return "", false
	}
	handler, hasHandler := sh.store.handler(t)
	if hasHandler && sh.awaitsRules(handler) {
		return "", true
	}
	rules, isKnown := sh.loader.jsonMergeRules(handler)
	if !isKnown || !sh.store.understands(level17) || !sh.loader.sectionsOf(handler.SHA256).mergesRuns {
		return "", false
	}
	return cmp.Or(rules, "{}"), false
}

// awaitsRules reports whether a handler's module has not arrived, or is a plugin with rules that has not been compiled.
func (sh *sharedState) awaitsRules(handler catalogue.Handler) bool {
	if willLoad := !handler.Disabled && handler.Rewriter == sh.loader.rewriter(); !willLoad {
		return false
	}
	if !sh.store.hasModule(handler.SHA256) {
		return true
	}
	return sh.loader.sectionsOf(handler.SHA256).hasRules && !sh.loader.hasTried(handler)
}

// jsonMergeRules returns the configuration of the json-merge that a handler is or contains, if any. A plugin's rules
// are not known until it has been compiled.
func (l *loader) jsonMergeRules(handler catalogue.Handler) (rules string, isKnown bool) {
	if handler.Plugin == kinds.DocumentHandler || handler.Plugin == "" {
		return handler.Config, true
	}
	sections := l.sectionsOf(handler.SHA256)
	switch {
	case sections.hasRules:
		return l.loadedRules(handler.SHA256, handler.Config)
	case sections.mergesRuns: // it has been installed under another name
		return handler.Config, true
	}
	return "", true
}

// rulesLoader returns a function that waits for a plugin's rules.
func (l *loader) rulesLoader(handler catalogue.Handler) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		loaded, err := l.load(ctx, handler)
		return rulesOf(loaded), err
	}
}
