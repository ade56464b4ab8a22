package shell

import (
	"context"
	"strings"

	"github.com/kvnode/kvnode/internal/model/mergerules"
	"github.com/kvnode/kvnode/rest"
)

// WarnOfRules warns of the paths in a configuration of json-merge that probably have no effect. config is nil if
// the command gives none, and plugin is empty if it is for the table's active handler. The node has refused the clear mistakes.
func (sh *Shell) WarnOfRules(ctx context.Context, client *rest.Client, table, plugin string, config *string) {
	if config == nil || *config == "" {
		return
	}
	if plugin == "" {
		if t, _ := client.Table(ctx, table); t.Active != nil { // only for a warning
			plugin = t.Active.Plugin
		}
	}
	if name, _, _ := strings.Cut(plugin, "@"); name != mergerules.Handler {
		return
	}
	// A table that cannot be read gives an empty sample, and so only the warnings about syntax.
	sample, _ := mergerules.ReadSample(client.Scan(ctx, table, mergerules.SampleQuery()))
	for _, w := range mergerules.Parse(*config).Check(sample) {
		sh.Notef("kvnode: warning: %s", w.Message)
	}
}
