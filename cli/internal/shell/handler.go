package shell

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// WarnIfOnlyFunctions warns if a table's handler, which may be nil, is a plugin with only functions.
// Every module exports a handler, so only its check report can tell.
func (sh *Shell) WarnIfOnlyFunctions(ctx context.Context, client *rest.Client, table string, h *kv.Handler) {
	if h == nil || h.Disabled {
		return
	}
	modules, _ := client.Plugin(ctx, h.Plugin+"@"+h.SHA256) // only for a warning
	if !slices.ContainsFunc(modules, hasOnlyFunctions) {
		return
	}
	sh.Notef("kvnode: warning: %s is the handler of table %s, but has only functions: no conflict is resolved, whatever --unresolved says", h.Plugin, table)
	sh.Notef("  next: choose a conflict handler, as in: kvnode plugin activate %s lww", table)
}

func hasOnlyFunctions(p kv.PluginInfo) bool {
	var r kv.CheckReport
	return json.Unmarshal(p.Check, &r) == nil && slices.ContainsFunc(r.Laws, func(l kv.CheckedProperty) bool {
		return l.Name == "no-handler" && l.State == kv.PropertyHeld
	})
}
