package metrics

import (
	"context"

	"github.com/kvnode/kvnode/internal/sync/device/store"
	"github.com/kvnode/kvnode/readreplica"
)

// definePending defines the metrics of a device's own queue.
func definePending(define defineFunc) {
	define(gauge, "kvnode_pending_writes", "Writes that this device has not delivered yet.")
	define(gauge, "kvnode_pending_blocked_writes", "Pending writes of this device that need a person.")
	define(gauge, "kvnode_pending_needs_operator", "1 if the cluster refuses this device, it cannot store its data, or it hides another login's writes.")
	define(gauge, "kvnode_pending_bytes", "Size of this device's pending writes.")
	define(gauge, "kvnode_pending_max_bytes", "Size of the pending writes at which this device refuses further ones.")
	define(gauge, "kvnode_pending_age_seconds", "Age of this device's oldest pending write; 0 if there is none.")
}

// emitDevice emits the metrics of a device's queue and disk.
func emitDevice(emit emitFunc, device *readreplica.Replica, dir *store.Dir) {
	if s, err := device.Status(context.Background()); err == nil && s.ReadReplica.Pending != nil {
		p := s.ReadReplica.Pending
		emit("pending_writes", float64(p.Writes))
		emit("pending_blocked_writes", float64(p.Blocked))
		emit("pending_needs_operator", oneIf(s.ReadReplica.NeedsOperator || len(s.ReadReplica.Hidden) > 0))
		emit("pending_bytes", float64(p.Bytes))
		emit("pending_max_bytes", float64(p.MaxBytes))
		emit("pending_age_seconds", p.Age.Seconds())
	}
	emit("disc_works", oneIf(dir.Works()))
	emit("disc_bytes", float64(dir.Bytes()))
	emit("disc_free_bytes", float64(dir.FreeBytes()))
}
