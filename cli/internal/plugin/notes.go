package plugin

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/plugintools/check"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// These notes tell an author which calls a handler really gets, given its table's options.

// defaultMode returns the merge mode that a module gives its tables.
func defaultMode(isThreeWay bool) kv.MergeMode {
	if isThreeWay {
		return kv.MergeThreeWay
	}
	return kv.MergeSiblings
}

// noteMode says for which mode a handler was checked, or what it risks by not being three-way.
func (sh *commands) noteMode(report check.Report) {
	switch {
	case report.Merge == kv.MergeThreeWay:
		sh.Notef("checked as a three-way handler: each call has two versions, which may be equal, and either a base or the flag for a new key")
		sh.Notef("  other calls occur with --merge siblings and for older conflicts: the handler may refuse them, but must not trap")
	case report.UsesBase:
		sh.Notef("kvnode: warning: the handler uses the base, but is not three-way")
		sh.Notef("  with --merge siblings, equal edits count once, and a key's second conflict often has no base, so edits can be lost")
		sh.Notef("  next: run 'kvnode plugin check --merge three-way', then declare the handler three-way as docs/guides/handlers.md shows")
	}
}

// checkedDeletes reports whether a check report says that the module's fixtures have deletes.
func checkedDeletes(report json.RawMessage) bool {
	var r struct{ Deletes bool }
	return json.Unmarshal(report, &r) == nil && r.Deletes
}

// noteHiddenDeletesOf is noteHiddenDeletes for a handler that was just activated. It leaves out the
// built-in handlers, whose fixtures are not the user's.
func (sh *commands) noteHiddenDeletesOf(ctx context.Context, client *rest.Client, table string, h kv.Handler) {
	modules, _ := client.Plugin(ctx, h.Plugin+"@"+h.SHA256) // only for a note
	if slices.ContainsFunc(modules, func(p kv.PluginInfo) bool { return !p.Builtin && checkedDeletes(p.Check) }) {
		sh.noteHiddenDeletes(ctx, client, h.Plugin, []string{table})
	}
}

// noteHiddenDeletes names those of the tables that never pass a delete to a plugin that expects them.
func (sh *commands) noteHiddenDeletes(ctx context.Context, client *rest.Client, plugin string, tables []string) {
	if len(tables) == 0 {
		return
	}
	all, _ := client.Tables(ctx) // only for a note
	for _, t := range all {
		if slices.Contains(tables, t.Name) && t.Options.Deletes == kv.HiddenDeletes && !kinds.Has(t.Options, kinds.TypedValues) {
			sh.Notef("the fixtures of %s have deletes, but table %s hides deletes from its handler: a concurrent write wins over a delete", plugin, t.Name)
			sh.Notef("  next: if the handler should decide, run: kvnode table alter %s --deletes visible", t.Name)
		}
	}
}
