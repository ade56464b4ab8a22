package metrics

import (
	"context"
	"slices"
	"time"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/features/redis/largekeys"
	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/internal/node/datadir"
	"github.com/kvnode/kvnode/internal/node/router/contentkind"
	"github.com/kvnode/kvnode/internal/node/router/strongkind"
	"github.com/kvnode/kvnode/internal/node/runner"
	"github.com/kvnode/kvnode/internal/node/security"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/internal/server/redisserver"
	"github.com/kvnode/kvnode/internal/sync/feed/publisher"
	"github.com/kvnode/kvnode/kv"
)

// emitFunc emits one value of a metric. The name is without the prefix kvnode_.
type emitFunc func(name string, value float64, labels ...string)

func oneIf(is bool) float64 {
	if is {
		return 1
	}
	return 0
}

func emitBus(emit emitFunc, traffic bus.Stats, b *bus.NATS) {
	emit("network_up", oneIf(b.Health() == nil))
	emit("routes_encrypted", oneIf(b.Security() == bus.SecurityTLS))
	for lane, name := range [bus.NumLanes]string{bus.LaneControl: "control", bus.LaneBulk: "bulk"} {
		s := traffic[lane]
		emit("bus_sent_frames_total", float64(s.Sent), name)
		emit("bus_sent_bytes_total", float64(s.SentBytes), name)
		emit("bus_received_frames_total", float64(s.Received), name)
		emit("bus_received_bytes_total", float64(s.ReceivedBytes), name)
		emit("bus_dropped_frames_total", float64(s.Dropped), name)
	}
	emit("bus_held_bytes", float64(b.Held()))
}

func emitCredentials(emit emitFunc, c *security.Credentials) {
	for use, expiry := range c.Expiries() {
		emit("certificate_expiry_timestamp_seconds", float64(expiry.Unix()), use)
	}
	numFailing := map[kv.IssuerKeys]float64{kv.IssuerKeysOld: 0, kv.IssuerKeysNone: 0, kv.IssuerKeysEmpty: 0}
	for _, keys := range c.Users.FailingIssuers() {
		numFailing[keys]++
	}
	for keys, n := range numFailing {
		emit("issuers_failing", n, string(keys))
	}
}

func emitHTTP(emit emitFunc, from *httpserver.Server) {
	if from == nil {
		emit("overloaded_total", 0, "request")
		return
	}
	l := from.Load()
	emit("overloaded_total", float64(l.Refused), "request")
	emit("http_denied_total", float64(l.Unauthenticated), "unauthenticated")
	emit("http_denied_total", float64(l.Forbidden), "forbidden")
	emit("http_denied_total", float64(l.Throttled), "too_many_requests")
	for limit, n := range from.EndUserRefusals() {
		emit("end_user_refusals_total", float64(n), limit)
	}
	emit("http_connections", float64(l.Connections))
	emit("http_requests", float64(l.Requests))
	emit("http_body_bytes", float64(l.BodyBytes))
	emit("http_stream_bytes", float64(l.StreamBytes))
}

func emitEngine(emit emitFunc, s engine.Stats) {
	for _, t := range s.Tables {
		emit("table_keys", float64(t.Keys), t.Name)
		emit("table_bytes", float64(t.Bytes), t.Name)
		var indexBytes float64
		for _, x := range t.Indexes {
			indexBytes += float64(x.Bytes)
		}
		emit("table_index_bytes", indexBytes, t.Name)
		emit("table_conflicts", float64(t.Conflicts), t.Name)
		emit("table_unresolved_keys", float64(s.Unresolved[t.Name]), t.Name)
		emit("table_unstable_mutations", float64(t.Unstable), t.Name)
		emitTableCounts(emit, t)
	}
	emit("quarantines", float64(s.Quarantines))
	emitRuns(emit, s.Runs)
	emit("shadow_runs_total", float64(s.ShadowEqual), "equal")
	emit("shadow_runs_total", float64(s.ShadowDifferent), "different")
	emit("repairs_total", float64(s.RepairsByLog), "log")
	emit("repairs_total", float64(s.RepairsByFull), "full")
	emit("repair_bytes_total", float64(s.RepairBytes))
	emit("patched_bytes_total", float64(s.PatchedBytes))
	emit("patches_missed_total", float64(s.MissedPatches))
	emit("window_bytes", float64(s.Unconfirmed))
	emit("members_behind", float64(s.Behind))
	emit("conditions_atomic", oneIf(!s.NotAtomic))
	emit("queue_bytes", float64(s.Waiting))
	emit("late_bytes", float64(s.LateBytes))
	emit("history_bytes", float64(s.HistoryBytes))
	emit("history_limit_bytes", float64(s.HistoryLimit))
	emit("watchers", float64(s.Watchers))
	emit("overloaded_total", float64(s.Refused), "write")
	emit("overloaded_total", float64(s.WatchersOverloaded), "watch")
}

