// Package kv defines the data model of kvnode: the [Store] interface, and the entries, options and
// errors that pass through it. The embedded node, the HTTP server and the HTTP client all use these
// types. The package holds no state and does no I/O.
//
// # Tables
//
// A store holds named tables, each of which maps keys to values. Keys and values are arbitrary
// bytes. A table is one of two kinds, chosen when it is created (see [Consistency]):
//
//   - An eventual table is eventually consistent, and is the default. Every node accepts writes,
//     even during a network split. Concurrent writes to a key are all kept, as siblings, and the
//     table's handler or [Policy] decides which value readers see.
//   - A strong table is strongly consistent. A majority of the voters commits each write through
//     Raft, so reads are linearizable, a key has one value, and transactions are available ([Txn]).
//     Without a majority it serves only local reads ([CallOptions]).
//
// The verbs on keys work on both kinds. A verb that does not apply to a kind fails with
// [ErrUnsupported].
//
// # Contexts
//
// Every read returns a context ([Entry.Context]), an opaque string that identifies what the read
// saw. On an eventual table it is a causal context: a write made [WithContext] replaces exactly the
// versions that were read, and keeps any others as siblings. On a strong table it is the key's
// version number. On both, [IfUnchanged] turns it into a compare-and-swap. It is unrelated to
// context.Context.
//
// [Modify] is the usual way to use a context: it reads a key, calls a function, and writes the result.
// For a JSON value, build that function with [EditJSON].
//
// # Conflicts
//
// A key of an eventual table with more than one sibling is a conflict. A plugin is an installed
// WebAssembly module, and a table's handler is the plugin that resolves its conflicts. The
// handler's result, its verdict, determines the value that readers see. The siblings remain until a
// write replaces them. Each node records conflicts in a journal ([Conflict]).
//
// # Optional interfaces
//
// [Store] cannot gain methods without breaking programs that implement it, so further verbs are in
// optional interfaces such as [Scanner], [Updater] and [Transactor]. A kvnode.Node implements all
// of them.
package kv
