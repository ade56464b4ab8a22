// Package strong implements the replication behind strong (strongly consistent) tables:
// linearizable reads and strictly serializable transactions on top of Raft.
//
// A cluster has two Raft groups, each of which replicates one shard: [Meta] for the cluster's own
// records and [Data] for all user tables. Package shard implements one replica of one group. This
// package hosts a node's replicas, connects them to the network and the disk, and turns client
// calls into proposals and reads.
//
// There are three layers:
//
//   - [Core] makes every decision of a node. It is a deterministic state machine: [Core.Step] takes
//     inputs (ticks, frames, calls, completed writes) and returns effects (frames, a batch to
//     write, replies). See core.go and step.go.
//   - [Node] is the event loop and the goroutines around a Core (node.go). Package sim drives a
//     Core from a seed instead.
//   - [Client] runs reads, writes and transactions against either (client.go, transaction.go,
//     tx.go).
//
// Each protocol is described at the top of its file:
//
//	bootstrap.go    creating the groups, by two-phase commit
//	peers.go        greetings, and the detection of copied disks
//	writes.go       the write path, with exactly-once proposals
//	transaction.go  optimistic transactions, retries and locks
//	queue.go        group commit for hot keys
//	reads.go        linearizable reads, by ReadIndex
//	read_batch.go   sharing one call among concurrent reads
//	watches.go      waiting for changes to some keys
//	memory.go       measuring what a node keeps in memory
//	multi.go        hosting the many groups of sharded tables, in a second Core
//	recovery.go     forcing a new generation after a lost majority
//
// Other packages have these:
//
//	voters                   shard/membership.go, seats, internal/sites
//	time                     shard/time.go, and restart.go here
//	upgrades                 shard/group.go
//	indexes and transforms   tables/index.go, tables/job.go
//	restores                 tables/restore.go
//	sharded tables           tables/sharded.go
//	shard splits and merges  internal/sharding/handover.go
//	recovery of shards       internal/sharding/repair.go
//	table names              ../../engine/catalogue_strong.go
//
// Programs do not use this package directly. Package tables builds named tables on a Client,
// package seats decides which nodes vote, and package member ties them to a running kvnode.
package strong

// Design decisions.
//
// Why is the state written later than the log?
//
// The log has everything that was acknowledged, so only it needs syncing. Writing the state every two seconds
// coalesces repeated writes to a key. Log entries are deleted in the same batch as the state that replaces them.
//
// Why does the leader delay messages?
//
// A message costs more than applying ten writes. So a commit notice waits up to 2 ms for the next entry. Reads, and
// entries of up to 16 KiB, go to a bare majority at once and to the others within 2 ms. The cost is up to 2 ms for
// watches on followers, for --ack all, and for writes when one of that majority is slow. Rejected: leader leases,
// which would make reads free but depend on clocks.
//
// Why is a snapshot staged and then moved in batches?
//
// It can be far larger than memory, and the old state must stay valid until all of it has arrived. The first batch
// commits the replica to the snapshot, and the header row moves last, so a crashed node can finish by itself.
// Rejected: ingesting files into Pebble, which saves a write but cannot run in the simulation; and fetching a new
// snapshot after a crash, since the majority may need this replica's vote first.
//
// The log can exceed its limit meanwhile, because the receiver needs every entry written during the transfer. With
// a fixed limit, a large, busy table could never gain a member. The leader keeps as much extra as it has sent, and
// sends at least twice as fast as the log grows.
//
// Why is a row of a unique index named by the value alone?
//
// Two writers of one value then read and write the same row, so ordinary certification lets only one succeed. With
// the key in the name, each would have to certify a range, which means searching the change log on every replica,
// and which calls that share a commit cannot do.
//
// Why a custom codec?
//
// A replica that skipped an unknown field would diverge. internal/strong/internal/codec has no tags or optional fields, so
// it cannot. Rejected: protobuf, which is designed to skip them; and CBOR, which would use reflection for every
// Raft message.
//
// Why do strong tables have a separate store?
//
// The store of eventual tables may be discarded and fetched again. A Raft voter must never forget its votes or its
// log.
//
// Why is a bag one row, and why only in strong tables?
//
// Storing a bag's set of values as one row gives it one version and one expiry time, so watches and backups need
// nothing new. In an eventual table, a removed value could come back in a merge. There, store the set as a JSON
// array, and let json-merge merge it.
