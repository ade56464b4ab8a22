package kvnode

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/kvnode/kvnode/internal/feed/follower"
	"github.com/kvnode/kvnode/kv"
)

// replicaMetrics is the Prometheus collector of a read replica. It shares the metrics of HTTP, logs
// and certificates with a node.
type replicaMetrics struct {
	metricSet

	replica *Replica
}

func newReplicaMetrics(r *Replica) *replicaMetrics {
	const gauge, counter = prometheus.GaugeValue, prometheus.CounterValue
	m := &replicaMetrics{metricSet: newMetricSet("kvnode_replica_events_total", "Events of a read replica, by kind.", r.kindOf), replica: r}
	define := m.families.define
	define(gauge, "kvnode_replica_connected", "Whether the replica is connected to a node of the cluster.")
	define(gauge, "kvnode_replica_staleness_seconds", "How long ago all copies were last known to be up to date; +Inf if never.")
	define(gauge, "kvnode_replica_table_bytes", "Estimated memory of a table's copy.", "table")
	define(gauge, "kvnode_replica_table_keys", "Keys in a table's copy.", "table")
	define(gauge, "kvnode_replica_max_bytes", "The limit on the memory of all copies.")
	define(counter, "kvnode_replica_late_writes_total", "Forwarded writes that the replica answered before its own copy was known to have them.")
	return m
}

// Collect implements prometheus.Collector.
func (m *replicaMetrics) Collect(ch chan<- prometheus.Metric) {
	r, emit := m.replica, m.startScrape(ch)
	snapshot, staleness := r.follower.Snapshot(), math.Inf(1)
	if known := r.Staleness(); known != kv.Forever {
		staleness = known.Seconds()
	}
	emit("replica_connected", oneIf(snapshot.Core != follower.Core{}))
	emit("replica_staleness_seconds", staleness)
	emit("replica_max_bytes", float64(r.cfg.MaxBytes))
	emit("replica_late_writes_total", float64(r.follower.NumLateWrites()))
	for _, t := range snapshot.Copies() {
		emit("replica_table_keys", float64(t.Keys), t.Name)
		emit("replica_table_bytes", float64(t.Bytes), t.Name)
	}
	emit("ready", oneIf(r.Ready()))
	emit("exposed", oneIf(r.isExposed()))
	emit("log_dropped_lines_total", float64(r.logQueue.Dropped()))
	emitCertificates(emit, r.credentials)
	emitHTTP(emit, httpCounters(r.server), r.server)
}
