package metrics

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/kvnode/kvnode/internal/base/logqueue"
	"github.com/kvnode/kvnode/internal/model/requeststats"
	"github.com/kvnode/kvnode/internal/node/security"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/internal/sync/device/store"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/readreplica"
)

// ReplicaParts are the parts of a read replica.
type ReplicaParts struct {
	Copy        *readreplica.Replica
	LogQueue    *logqueue.Queue
	Credentials *security.Credentials
	HTTP        *httpserver.Server
	MaxBytes    int64
	IsExposed   bool
	// Dir is nil unless the replica is a device.
	Dir *store.Dir
}

// Replica is the Prometheus collector of a read replica. It shares the metrics of HTTP, logs and
// certificates with a node.
type Replica struct {
	set

	parts ReplicaParts
}

// NewReplica returns the metrics of a read replica. They count events and requests at once, and can be
// scraped after Register.
func NewReplica(kindOf func(table string) requeststats.Kind) *Replica {
	m := &Replica{set: newSet(replicaEvents(), kindOf)}
	defineReplica(m.families.define)
	return m
}

// Register connects the metrics to the replica's parts, and registers them with shared if that is not nil.
func (m *Replica) Register(parts ReplicaParts, shared prometheus.Registerer) error {
	m.parts = parts
	return m.register(m, shared)
}

// Count counts an event.
func (m *Replica) Count(e readreplica.Event) { m.events.WithLabelValues(string(e.Kind)).Inc() }

// Collect implements prometheus.Collector.
func (m *Replica) Collect(ch chan<- prometheus.Metric) {
	r, emit := &m.parts, m.startScrape(ch)
	f := follower.Of(r.Copy)
	snapshot, staleness := f.Snapshot(), math.Inf(1)
	if known := r.Copy.Staleness(); known != kv.Forever {
		staleness = known.Seconds()
	}
	emit("replica_connected", oneIf(snapshot.Core != follower.Core{}))
	emit("replica_staleness_seconds", staleness)
	emit("replica_max_bytes", float64(r.MaxBytes))
	emit("replica_late_writes_total", float64(f.NumLateWrites()))
	for _, t := range snapshot.Copies() {
		emit("replica_table_keys", float64(t.Keys), t.Name)
		emit("replica_table_bytes", float64(t.Bytes), t.Name)
	}
	if r.Dir != nil {
		emitDevice(emit, r.Copy, r.Dir)
	}
	emit("ready", oneIf(r.Copy.Ready()))
	emit("exposed", oneIf(r.IsExposed))
	emit("log_dropped_lines_total", float64(r.LogQueue.Dropped()))
	emitCredentials(emit, r.Credentials)
	emitHTTP(emit, r.HTTP)
}
