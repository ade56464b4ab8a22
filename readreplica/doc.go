// Package readreplica keeps chosen tables of a cluster in the memory of a Go program, and reads them
// there in about a microsecond.
//
// A [Replica] is not a member of the cluster, but a client with a cache. It follows one ordinary node,
// its core, over HTTP, and moves to another when that fails. It joins no quorum and never delays a
// write. While no core is reachable it keeps serving its copy, and afterwards it fetches only what has
// changed.
//
// Reads of selected tables come from the copy, and may lag behind the core; see [Replica.Staleness].
// Reads of strong tables stay linearizable and are forwarded, unless they ask for the copy with
// kv.CallOptions.Local, [Config.ReadLocal] or [Replica.View].
//
// Everything else is forwarded to the core, with the errors of [rest.Client]. A write waits until the
// copy has it, so the caller then reads its own write. If that takes more than a second or the core
// changes, the write still succeeds, with kv.Written.Late set. Without a core, a forwarded call fails
// with kv.ErrNotReady at its deadline, or after 5 s if it has none.
//
// Content, Redis and sharded tables are never copied. Watches are forwarded, and may be ahead of the
// copy. A key that is absent from the copy has no causal context, so create it with kv.IfAbsent. A
// transaction cannot report that it was late; to be certain, read with its version as AtLeast.
//
// The package links neither NATS, nor the WebAssembly runtime, nor the storage engine. For a replica
// with an HTTP API, metrics and local tables, see kvnode.OpenReplica.
package readreplica

// Design decisions.
//
// Why do read replicas use HTTP and not the bus?
//
// If read replicas were members, each absent one would hold back the cleanup that waits for all members. So a replica
// reads one HTTP stream of resolved values, as an ordinary user. Rejected: the NATS bus between nodes. Whoever is on
// it can read and change everything. NATS also drops messages for a slow subscriber, whereas TCP gives order and
// backpressure.
