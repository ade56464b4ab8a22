package metrics

import (
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

const gauge, counter = prometheus.GaugeValue, prometheus.CounterValue

// Family describes a metric.
type Family struct {
	// Type is gauge, counter or histogram.
	Name, Type, Help string
	Labels           []string
}

// Families returns the metrics of nodes and of read replicas, sorted by name.
func Families() []Family {
	all := []Family{nodeEvents(), replicaEvents(), requestTotals(), requestDurations()}
	define := func(kind prometheus.ValueType, name, help string, labels ...string) {
		all = append(all, Family{Name: name, Type: strings.ToLower(kind.ToDTO().String()), Help: help, Labels: labels})
	}
	defineNode(define)
	defineReplica(define)
	slices.SortFunc(all, func(a, b Family) int { return strings.Compare(a.Name, b.Name) })
	return all
}

func (f Family) desc() *prometheus.Desc { return prometheus.NewDesc(f.Name, f.Help, f.Labels, nil) }

func nodeEvents() Family {
	const help = "Events at this node, by kind, such as member_up or handler_trapped. The kinds audit_* mean that data in memory " +
		"was corrupted or differed between nodes; the nodes repair that, but please report it."
	return Family{"kvnode_events_total", "counter", help, []string{"kind"}}
}

func replicaEvents() Family {
	return Family{"kvnode_replica_events_total", "counter", "Events of a read replica, by kind.", []string{"kind"}}
}

func requestTotals() Family {
	const help = "HTTP requests and Redis commands that were answered, without Go calls on an embedded node. " +
		"The route is a method and a path of the API, redis, or other. The kind is that of the table in the path: eventual, strong, " +
		"sharded, content or none. The status is 2xx to 5xx, and 4xx if the client has hung up."
	return Family{"kvnode_requests_total", "counter", help, []string{"route", "kind", "status"}}
}

func requestDurations() Family {
	const help = "Time from a request's headers to the start of its response, or from the arrival of a Redis command to its reply."
	return Family{"kvnode_request_duration_seconds", "histogram", help, []string{"route", "kind"}}
}

// defineFunc defines a metric whose values are read during a scrape.
type defineFunc func(kind prometheus.ValueType, name, help string, labels ...string)

// defineNode defines the metrics of a node.
func defineNode(define defineFunc) {
	define(gauge, "kvnode_ready", "Whether the node has caught up with its peers and serves from its own data.")
	define(gauge, "kvnode_members", "Members of the cluster, this one included: all that are known, and those that are connected.", "state")
	define(gauge, "kvnode_link_missing", "Whether this node is not connected to a member that one of its peers reaches.", "member")
	define(gauge, "kvnode_conditions_atomic", "0 while every candidate for home node misses a link, so that conditions and counters are not atomic.")
	define(gauge, "kvnode_network_up", "Whether the node can send messages: 0 while its external NATS is down or rejects them.")
	define(counter, "kvnode_restarts_total", "Restarts of the node within its process.")
	define(counter, "kvnode_log_dropped_lines_total", "Log lines that were dropped because the log was blocked or failed.")
	define(counter, "kvnode_traps_total", "Traps of handlers at this node.")
	define(counter, "kvnode_alarms_total", "Problems that need an operator's attention, such as a failed disk, corrupt data or a handler that depends on earlier calls. The log describes each.")
	define(counter, "kvnode_handler_runs_total", "Runs of handlers at this node, by outcome: value, delete, keep, error, trap or failure.", "outcome")
	define(counter, "kvnode_handler_fuel_total", "Fuel that handlers used at this node.")
	define(counter, "kvnode_handler_seconds_total", "Time that runs of handlers took at this node.")
	define(counter, "kvnode_shadow_runs_total", "Conflicts that this node has compared, by whether the result of the shadow handler was equal or different.", "outcome")
	define(counter, "kvnode_write_checks_total", "Writes that a plugin's check at this node has accepted, refused or trapped on, or that were postponed because it could not run.", "outcome")
	define(gauge, "kvnode_status_ok", "Whether GET /statusz succeeds: users can save, no data is lost, and no continuous backup is behind.")
	define(gauge, "kvnode_backup_behind_seconds", "How far a continuous backup is behind, give or take 30 seconds.", "destination")
	define(gauge, "kvnode_backup_silence_seconds", "Time since a continuous backup has reported, give or take 30 seconds.", "destination")
	define(gauge, "kvnode_quarantines", "Conflicts on which a handler trapped, and on which it is not run again.")
	define(gauge, "kvnode_end_user_room_used_ratio", "How full the memory for data, or the store for content, is. From 0.75 only small prefixes of end users can grow, and from 0.9 none.", "resource")
	define(gauge, "kvnode_table_keys", "Keys of a table that is not strong.", "table")
	define(gauge, "kvnode_table_bytes", "Bytes of a table's keys and values.", "table")
	define(gauge, "kvnode_table_index_bytes", "Estimate of the memory that an eventual table's indexes take.", "table")
	define(gauge, "kvnode_table_conflicts", "Keys of a table that have siblings.", "table")
	define(gauge, "kvnode_table_unresolved_keys", "Keys of a table that its handler has failed to resolve: it returned an error, trapped or is disabled.", "table")
	define(gauge, "kvnode_table_unstable_mutations", "Writes to a table that at least one member has not confirmed yet.", "table")
	define(counter, "kvnode_repairs_total", "Partitions brought up to date by a transfer: incremental (log) or full.", "kind")
	define(counter, "kvnode_repair_bytes_total", "Bytes received from other nodes to repair eventual tables.")
	define(counter, "kvnode_patched_bytes_total", "Bytes of values that have arrived from other nodes as patches, counted whole.")
	define(counter, "kvnode_patches_missed_total", "Edits from other nodes whose patches had to wait for an earlier version, or for a repair.")
	define(gauge, "kvnode_window_bytes", "Bytes of mutations sent but not yet confirmed, for the member with the largest backlog.")
	define(gauge, "kvnode_members_overdue", "Members that have been absent for longer than 24 hours, or than --forget-after, and have not been forgotten.")
	define(gauge, "kvnode_members_behind", "Members that do not keep up with the mutations, and get what they miss by repair.")
	define(gauge, "kvnode_queue_bytes", "Bytes written at this node that wait to be sent to other nodes.")
	define(gauge, "kvnode_watchers", "Open watches.")
	define(counter, "kvnode_overloaded_total", "Operations that failed because the node was overloaded: write, request (over HTTP) or watch.", "what")
	define(gauge, "kvnode_consistent_up", "Whether the node has a working replica of the strong tables and knows their leader; absent without such tables.")
	define(gauge, "kvnode_consistent_version", "Version of the node's replica of the strong tables.")
	define(counter, "kvnode_leader_changes_total", "Times that this node has become the leader of the main shard, or of another shard.", "group")
	define(gauge, "kvnode_strong_table_keys", "Keys of a strong table, in all its shards.", "table")
	define(gauge, "kvnode_strong_table_bytes", "Bytes of a strong table's keys and values, in all its shards.", "table")
	define(gauge, "kvnode_strong_receipt_bytes", "Bytes that are stored for the idempotency keys of unsharded strong tables: outcomes, and results that are stored apart.", "part")
	define(gauge, "kvnode_strong_receipt_budget_bytes", "Bytes that the results may take, within outcomes or apart.")
	define(counter, "kvnode_strong_receipts_shortened_total", "Writes at this node whose result was not stored for a retry, for lack of room.")
	defineMerges(define)
	defineMemory(define)
	defineBus(define)
	defineSites(define)
	defineDisk(define)
	defineFunctions(define)
	defineJobs(define)
	defineShards(define)
	defineAccess(define)
	defineFeed(define)
	defineContent(define)
	defineRedis(define)
}

// defineMerges defines the metrics of what is kept for merging.
func defineMerges(define defineFunc) {
	define(gauge, "kvnode_late_bytes", "Bytes of overwritten values that are remembered for writes which build on an old read.")
	define(gauge, "kvnode_history_bytes", "Bytes of edits that three-way tables keep for merging.")
	define(gauge, "kvnode_history_limit_bytes", "Bound on kvnode_history_bytes, beyond which edits are discarded and merges can fail.")
	define(counter, "kvnode_table_overlaps_total", "Places at which a table's handler had to choose between changes, and writes that discarded unresolved siblings, in the conflicts of which this node was the merger.", "table")
	define(gauge, "kvnode_journal_bytes", "Bytes that the conflict journal takes on disk.")
	define(counter, "kvnode_journal_evicted_total", "Conflicts with overlaps that the journal has evicted, for lack of room or for their age.")
}

// defineBus defines the metrics of the network between nodes.
func defineBus(define defineFunc) {
	define(counter, "kvnode_bus_sent_frames_total", "Frames handed to the network, by lane: control or bulk. A broadcast counts once.", "lane")
	define(counter, "kvnode_bus_sent_bytes_total", "Bytes of the frames handed to the network.", "lane")
	define(counter, "kvnode_bus_received_frames_total", "Frames received from the network.", "lane")
	define(counter, "kvnode_bus_received_bytes_total", "Bytes of the frames received from the network.", "lane")
	define(counter, "kvnode_bus_dropped_frames_total", "Frames dropped on arrival because they were malformed or incomplete, or the buffer was full.", "lane")
	define(gauge, "kvnode_bus_held_bytes", "Bytes of messages that are queued for other nodes, or received but not yet processed.")
}

// defineDisk defines the metrics of the data directory.
func defineDisk(define defineFunc) {
	define(gauge, "kvnode_disc_works", "Whether the node's disk accepts writes; absent without a data directory.")
	define(gauge, "kvnode_disc_bytes", "Bytes that tables and the catalogue take on disk.")
	define(gauge, "kvnode_disc_free_bytes", "Free bytes on the disk of the data directory.")
}

// defineFunctions defines the metrics of plugins' functions.
func defineFunctions(define defineFunc) {
	define(counter, "kvnode_function_fuel_total", "Fuel that functions used at this node.", "plugin", "function")
	define(gauge, "kvnode_function_module_bytes", "Estimated memory of the modules that are loaded for functions.")
	define(counter, "kvnode_function_runs_total", "Runs of a command or query at this node, by outcome: reply, refusal, trap or failure. One call may need several.", "plugin", "function", "outcome")
	define(counter, "kvnode_function_seconds_total", "Time that runs of functions took at this node, without waiting.", "plugin", "function")
	define(gauge, "kvnode_function_waiting_calls", "Function calls that wait for a processor, or for their module to be compiled.")
}

// defineJobs defines the metrics of index builds and transforms.
func defineJobs(define defineFunc) {
	define(gauge, "kvnode_job_remaining_keys", "Estimate of the keys that running index builds and transforms have yet to process.")
	define(counter, "kvnode_jobs_finished_total", "Index builds and transforms that this node has finished as the leader, by outcome: done or failed. Cancelled ones do not count.", "outcome")
	define(gauge, "kvnode_jobs_running", "Index builds and transforms that run in the cluster, according to this node's replica.")
}

// defineShards defines the metrics of sharded tables.
func defineShards(define defineFunc) {
	define(gauge, "kvnode_shard_copies", "Shards of which this node has a copy.")
	define(gauge, "kvnode_shard_leaderships", "Shards that this node leads.")
	define(counter, "kvnode_shard_merges_total", "Merges of shards that this node has completed.")
	define(counter, "kvnode_shard_moves_total", "Moves of shards that this node has begun.")
	define(counter, "kvnode_shard_splits_total", "Shard splits that this node has completed.")
	define(gauge, "kvnode_shards", "Shards of all sharded tables, as this node sees them.")
	define(gauge, "kvnode_shards_at_risk", "Shards that the loss of one more node could make unavailable.")
	define(gauge, "kvnode_shards_unavailable", "Shards that cannot be read or written.")
}

// defineAccess defines the metrics of the HTTP API and of security.
func defineAccess(define defineFunc) {
	define(gauge, "kvnode_exposed", "Whether the node requires no authentication at an address beyond loopback.")
	define(gauge, "kvnode_routes_encrypted", "Whether all of the node's traffic to other nodes uses TLS.")
	define(gauge, "kvnode_members_with_other_users", "Connected members whose users differ from this node's, or that do not report them.")
	define(gauge, "kvnode_certificate_expiry_timestamp_seconds", "When this node's certificate for http, route or nats expires, in Unix time; absent without one.", "use")
	define(counter, "kvnode_end_user_refusals_total", "Requests and pushed writes of end users that a limit has refused: one of the users file, in_progress, receipts, or room if the node is short of space.", "limit")
	define(gauge, "kvnode_issuers_failing", "Identity providers whose keys this node cannot fetch, and of which it has old keys or none, and those whose key set is empty.", "keys")
	define(gauge, "kvnode_http_requests", "HTTP requests under way, watches included.")
	define(gauge, "kvnode_http_body_bytes", "Bytes of request bodies that the HTTP API holds.")
	define(gauge, "kvnode_http_stream_bytes", "Bytes of entries that watches and matches are sending to clients.")
	define(gauge, "kvnode_http_connections", "Open connections of the HTTP API.")
	define(counter, "kvnode_http_denied_total", "HTTP requests that were refused, by reason: unauthenticated, forbidden or too_many_requests.", "reason")
}

// defineMemory defines the metrics of the memory limit, and of caches.
func defineMemory(define defineFunc) {
	define(gauge, "kvnode_members_memory_exhausted", "Connected members, this one included, whose data have also used up the reserve for replication.")
	define(gauge, "kvnode_members_memory_full", "Connected members, this one included, whose memory is full, so that writes that add data are refused.")
	define(gauge, "kvnode_memory_data_bytes", "Estimated memory of the data: eventual tables, their indexes and history, and chunks.")
	define(gauge, "kvnode_memory_data_limit_bytes", "Size of the data at which writes that add data are refused; 0 without a limit.")
	define(gauge, "kvnode_memory_evictable_bytes", "Part of the data that is in tables that evict keys.")
	define(gauge, "kvnode_memory_limit_bytes", "Memory within which the node stays; 0 without a limit.")
	define(counter, "kvnode_memory_refusals_total", "Times that a request or a plugin's call found no free memory.")
	define(gauge, "kvnode_memory_used_bytes", "Estimated memory, by use: tables, indexes, history, content, caches, storage, plugins, network, connections or requests.", "use")
	define(counter, "kvnode_scratch_blocking_reads_total", "Reads of scratch files for which other requests had to wait.")
	define(gauge, "kvnode_scratch_bytes", "Disk space of the values that have left memory.")
	define(counter, "kvnode_scratch_failures_total", "Reads and writes of scratch files that have failed.")
	define(counter, "kvnode_scratch_reads_total", "Values that were read from scratch files.")
	define(gauge, "kvnode_scratch_values", "Values that have left memory.")
	define(counter, "kvnode_table_evicted_total", "Keys of an eventual table that this node has evicted.", "table")
	define(counter, "kvnode_table_expired_total", "Expired keys of an eventual table that this node has freed.", "table")
	define(counter, "kvnode_table_hits_total", "Reads at this node that found their key, in an eventual Redis table or a table that evicts.", "table")
	define(counter, "kvnode_table_misses_total", "Reads at this node that did not find their key, in an eventual Redis table or a table that evicts.", "table")
	define(counter, "kvnode_table_routine_merges_total", "Siblings that this node has left out of the conflict journal, in a table with scope site.", "table")
}

// defineFeed defines the metrics of the feed.
func defineFeed(define defineFunc) {
	define(gauge, "kvnode_feeds", "Open feeds of read replicas.")
	define(gauge, "kvnode_feed_buffer_bytes", "Bytes of changes that wait to be sent to read replicas.")
	define(counter, "kvnode_feed_sent_bytes_total", "Bytes sent to read replicas.")
	define(counter, "kvnode_feed_overruns_total", "Feeds that were ended because they had fallen too far behind.")
	define(counter, "kvnode_feed_catch_ups_total", "Tables that read replicas have fetched: only the changes (resume), or all entries (full).", "kind")
	defineDevices(define)
}

// defineContent defines the metrics of content tables.
func defineContent(define defineFunc) {
	define(gauge, "kvnode_content_chunks", "Chunks in the node's chunk store.")
	define(gauge, "kvnode_content_bytes", "Bytes in the node's chunk store, which holds the values of content tables.")
	define(gauge, "kvnode_content_garbage_bytes", "Bytes of the chunks that had no reference at the last scan.")
	define(gauge, "kvnode_content_missing_chunks", "Chunks that the node should hold and lacks, or that no member holds.")
	define(gauge, "kvnode_content_full", "Whether the chunk store had no room for the last chunk.")
	define(gauge, "kvnode_content_collection_age_seconds", "Time since the last complete garbage collection, or else since the node started.")
	define(gauge, "kvnode_content_collection_blocked", "Whether a member prevents garbage collection by being down or not ready.", "member")
	define(counter, "kvnode_content_collected_bytes_total", "Bytes of the chunks that garbage collection has deleted.")
	define(counter, "kvnode_content_repaired_chunks_total", "Chunks that the node has received by repair or handoff.")
	define(counter, "kvnode_content_scrubbed_bytes_total", "Bytes of chunks that the background check for corruption (the scrub) has verified.")
	define(counter, "kvnode_content_damaged_chunks_total", "Chunks that were found to be corrupt or to have disappeared.")
}

// defineRedis defines the metrics of Redis clients. Without a port for them, a node counts only large writes.
func defineRedis(define defineFunc) {
	define(gauge, "kvnode_redis_buffered_bytes", "Bytes of commands, replies and subscriptions that the connections of Redis clients hold.")
	define(counter, "kvnode_redis_commands_total", "Commands received from Redis clients.")
	define(gauge, "kvnode_redis_connections", "Open connections of Redis clients.")
	define(counter, "kvnode_redis_dropped_connections_total", "Connections of Redis clients that were refused or closed because of a limit.")
	define(counter, "kvnode_redis_failures_total", "Redis commands that were answered with UNAVAILABLE, INDOUBT or OOM.", "error")
	define(counter, "kvnode_redis_large_writes_total", "Times that this node has rewritten a Redis value of 256 KiB or more for much shorter commands. The log names the keys.")
	define(counter, "kvnode_redis_large_written_bytes_total", "Bytes of those values, each of which is sent to every other copy.")
}

// defineReplica defines the metrics that only a read replica has.
func defineReplica(define defineFunc) {
	define(gauge, "kvnode_replica_connected", "Whether the replica is connected to a node of the cluster.")
	define(gauge, "kvnode_replica_staleness_seconds", "How long ago all copies were last known to be up to date; +Inf if never.")
	define(gauge, "kvnode_replica_table_bytes", "Estimated memory of a table's copy.", "table")
	define(gauge, "kvnode_replica_table_keys", "Keys in a table's copy.", "table")
	define(gauge, "kvnode_replica_max_bytes", "The limit on the memory of all copies.")
	define(counter, "kvnode_replica_late_writes_total", "Forwarded writes that the replica answered before its own copy was known to have them.")
	definePending(define)
}
