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

// RunRules returns the configuration of json-merge in a table whose pages may write runs, and otherwise "". It is for
// package kvnode.
func RunRules(e *Engine, table string) string {
	sh := e.shared
	t, err := sh.store.table(table)
	if err != nil || !sh.store.understands(level17) {
		return ""
	}
	handler, _ := sh.store.handler(t)
	rules, isKnown := sh.loader.jsonMergeRules(handler)
	if !isKnown || !sh.loader.sectionsOf(handler.SHA256).mergesRuns {
		return ""
	}
	return cmp.Or(rules, "{}")
}

// AwaitsRules reports whether this node does not know the rules of a table's handler yet, because its module has not
// arrived, or is a plugin with rules that has not been compiled. It is for package kvnode.
func AwaitsRules(e *Engine, table string) bool {
	sh := e.shared
	t, err := sh.store.table(table)
	if err != nil {
		return false
	}
	handler, hasHandler := sh.store.handler(t)
	if willLoad := hasHandler && !handler.Disabled && handler.Rewriter == sh.loader.rewriter(); !willLoad {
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
		loaded := l.compiled(handler.SHA256)
		if loaded == nil {
			return "", false
		}
		loaded, err := configured(loaded, handler.Config)
		return rulesOf(loaded), err == nil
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
