package plugin

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/internal/node/handlers"
	"github.com/kvnode/kvnode/internal/plugintools/check"
	"github.com/kvnode/kvnode/internal/plugintools/project"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/rest"
)

// The limits under which --write-limits measures a handler. They still end an endless loop within seconds.
const (
	ampleFuel        = 1_000_000_000
	ampleFuelPerByte = 100_000
	ampleMemoryBytes = 512 << 20
)

// declaredLimitsLevel is the protocol level from which a node reads the limits in a module.
const declaredLimitsLevel = 16

// offlineLimits returns the limits that a first installation of the module would get.
func offlineLimits(module []byte, asked kv.Limits) plugins.Limits {
	l := handlers.HostLimits(pluginlimits.Of(module).Limits.Installed(asked, pluginlimits.Defaults()))
	l.Reset = cmp.Or(l.Reset, plugins.ResetStrict)
	return l
}

// limitsToSend completes the limits of the flags if the node is too old to read those that the module declares.
func (in *installation) limitsToSend(ctx context.Context, client *rest.Client) kv.Limits {
	if pluginlimits.Of(in.module).Limits == (pluginlimits.Limits{}) {
		return in.limits
	}
	status, _ := client.Status(ctx) // without it, the node counts as old
	if slices.ContainsFunc(status.Members, func(m kv.Member) bool { return m.Self && m.Release >= declaredLimitsLevel }) {
		return in.limits
	}
	return pluginlimits.Exact(in.predictLimits(ctx, client))
}

// predictLimits returns the limits that a node would record.
func (in *installation) predictLimits(ctx context.Context, client *rest.Client) kv.Limits {
	declared := pluginlimits.Of(in.module).Limits
	if in.limits != (kv.Limits{}) {
		return declared.Installed(in.limits, pluginlimits.Defaults())
	}
	if known, isKnown := in.find(in.sha()); isKnown {
		return known.Limits
	}
	var predecessors []pluginlimits.Predecessor
	for i, p := range in.modules {
		if len(p.Tables) > 0 || i == len(in.modules)-1 {
			code, _ := client.ExportPlugin(ctx, p.Name+"@"+p.SHA256) // without it, declared limits win
			predecessors = append(predecessors, pluginlimits.Predecessor{Declared: pluginlimits.Of(code).Limits, Recorded: p.Limits})
		}
	}
	return declared.Installed(declared.Inherited(pluginlimits.Defaults(), predecessors...), pluginlimits.Defaults())
}

// noteLimits says which raised limits an installed module has kept from earlier, or has lost since the previous version.
func (sh *commands) noteLimits(ctx context.Context, client *rest.Client, info kv.PluginInfo, module []byte, asked kv.Limits) {
	own := pluginlimits.Of(module).Limits.Installed(asked, pluginlimits.Defaults())
	if kept := compareLimits(info.Limits, own, func(a, b uint64) bool { return a > b }); kept != "" {
		sh.Notef("%s@%d keeps the limits of an earlier installation: %s", info.Name, info.Number, kept)
		sh.Notef("  next: put them into kvnode.json, so that test and check use them too; to drop them, install with --reset strict")
	}
	modules, _ := client.Plugin(ctx, info.Name) // only for a note
	at := slices.IndexFunc(modules, func(p kv.PluginInfo) bool { return p.SHA256 == info.SHA256 })
	if at < 1 || modules[at-1].Number > info.Number { // after a revert, a later version comes first
		return
	}
	previous := modules[at-1]
	if lower := compareLimits(info.Limits, previous.Limits, cmp.Less); lower != "" {
		sh.Notef("kvnode: warning: %[1]s@%[2]d has lower limits than %[1]s@%[3]d: %[4]s", info.Name, info.Number, previous.Number, lower)
	}
}

// compareLimits describes those of the recorded limits a that match their counterpart in b.
func compareLimits(a, b kv.Limits, matches func(a, b uint64) bool) string {
	var texts []string
	add := func(name string, a, b, byDefault uint64) {
		if a, b := cmp.Or(a, byDefault), cmp.Or(b, byDefault); matches(a, b) {
			texts = append(texts, fmt.Sprintf("%s %d instead of %d", name, a, b))
		}
	}
	d := pluginlimits.Defaults()
	add("fuel", a.Fuel, b.Fuel, d.Fuel)
	add("fuel_per_byte", a.FuelPerByte, b.FuelPerByte, 0)
	add("memory_bytes", a.MemoryBytes, b.MemoryBytes, d.MemoryBytes)
	add("memory_per_byte", a.MemoryPerByte, b.MemoryPerByte, 0)
	add("output_bytes", a.OutputBytes, b.OutputBytes, d.OutputBytes)
	return strings.Join(texts, ", ")
}