func emitChecks(emit emitFunc, e *engine.Engine) {
	for _, outcome := range []writecheck.Outcome{writecheck.Accepted, writecheck.Refused, writecheck.Trapped, writecheck.Postponed} {
		emit("write_checks_total", float64(e.NumChecked(outcome)), string(outcome))
	}
}

func emitDisk(emit emitFunc, dir *datadir.Dir) {
	s, hasStore := dir.Stats()
	if hasStore {
		emit("disc_works", oneIf(s.IsUpToDate))
	}
	if s.IsOpen {
		emit("disc_bytes", float64(s.Bytes))
		emit("disc_free_bytes", float64(s.FreeBytes))
	}
}

func emitRuns(emit emitFunc, r kv.RunStats) {
	for outcome, n := range map[string]uint64{
		"value": r.Values, "delete": r.Deletes, "keep": r.Keeps, "error": r.Errors, "trap": r.Traps, "failure": r.Failures,
	} {
		emit("handler_runs_total", float64(n), outcome)
	}
	emit("handler_fuel_total", float64(r.Fuel))
	emit("handler_seconds_total", r.Took.Seconds())
}

func emitJournal(emit emitFunc, s engine.JournalStats, tables []kv.TableInfo) {
	emit("journal_bytes", float64(s.DiskBytes))
	emit("journal_evicted_total", float64(s.Evicted))
	for _, t := range tables {
		emit("table_overlaps_total", float64(s.Overlaps[t.Name]), t.Name)
	}
}

func emitFunctions(emit emitFunc, s runner.Stats) {
	emit("function_waiting_calls", float64(s.Waiting))
	emit("function_module_bytes", float64(s.LoadedBytes))
	for _, f := range s.Functions {
		for outcome, n := range map[string]uint64{"reply": f.Replies, "refusal": f.Refusals, "trap": f.Traps, "failure": f.Failures} {
			emit("function_runs_total", float64(n), f.Plugin, string(f.Kind), outcome)
		}
		emit("function_fuel_total", float64(f.Fuel), f.Plugin, string(f.Kind))
		emit("function_seconds_total", f.Took.Seconds(), f.Plugin, string(f.Kind))
	}
}

func emitJobs(emit emitFunc, s strongkind.JobStats) {
	emit("jobs_running", float64(s.Running))
	emit("job_remaining_keys", float64(s.RemainingKeys))
	emit("jobs_finished_total", float64(s.Done), string(kv.JobDone))
	emit("jobs_finished_total", float64(s.Failed), string(kv.JobFailed))
}

func emitStrong(emit emitFunc, s strongkind.Stats) {
	emit("leader_changes_total", float64(s.MainElections), "main")
	emit("leader_changes_total", float64(s.ShardElections), "shard")
	for _, t := range s.Tables {
		emit("strong_table_keys", float64(t.Keys), t.Name)
		emit("strong_table_bytes", float64(t.Bytes), t.Name)
	}
	if r := s.Receipts; r != nil {
		emit("strong_receipt_bytes", float64(r.Bytes), "outcomes")
		emit("strong_receipt_bytes", float64(r.ResultBytes), "results")
		emit("strong_receipt_budget_bytes", float64(r.BudgetBytes))
		emit("strong_receipts_shortened_total", float64(r.NumOmitted))
	}
}

func emitShards(emit emitFunc, s strongkind.ShardStats) {
	emit("shard_copies", float64(s.Copies))
	emit("shard_leaderships", float64(s.Leaderships))
	emit("shard_merges_total", float64(s.Merges))
	emit("shard_moves_total", float64(s.Moves))
	emit("shard_splits_total", float64(s.Splits))
	emit("shards", float64(s.Shards))
	emit("shards_at_risk", float64(s.AtRisk))
	emit("shards_unavailable", float64(s.Unavailable))
}

func emitMembers(emit emitFunc, i *Incarnation, missingLinks [][2]string) {
	members, err := i.Engine.Members(context.Background())
	if err != nil {
		return
	}
	connected, overdue := 0, 0.0
	for _, member := range members {
		overdue += oneIf(member.Overdue)
		if member.Connected {
			connected++
		}
	}
	emit("members", float64(len(members)), "known")
	emit("members", float64(connected), "connected")
	emit("members_overdue", overdue)
	emit("members_with_other_users", float64(len(i.UserCheck.Mismatches(members))))
	emitFullMembers(emit, members)
	emitLinks(emit, members, missingLinks)
	emit("ready", oneIf(i.Content.Ready()))
}

