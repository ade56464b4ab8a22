// Package shard implements one replica of one shard of the strong tables: a member of a Raft group,
// and the state machine that its log drives.
//
// The package is deterministic. It starts no goroutines, reads no clocks and never waits for a disk
// write. Time, randomness and the store are supplied through a [Host], so one seed gives one
// history. It is the only package that uses the Raft library. Raft is described in D. Ongaro,
// "Consensus: Bridging Theory and Practice", 2014.
//
// The state machine is a versioned, ordered key-value map. Clients send it a [Request] and read it
// through a [View]:
//
//	state.go      applying a log entry
//	sessions.go   exactly-once execution of requests
//	certify.go    validating transactions, and locks
//	changelog.go  recent changes, for range validation and watches
//	discard.go    removing a dropped table's values from the change log
//	time.go       the shard's replicated clock
//	expiry.go     keys with a time to live
//	control.go    rows that move between the shards of a sharded table
//	remote.go     views of a replica on another node
//	layout.go     the keys under which all this is stored
//
// A [Replica] connects the state machine to Raft:
//
//	replica.go           the interface to the host
//	raft.go              handling Raft's output, and the election timer
//	leader.go            batching proposals into entries, and the leader's periodic duties
//	coalesce.go          saving messages at the leader
//	log.go               the Raft log and its compaction
//	snapshot.go          sending snapshots
//	snapshot_receive.go  receiving and installing them
//	membership.go        configuration changes
//	group.go             a group's identity, initial configuration and feature level
//	lifecycle.go         creating and deleting the replicas of sharded tables
//	audit.go             status reports, and comparing state hashes
//	fork.go              logs that diverge after a restore from volume snapshots
//	recovery.go          forcing a new generation after a lost majority
package shard