// writeLimits measures a project's handler, and raises the limits in kvnode.json and in the module to what it needs.
// It returns the new module.
func (sh *commands) writeLimits(c *cli.Context, w offlineModule, config check.Config) ([]byte, error) {
	if c.Bool("no-write") || askedLimits(c) != (kv.Limits{}) {
		return nil, shell.Usagef("--write-limits cannot be combined with --no-write or with the flags for limits: leave them out")
	}
	p, err := project.Open(filepath.Dir(w.file))
	if err != nil || p.Module() != filepath.Clean(w.file) {
		return nil, shell.Usagef("--write-limits needs a project: run it without FILE in a directory created by 'kvnode plugin new'")
	}
	manifest, err := pluginlimits.ReadManifest(p.Dir)
	if err != nil {
		return nil, err
	}
	manifest.MaxValueBytes = cmp.Or(manifest.MaxValueBytes, new(pluginlimits.DefaultValueBytes))
	config.Limits.Fuel = max(config.Limits.Fuel, ampleFuel)
	config.Limits.FuelPerByte = max(config.Limits.FuelPerByte, ampleFuelPerByte)
	config.Limits.MemoryBytes = max(config.Limits.MemoryBytes, ampleMemoryBytes)
	var calls []pluginlimits.Call
	report, err := check.Run(pluginlimits.Measure(c.Context, &calls), manifest.Declared().Embed(w.module), config)
	if err != nil {
		return nil, fmt.Errorf("measure %s: %w", shell.Quoted(w.file), err)
	}
	if slices.ContainsFunc(report.Laws, hitsLimit) {
		err := sh.Show(c, report, func(g *shell.TableWriter) { fillReport(g, report) })
		return nil, cmp.Or(err, fmt.Errorf("%s fails even with very high limits, so none were written: fix the handler, or lower max_value_bytes", w.file))
	}
	manifest.Limits = manifest.Limits.RaisedFor(calls, pluginlimits.Defaults())
	module := manifest.Declared().Embed(w.module)
	if err := offlineLimits(module, kv.Limits{}).Validate(); err != nil {
		return nil, fmt.Errorf("the handler needs more than a node allows: %w", err)
	}
	file, l := filepath.Join(p.Dir, pluginlimits.ManifestFile), manifest.Limits
	if err := os.WriteFile(file, manifest.Encode(), 0o644); err != nil {
		return nil, err
	}
	sh.Notef("wrote %s: max_value_bytes %d, fuel %d, fuel_per_byte %d, memory_bytes %d, memory_per_byte %d",
		file, *manifest.MaxValueBytes, l.Fuel, l.FuelPerByte, l.MemoryBytes, l.MemoryPerByte)
	return module, os.WriteFile(w.file, module, 0o644)
}

// noteSize gives the next step if a check has hit a limit, or could not try the largest values.
func (sh *commands) noteSize(report check.Report) {
	sizes := slices.DeleteFunc(slices.Clone(report.Laws), func(l check.Property) bool { return l.Name != "size" && l.Name != "write-size" })
	switch {
	case len(sizes) == 0: // the plugin has only functions or built-in rules
	case slices.ContainsFunc(report.Laws, hitsLimit):
		sh.Notef("the handler exceeds its limits\n  next: in its project, run: kvnode plugin check --write-limits (without a project, raise --fuel-per-byte or --memory-per-byte)")
	case slices.ContainsFunc(sizes, func(l check.Property) bool { return l.State == check.NotApplicable }):
		sh.Notef("large values were not checked, because the handler refuses or skips the grown fixtures")
		sh.Notef("  next: unless its values are always small, add a fixture whose values have max_value_bytes, or lower that in kvnode.json")
	}
}

// hitsLimit reports whether a required property is violated for lack of fuel or memory.
func hitsLimit(l check.Property) bool {
	return l.Needed && (strings.Contains(l.Problem, "out of fuel") || strings.Contains(l.Problem, "memory limit"))
}

// hasStaleLimits reports whether kvnode.json declares something else than the built module.
func hasStaleLimits(p project.Project) bool {
	manifest, badManifest := pluginlimits.ReadManifest(p.Dir)
	module, badModule := os.ReadFile(p.Module())
	return cmp.Or(badManifest, badModule) == nil && manifest.Declared() != pluginlimits.Of(module)
}
