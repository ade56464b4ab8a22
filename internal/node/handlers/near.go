package handlers

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

// NearLimits returns kv.Status.NearLimits. It leaves out modules that have since been replaced or given other limits,
// and the built-in handlers, which have no project in which to raise theirs.
func NearLimits(ctx context.Context, list func(context.Context) ([]kv.PluginInfo, error), hosts ...*plugins.Host) []kv.NearLimit {
	byModule := map[*plugins.Module][]kv.NearLimit{}
	for _, host := range hosts {
		if host != nil {
			maps.Copy(byModule, host.NearLimits())
		}
	}
	if len(byModule) == 0 {
		return nil
	}
	installed, _ := list(ctx) // a node that is closing has nothing to report
	var all []kv.NearLimit
	for m, near := range byModule {
		at := slices.IndexFunc(installed, func(p kv.PluginInfo) bool { return isLoadedAs(p, m) && isInUse(p, installed) })
		if at < 0 || installed[at].Builtin {
			continue
		}
		for _, n := range near {
			n.Plugin = fmt.Sprintf("%s@%d", installed[at].Name, installed[at].Number)
			all = append(all, n)
		}
	}
	slices.SortFunc(all, func(a, b kv.NearLimit) int {
		return cmp.Or(cmp.Compare(a.Plugin, b.Plugin), cmp.Compare(a.Limit, b.Limit), b.Percent-a.Percent)
	})
	// A module is loaded once as a handler, and once for its functions.
	return slices.CompactFunc(all, func(a, b kv.NearLimit) bool { return a.Plugin == b.Plugin && a.Limit == b.Limit })
}

// isInUse reports whether a table runs the module, or whether it is the newest of its name, which functions run.
func isInUse(p kv.PluginInfo, installed []kv.PluginInfo) bool {
	newest := ""
	for _, other := range installed {
		if other.Name == p.Name {
			newest = other.SHA256
		}
	}
	return len(p.Tables)+len(p.Shadows) > 0 || p.SHA256 == newest
}

func isLoadedAs(p kv.PluginInfo, m *plugins.Module) bool {
	l, d := m.Limits(), plugins.DefaultLimits()
	hasSameFuel := l.Fuel == cmp.Or(p.Limits.Fuel, d.Fuel) && l.FuelPerByte == p.Limits.FuelPerByte
	hasSameMemory := l.MemoryBytes == cmp.Or(p.Limits.MemoryBytes, d.MemoryBytes) && l.MemoryPerByte == p.Limits.MemoryPerByte
	hasSameOutput := l.OutputBytes == cmp.Or(p.Limits.OutputBytes, d.OutputBytes)
	return p.SHA256 == m.Info().SHA256 && hasSameFuel && hasSameMemory && hasSameOutput
}
