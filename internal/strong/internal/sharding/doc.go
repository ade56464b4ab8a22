// Package sharding spreads a strong table over many Raft groups, so that it can outgrow one node.
//
// A sharded table is divided into key ranges. Each range is served by one shard: a Raft group with
// three copies, which runs in the node's second strong.Core. All other strong tables, and the list of
// tables, stay in the data group of the first core, which is called the main shard here.
//
// Each shard stores a descriptor with its range, its right neighbour and its table's options. Every
// read checks the descriptor, and every commit is conditional on it. The descriptors alone decide who
// serves a key. The nodes also tell each other what their replicas contain, and the resulting map is
// used to route requests and to plan. That map is only a hint: if it is wrong, the request is refused
// and routed again.
//
// Invariant: at any time at most one shard serves a key, and the key's versions only rise.
//
// The package reaches the cluster only through a strong.Caller, and waits only through a
// strong.Scheduler, so the simulation runs it unchanged in virtual time. Package tables implements the
// verbs on top of it.
//
//	cluster.go     a node's Cluster, and its background work
//	keys.go        key groups, and how a range maps to stored keys
//	descriptor.go  the two rows in which a shard describes itself
//	map.go         what a node knows of all shards
//	history.go     what it has observed over time
//	route.go       finding the shard of a key, and calling it
//	subscribe.go   waking watchers
//	load.go        measuring reads and writes
//	table.go       creating, altering and dropping a table; splitting and merging by hand
//	versions.go    keeping versions from falling when a table is replaced
//	restore.go     the shards that a restore fills
//	handover.go    the protocol behind splits and merges
//	copy.go        copying and deleting the rows of a handover
//	cut.go         choosing where to split
//	planner.go     carrying out the plans of the next two files
//	policy.go      when shards split and merge
//	placement.go   where their copies and leaders are
//	sites.go       spreading the copies over sites
//	disks.go       the list of disks that may have copies
//	recovery.go    recovering shards that have lost their majority
//	repair.go      making a table's ranges fit together again
//	describe.go    reports for operators
package sharding

// Design decisions.
//
// Why do shards have their own store?
//
// A recovery of the main shard sets the directory consistent aside on all nodes but one. That would discard most
// shards.
//
// Why does a split copy its keys?
//
// Splitting in place would be cheaper, but a merge in place needs both shards on the same nodes, and snapshots of
// neighbouring shards could overlap. With rows stored under their shard's ID and copied through the destination's
// log, one protocol does both jobs, on any nodes.
//
// Why is there no directory of shards?
//
// A directory in the main shard could only be a hint, because it cannot change atomically with two other groups.
// The nodes already tell each other which copies they have, for health checks and placement, and that serves as the
// hint, even while the main shard has no leader. The main shard lists only the disks that may have copies, so that
// a recovery knows whose answer it needs. The cost is that every node hears about every shard, which is why a
// cluster has at most 1,024.
//
// Why are shards key ranges, without transactions between them?
//
// Ranges keep scans in key order, which hashing would not. A two-phase commit across shards would have to be honoured
// by every read, split, merge and recovery. A transaction within one key group needs only one log entry, and is
// enough for most applications.
