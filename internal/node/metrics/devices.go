package metrics

import (
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/node/registry"
	"github.com/kvnode/kvnode/kv"
)

// defineDevices defines what a node reports about the devices of the whole cluster. No label names a
// device, since there may be thousands.
func defineDevices(define defineFunc) {
	define(gauge, "kvnode_devices", "Devices that the cluster knows, as in 'kvnode cluster replicas'; absent without any.", "state")
	define(gauge, "kvnode_devices_unheard", "Devices that no node has heard for longer than 1h, 1d or 7d.", "over")
	define(gauge, "kvnode_devices_pending_writes", "Writes that devices had pending when they were last heard.", "state")
	define(gauge, "kvnode_devices_blocked_writes", "Writes that devices had blocked when they were last heard.", "state")
	define(gauge, "kvnode_receipt_bytes", "Estimated memory of the receipts by which a table recognizes the repeated writes of devices.", "table")
}

func emitDevices(emit emitFunc, e *engine.Engine, heard *registry.Registry) {
	for _, t := range engine.SummarizeReceipts(e) {
		emit("receipt_bytes", float64(t.Bytes), t.Table)
	}
	labels, silences := []string{"1h", "1d", "7d"}, []time.Duration{time.Hour, 24 * time.Hour, 7 * 24 * time.Hour}
	var totals registry.Totals
	now := e.Time()
	engine.ViewWriters(e, func(w push.Writers) { totals = heard.Totals(w, now, silences) })
	if totals.IsEmpty() {
		return
	}
	for _, state := range []kv.ReadReplicaState{kv.ReadReplicaCopying, kv.ReadReplicaFollowing, kv.ReadReplicaSilent, kv.ReadReplicaOffline} {
		sum := totals.ByState[state]
		emit("devices", float64(sum.Devices), string(state))
		emit("devices_pending_writes", float64(sum.Writes), string(state))
		emit("devices_blocked_writes", float64(sum.Blocked), string(state))
	}
	for i, label := range labels {
		emit("devices_unheard", float64(totals.Unheard[i]), label)
	}
}
