package health

import (
	"fmt"

	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/kv"
)

// noteNearLimits warns before the calls of a plugin reach one of its limits.
func (h *Member) noteNearLimits(all []kv.NearLimit) {
	for _, n := range all {
		effect, settings := "calls fail", n.Limit
		switch n.Limit {
		case pluginlimits.Fuel:
			effect, settings = "it traps", "fuel or fuel_per_byte"
		case pluginlimits.Memory:
			effect, settings = "it traps", "memory_bytes or memory_per_byte"
		case pluginlimits.ValueSize:
			effect = "the tables that run it refuse writes"
		}
		h.warn(fmt.Sprintf("a call of plugin %s has reached %d%% of its %s limit, beyond which %s: raise %s in its kvnode.json, "+
			"then build it, run 'kvnode plugin check --write-limits', and install and activate it", n.Plugin, n.Percent, n.Limit, effect, settings))
	}
}

// notePostponedWrites warns of tables whose check cannot run. That is no problem of the member, and must not stop a rollout.
func (h *Member) notePostponedWrites(tables []string) {
	for _, table := range tables {
		h.warn(fmt.Sprintf("table %s takes no writes, because its plugin checks them, and is disabled or missing: "+
			"run 'kvnode plugin install --activate %[1]s' with a working one", table))
	}
}