// emitLinks emits the state of this node's own links.
func emitLinks(emit emitFunc, members []kv.Member, missing [][2]string) {
	self := members[slices.IndexFunc(members, func(m kv.Member) bool { return m.Self })].Name
	for _, m := range members {
		emit("link_missing", oneIf(slices.Contains(missing, [2]string{min(self, m.Name), max(self, m.Name)})), m.Name)
	}
}

func emitMemory(emit emitFunc, s *kv.MemoryStatus, numRefused uint64) {
	emit("memory_limit_bytes", float64(s.Limit))
	emit("memory_data_limit_bytes", float64(s.DataLimit))
	emit("memory_data_bytes", float64(s.DataBytes))
	emit("memory_evictable_bytes", float64(s.EvictableBytes))
	emit("memory_refusals_total", float64(numRefused))
	var scratch kv.ScratchStatus
	if s.Scratch != nil {
		scratch = *s.Scratch
	}
	emit("scratch_values", float64(scratch.Values))
	emit("scratch_bytes", float64(scratch.Bytes))
	emit("scratch_reads_total", float64(scratch.Reads))
	emit("scratch_blocking_reads_total", float64(scratch.BlockingReads))
	emit("scratch_failures_total", float64(scratch.Failures))
	for use, bytes := range s.Uses {
		emit("memory_used_bytes", float64(bytes), use)
	}
}

func emitFullMembers(emit emitFunc, members []kv.Member) {
	var full, exhausted float64
	for _, m := range members {
		full, exhausted = full+oneIf(m.MemoryFull), exhausted+oneIf(m.MemoryExhausted)
	}
	emit("members_memory_full", full)
	emit("members_memory_exhausted", exhausted)
}

func emitTableCounts(emit emitFunc, t kv.TableInfo) {
	emit("table_evicted_total", float64(t.Counts.Evicted), t.Name)
	emit("table_expired_total", float64(t.Counts.Expired), t.Name)
	emit("table_hits_total", float64(t.Counts.Hits), t.Name)
	emit("table_misses_total", float64(t.Counts.Misses), t.Name)
	emit("table_routine_merges_total", float64(t.Counts.RoutineMerges), t.Name)
}

func emitRedis(emit emitFunc, from *redisserver.Server, large *largekeys.Tracker) {
	var s redisserver.Stats
	if from != nil {
		s = from.Stats()
	}
	emit("redis_buffered_bytes", float64(s.BufferedBytes))
	emit("redis_commands_total", float64(s.Commands))
	emit("redis_connections", float64(s.Connections))
	emit("redis_dropped_connections_total", float64(s.Dropped))
	emit("redis_failures_total", float64(s.Unavailable), "unavailable")
	emit("redis_failures_total", float64(s.InDoubt), "indoubt")
	emit("redis_failures_total", float64(s.OutOfMemory), "oom")
	versions, bytes := large.Counts()
	emit("redis_large_writes_total", float64(versions))
	emit("redis_large_written_bytes_total", float64(bytes))
}

func emitFeed(emit emitFunc, m *publisher.Metrics) {
	emit("feeds", float64(m.Feeds.Load()))
	emit("feed_buffer_bytes", float64(m.RingBytes.Load()))
	emit("feed_sent_bytes_total", float64(m.SentBytes.Load()))
	emit("feed_overruns_total", float64(m.Overruns.Load()))
	emit("feed_catch_ups_total", float64(m.Resumes.Load()), "resume")
	emit("feed_catch_ups_total", float64(m.FullCopies.Load()), "full")
}

// emitContent emits nothing in a cluster without content tables.
func emitContent(emit emitFunc, k *contentkind.Kind, i *Incarnation) {
	s := i.Content.Status()
	if s == nil {
		return
	}
	if s.Collected.IsZero() {
		s.Collected = i.Content.Started
	}
	emit("content_chunks", float64(s.Chunks))
	emit("content_bytes", float64(s.Bytes))
	emit("content_garbage_bytes", float64(s.GarbageBytes))
	emit("content_missing_chunks", float64(s.Missing+s.Unplaced))
	emit("content_full", oneIf(s.Full))
	emit("content_collection_age_seconds", time.Since(s.Collected).Seconds())
	members, _ := i.Engine.Members(context.Background()) // it never fails
	for _, m := range slices.CompactFunc(members, func(a, b kv.Member) bool { return a.Name == b.Name }) {
		emit("content_collection_blocked", oneIf(slices.Contains(s.BlockedBy, m.Name)), m.Name)
	}
	emit("content_collected_bytes_total", float64(k.Counters.CollectedBytes.Load()))
	emit("content_repaired_chunks_total", float64(k.Counters.RepairedChunks.Load()))
	emit("content_scrubbed_bytes_total", float64(k.Counters.ScrubbedBytes.Load()))
	emit("content_damaged_chunks_total", float64(k.DamagedChunks.Load()))
}
