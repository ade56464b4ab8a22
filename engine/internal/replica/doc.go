// Package replica is the causal core of eventual tables: one partition of one table on one node. It
// decides which versions of a key survive, what peers still need, and when metadata can be
// discarded.
//
// A [Replica] is a pure state machine. It starts no goroutines, takes no locks, reads no clock,
// draws no random numbers and does no I/O. Package engine holds a lock around every call; read-only
// calls (Get, Context, Check, Len and the iterators) may run concurrently. Its hash tables are
// randomly seeded, but no result depends on that.
//
// # Causality
//
// Dynamo keeps a version vector with every key, and a tombstone for every delete. This package
// follows DottedDB instead (Gonçalves, Almeida, Baquero and Fonte, SRDS 2017), with full
// replication:
//
//   - Each incarnation of a node is an actor, and each mutation gets a dot: the actor and its next
//     counter.
//   - The replica has one clock, the set of all dots that it has seen. For each actor that is a
//     base, up to which it has everything, and intervals above the base.
//   - A key's [Object] is its concurrent versions (siblings) and a causal context. The context is
//     stripped of whatever the clock's bases imply, which is usually all of it, and filled again
//     when needed.
//   - A version that the filled context covers but the object lacks has been overwritten or
//     deleted. So deletes need no tombstones, and [Sync] can merge two objects in any order.
//
// The invariant behind all this is that a dot enters the clock only together with its effect on the
// key. Replicas with equal clocks therefore hold equal data, and the difference between two clocks
// is exactly what must be repaired.
//
// # Life of a write
//
// [Replica.Write] issues a dot, drops the versions that the client's context covers, and queues the
// key in the outbox (write.go). [Replica.Drain] turns queued keys into a [Delta] of whole objects
// (outbox.go), which peers merge with [Replica.Receive] (receive.go). The dot stays in the dot log
// (dot_log.go) until the watermarks show that every member has it (stability.go). A peer that
// missed the delta catches up by repair.
//
// # Other files
//
// Each protocol is described at the top of its first file.
//
//   - repair*.go: anti-entropy, incremental from the dot log or by comparing all keys.
//   - retire.go: removing dead actors from the clocks.
//   - edit*.go: the records of a three-way table, which package merge keeps.
//   - receipts.go: the receipts of devices' writes, which package receipt keeps.
//   - ancestry*.go: finding the common ancestor of siblings in any other table.
//   - tombstones.go, expiry.go, version_tag.go: visible deletes, expiry and conditional writes.
//   - stamp_tag.go, metadata.go: a version's author, creation time and notes.
//   - erase.go: removing the versions of an erased key.
//   - audit.go, persist.go, listener.go: detecting corrupt memory, saving to disk, feeding
//     watchers.
//   - memory.go: estimating the replica's memory, and what a write or a merge does to it.
//   - spill*.go: values that are out of memory, which the caller reads and writes.
//   - store*.go, wire*.go: the layout of keys in memory, and the encoding of messages.
package replica

// Design decisions.
//
// Why does a version record its ancestry?
//
// With --merge siblings, a handler gets the siblings' nearest common ancestor (Mens, "A State-of-the-Art Survey on
// Software Merging", IEEE TSE 2002). If each node just kept old values for a while, nodes would drop them at
// different times, pick different bases, and show different views. So the author of a version records what it
// overwrote, which makes the base a function of the siblings alone.
//
// The ancestry is limited to the oldest five and the newest three ancestors. If a nearer one could be hidden in the
// gap, there is no base. That is better than an older base, with which a counter would count shared increments
// twice.
//
// Ancestors' IDs travel with every version, at 12 bytes each, and there is usually one. Their values do not travel
// with an ordinary overwrite, since a node that lacks one also lacks its mutation and gets both by repair. Values
// do travel with siblings, in repairs, and whenever a message announces their mutation. Always sending them would
// at least double the traffic of overwrites, and holding a version back until its base arrives would delay
// acknowledgements while a node joins. A node that lacks a base therefore asks for it.
//
// Ancestry stops at the last fully replicated version, so that ordinary writes do not pay for the few that are
// based on an old read. For those, each node keeps a local ten-minute history, from which a late write records what
// its author had read.
//
// Ancestry is discarded once the version has no siblings and is causally stable. Being fully replicated is not
// enough, because a member may have made a concurrent write that it has not sent yet. Nobody waits for a forgotten
// member, so when one returns with a sibling, only some nodes still have the ancestry. The others keep a flag that
// something was overwritten, which costs one byte on the wire, and ask.
//
// When is a visible delete removed?
//
// When a write covers it, or when only deletes remain and they are causally stable (Baquero, Almeida and Shoker,
// "Making Operation-Based CRDTs Operation-Based", DAIS 2014). An acknowledgement from every member is not enough,
// because a concurrent value may still be in transit.
//
// The removal is itself a mutation, made by the member that deleted or else by the connected member with the
// smallest actor. Rejected: letting each member drop it independently. Members would then have different versions
// under equal clocks, the self-audit would have to ignore deletes, and a late write could end up with a sibling on
// one member but not on another.
//
// Why are there full transfers?
//
// Repair normally looks up the missing dots in a bounded log. If a dot has left the log, the sender no longer knows
// its key, and skipping it would lose a write or resurrect a deleted key. A full transfer therefore compares the
// whole replica, and removes any version that the sender has seen but no longer has.
//
// It visits every key, but sends only what differs. The sender finds missing versions from the receiver's clock.
// Only deletes leave nothing to find, so for those, both sides compare fingerprint sums over ever smaller ranges.
//
// What can a receiver conclude from equal sums?
//
// That both sides have the same versions in that range, so it may adopt the sender's clock as of the start of the
// transfer. It may not adopt anything later: it could claim a write without the delete that followed, and if the
// sender then failed, nobody could tell. So the sender compares sums only while its log covers every key changed
// since the start, and sends those keys too; otherwise, the transfer restarts. Versions that a delayed frame
// delivers after the comparison are removed at the end if the sender had seen them.
//
// The receiver adopts the clock only after the last chunk. Otherwise, an interrupted transfer would leave it
// claiming writes that it lacks, and nobody would send them again.
//
// Why are ranges defined by hashes?
//
// A range must contain the same keys on both sides, fill evenly, and need no sorting. Tables of type set are
// unordered, and sorting them would hold the lock and copy all keys. So each replica indexes its keys in a trie by
// a 64-bit hash, with a fingerprint sum in each node. A leaf has up to 512 keys, so a write updates only a few
// sums. Rejected: invertible Bloom filters, which fail at random and must be sized by guessing.
//
// Why are keys not in a Go map?
//
// That trie serves reads too: a lookup costs one SHA-256 and three cache misses, and the index takes about 20 bytes
// per key. A cache with a cheap, seeded hash stands in front of it, which a large partition gets only after many
// reads. Keys that collide in the cache merely fall back to the trie. A key with one version is a single
// pointer-free allocation with a 40-byte header, which needs unsafe in one file. Rejected: a complete second index,
// which costs memory and another cache miss per write; and arenas, because readers keep the values that they are
// given. The logs use engine/internal/keyed, because a Go map needs two lookups to replace a value, rehashes the key to
// delete it, and never shrinks.
//
// Why do the overwritten versions of all keys share one queue?
//
// They are kept for late writes, and almost never read. A queue for each partition is written and trimmed in order,
// which suits the processor's cache. A key gets a list of its own only when a conflict needs one, or when it
// changes so often that it would evict the others. Rejected: a list for every key, which each write and each trim
// must fetch from memory.
