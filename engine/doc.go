// Package engine implements kvnode's eventually consistent tables. Every node holds all keys in
// memory and accepts writes at any time. Writes are broadcast to the other nodes, anti-entropy
// repairs whatever the broadcast misses, and concurrent writes are kept as siblings that the
// table's handler resolves when they are read.
//
// # Structure
//
// All decisions are made by [Core], a single-threaded state machine. One call of [Core.Step], a
// "step", consumes inputs (ticks, received frames, results of disk writes and handler runs) and
// returns effects (frames to send, batches to save, handlers to run). Time and randomness are
// injected, so a simulation can replay a seed exactly. [Engine] runs the Core on goroutines and
// offers the API; [Driver] runs it under a simulator. Reads and ordinary writes bypass the step:
// they lock one of the table's 16 partitions and call its replica (package replica) directly.
//
// A receiver says which goroutine runs a method. Core and the components that embed env belong to the
// step. Engine, sharedState and store may be used from any goroutine, and cannot reach the step's state.
//
// The package has four layers: the store, the shared state, the step, and the API. None names anything of
// a higher one, but any may pass an [Input] to the step. The test in internal/dev/test/enginerules enforces both rules.
//
// The network, the handler runtime and the disk are behind [Peers], [Resolver] and [Disk].
//
// # Terms
//
//   - An incarnation is one run of a node, from a start to its stop. Each has a new random actor
//     ID, and each of its mutations is identified by a dot (actor, counter).
//   - A member is a node of the cluster. It is known if the catalogue lists it, and connected (a
//     peer) while its heartbeats arrive. It is ready once it has caught up and serves.
//   - A frame is a message between nodes. A hello is a full heartbeat.
//   - The home of a key is the one node that decides its conditional writes and updates. The merger
//     of a conflict is the one node that runs the handler on it without waiting for a reader.
//   - The catalogue is a built-in replicated table that holds the cluster's metadata.
//   - A table's epoch counts how often its name has been dropped.
//   - A protocol level numbers a set of features. A feature is used only once all members support it.
//
// # Files
//
// Files are grouped by prefix. The first file named for each protocol begins with its overview.
//
//   - core*.go, engine.go, driver*.go: the state machine, and the two ways to run it.
//   - shared_state.go: what the step shares with the other goroutines.
//   - store*.go: tables and partitions in memory. wire*.go: the frames.
//   - api_*.go: the public verbs.
//   - write_request.go, write_*.go: the write path and acknowledgements.
//   - catalogue.go, catalogue_*.go: tables and other metadata.
//   - member.go, member_*.go: membership, startup and protocol levels; member_standalone.go covers joining
//     after running alone.
//   - repair.go, repair_*.go: anti-entropy.
//   - conflict.go, conflict_*.go: conflict resolution; conflict_trap.go covers the restart after a
//     handler traps.
//   - edit.go, edit_*.go: three-way tables.
//   - push_*.go: the writes of devices.
//   - restore_*.go: restoring a backup. erase.go: erasing keys permanently.
//   - plugin.go, plugin_*.go: installing, activating and loading handlers.
//   - home.go, home_*.go: conditional writes, updates and counters at a key's home node.
//   - site_*.go: tables whose scope is the site, and the other uses of sites.
//   - index.go: the indexes of tables.
//   - redis.go, redis_*.go: Redis tables.
//   - disk.go, disk_*.go: persistence.
//   - memory.go, memory_*.go: staying within the node's memory limit. evict.go: eviction.
//   - retire.go, retire_*.go: removing dead actors from the clocks.
//   - audit.go, audit_investigate.go: detecting and repairing corruption.
//   - watch.go, watch_resume.go: change feeds.
//
// This package is part of the implementation, and may change in any release.
package engine

// Design decisions.
//
// Why is there one merger, and why is it slow?
//
// Whether a node restarts must not depend on who reads what, so one member, chosen by rendezvous hashing of table
// and key, runs the handler unprompted. No read waits for it. It handles at most 10,000 conflicts per second, and a
// tenth of that while its node is busy with repair or with readers' handler calls, so unread conflicts stay pending
// for a while after a large split. Rejected: serving the merger's verdict to readers, because it does not say which
// base it used.
//
// Why do writers not wait for a starting node?
//
// It may be slow, or unable to acknowledge at all, and it serves no reads yet. When its copy is complete, it asks
// each member to wait for it from then on, and fetches what that member has. Only then is it ready.
//
// Why does a starting node not answer at once?
//
// It knows nothing yet, so "not found" would be wrong. It forwards requests instead.
//
// Why does a restore fill a later epoch instead of a table with another name?
//
// Clocks, frames and keys on disk all name the table and its epoch. Renaming would rewrite the whole table on every
// disk, in one batch. With the final name from the start, the swap is one record. The epoch is random and far
// ahead, because the other side of a network split may count epochs up meanwhile, and must never reach that of a
// failed restore.
//
// Why are mutations not batched on a timer?
//
// A timer would delay every write on an idle system. Instead, whatever accumulates while one frame is being sent
// goes into the next.
//
// Why do updates take a lease, if a condition protects them anyway?
//
// With n clients updating one key optimistically, all but one fail each round. That takes n² attempts and starves
// distant clients. A lease costs one more round trip, and each function runs once. It is not a lock: it expires
// after a second, and only the condition decides.
//
// Why does a counter have a line per incarnation?
//
// Lines merge by taking the maximum. A node that restarted from an old disk, or empty, would count up from a lower
// number, and the merge would discard those increments. A folded line names its newest member, so that a merge can
// tell folded lines from unseen ones.
//
// Why do the clocks of unreachable members count for expiry?
//
// Otherwise, a node with a wrong clock would use it as soon as it was cut off or, if its clock is slow, as soon as
// one of three nodes was down. Keys written then would expire at the wrong time. Where a majority is connected,
// deleting additionally requires their clocks to agree.
//
// How does a table survive a drop that did not know it?
//
// It moves to the winning epoch, and every node renames its actors in the same way. Rejected: random or time-based
// epochs, because independently created tables would not merge; keeping the lower epoch, because a node that had
// dropped it would reuse dots; and rewriting the keys, because each node would add a sibling, and a late one would
// resurrect deleted keys.
//
// Each retirement record shows the tables' epochs, so that a node that has missed a move does not apply it to the
// old epoch. Records that an older release wrote or merged lack them, and a node then relies on the epochs of its
// connected peers. Rejected: remembering those epochs at the receiver, because they do not travel with the record
// to a third node.
//
// Why are keys moved one by one after a name clash?
//
// A drop wins over concurrent writes, so copying the table and dropping the original would lose an absent member's
// writes. The original stays, hidden, and each version is deleted from it once its copy is acknowledged. Rejected:
// an alias, which every verb, event and backup would have to translate.
//
// Why does only a joining node merge in parallel?
//
// Merging a chunk costs about four times as much as sending it, and partitions are independent. A ready node keeps
// its steps short instead, because acks wait for them. Rejected: greeting new peers ahead of the next tick. That
// saves 75 ms, but a node could then be ready before it has heard from all members, and its first writes would not
// wait for them.
