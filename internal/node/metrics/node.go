package metrics

import (
	"context"
	"strings"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/logqueue"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/features/redis/largekeys"
	"github.com/kvnode/kvnode/internal/model/requeststats"
	"github.com/kvnode/kvnode/internal/node/datadir"
	"github.com/kvnode/kvnode/internal/node/registry"
	"github.com/kvnode/kvnode/internal/node/router/contentkind"
	"github.com/kvnode/kvnode/internal/node/router/strongkind"
	"github.com/kvnode/kvnode/internal/node/runner"
	"github.com/kvnode/kvnode/internal/node/security"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/internal/server/redisserver"
	"github.com/kvnode/kvnode/internal/sync/feed/publisher"
	"github.com/kvnode/kvnode/internal/users/quota"
	"github.com/kvnode/kvnode/kv"
)

// NodeParts are the parts of a node that outlive its incarnations.
type NodeParts struct {
	Quota       quota.Node
	LogQueue    *logqueue.Queue
	Memory      *memlimit.Limit
	Dir         *datadir.Dir
	Credentials *security.Credentials
	Functions   *runner.Runner
	Strong      StrongTables
	Content     *contentkind.Kind
	// Redis is nil if the node serves no Redis clients.
	Redis     *redisserver.Server
	LargeKeys *largekeys.Tracker
	// IsStatusOK is the result of GET /statusz.
	IsStatusOK func(context.Context) bool
	// KindOf returns a table's kind, for the labels of requests. It must not wait.
	KindOf func(table string) requeststats.Kind
	// Incarnation returns the number of restarts, and the running incarnation, or nil during a restart.
	Incarnation func() (restarts int, now *Incarnation)
}

// StrongTables reports on the strong and the sharded tables.
type StrongTables interface {
	Stats(ctx context.Context) strongkind.Stats
	JobStats(ctx context.Context) strongkind.JobStats
	ShardStats() strongkind.ShardStats
	Health(ctx context.Context) *kv.ReplicaStatus
}

// Incarnation is what a node can report only while an incarnation is running.
type Incarnation struct {
	Bus       *bus.NATS
	Engine    *engine.Engine
	Content   *contentkind.Link
	UserCheck *security.UserCheck
	Replicas  *registry.Registry
	// HTTP is nil if the node has no HTTP API.
	HTTP *httpserver.Server
	// Traffic includes that of the earlier incarnations, so that the counters never go down.
	Traffic   bus.Stats
	Memory    *kv.MemoryStatus
	IsExposed bool
}

// Node is the Prometheus collector of one node. The names of tables, plugins and backups are the only label
// values that clients can choose.
type Node struct {
	set

	// Feed is for the node's publishers to add to.
	Feed publisher.Metrics

	parts         NodeParts
	traps, alarms atomic.Uint64
}

var _ prometheus.Collector = (*Node)(nil)

// NewNode returns the metrics of a node, and registers them with shared if that is not nil.
func NewNode(parts NodeParts, shared prometheus.Registerer) (*Node, error) {
	m := &Node{set: newSet(nodeEvents(), parts.KindOf), parts: parts}
	return m, m.register(m, shared)
}

// Count counts an event.
func (m *Node) Count(e engine.Event) {
	m.events.WithLabelValues(kindLabel(e.Kind)).Inc()
	switch e.Kind { //nolint:exhaustive // the others have no metric of their own
	case engine.EventTrap:
		m.traps.Add(1)
	case engine.EventAlarm, engine.EventCorrupt, engine.EventDiverged, engine.EventDisputed, engine.EventCorruptionUnrepaired, engine.EventImpure:
		m.alarms.Add(1)
	}
}

// kindLabel returns the part of a kind before its colon, in snake case. The findings of the
// self-audit have labels of their own.
func kindLabel(k engine.EventKind) string {
	switch k { //nolint:exhaustive // the others follow the rule
	case engine.EventCorrupt:
		return "audit_corrupt"
	case engine.EventDiverged:
		return "audit_diverged"
	case engine.EventCorruptionRepaired:
		return "audit_mended"
	case engine.EventDisputed:
		return "audit_disputed"
	case engine.EventCorruptionUnrepaired:
		return "audit_unmended"
	}
	label, _, _ := strings.Cut(string(k), ":")
	return strings.ReplaceAll(label, " ", "_")
}

// Collect implements prometheus.Collector. During a restart in place it emits only the metrics that
// outlive incarnations.
func (m *Node) Collect(ch chan<- prometheus.Metric) {
	n, emit := &m.parts, m.startScrape(ch)
	restarts, now := n.Incarnation()
	emit("restarts_total", float64(restarts))
	emit("log_dropped_lines_total", float64(n.LogQueue.Dropped()))
	emit("traps_total", float64(m.traps.Load()))
	emit("alarms_total", float64(m.alarms.Load()))
	emitFunctions(emit, n.Functions.Stats())
	emitJobs(emit, n.Strong.JobStats(context.Background()))
	emitShards(emit, n.Strong.ShardStats())
	emitStrong(emit, n.Strong.Stats(context.Background()))
	emitFeed(emit, &m.Feed)
	emitRedis(emit, n.Redis, n.LargeKeys)
	emitCredentials(emit, n.Credentials)
	if h := n.Strong.Health(kv.WithCallOptions(context.Background(), kv.CallOptions{Local: true})); h != nil { // a scrape must not wait for a quorum
		emit("consistent_up", oneIf(h.Problem == ""))
		emit("consistent_version", float64(h.Version))
	}
	emit("status_ok", oneIf(n.IsStatusOK(context.Background())))
	if now == nil {
		emit("ready", 0)
		return
	}
	emitContent(emit, n.Content, now)
	emitBus(emit, now.Traffic, now.Bus)
	emitHTTP(emit, now.HTTP)
	emit("exposed", oneIf(now.IsExposed))
	stats := now.Engine.Stats()
	emitEngine(emit, stats)
	emitChecks(emit, now.Engine)
	emitJournal(emit, now.Engine.JournalStats(), stats.Tables)
	emitMembers(emit, now, stats.MissingLinks)
	emitDevices(emit, now.Engine, now.Replicas)
	emitSites(emit, now.Engine.Sites())
	emitMemory(emit, now.Memory, n.Memory.NumRefused())
	emit("end_user_room_used_ratio", float64(n.Quota.MemoryRoom().Percent())/100, "memory")
	emit("end_user_room_used_ratio", float64(n.Quota.ChunkRoom().Percent())/100, "content")
	emitDisk(emit, n.Dir)
	for _, b := range now.Engine.Backups() {
		emit("backup_behind_seconds", b.Behind.Seconds(), b.Destination)
		emit("backup_silence_seconds", b.Silence.Seconds(), b.Destination)
	}
}
