package shell

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// WarnIfOnlyFunctions warns if a table's handler, which may be nil, is a plugin that has only
// functions. Such a plugin still exports a handler, which answers every conflict with an error. It
// is therefore recognized by the stored report of its check, not by its exports.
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
