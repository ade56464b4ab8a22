// Package clock provides the values with which kvnode tracks causality.
//
//   - An [Actor] is one incarnation of a node, from a start until it stops.
//   - A [Dot] identifies one mutation by its actor and a counter.
//   - A [Clock] is the set of dots that a replica has seen. For each actor it has an [Entry]: a
//     base up to which nothing is missing, and intervals above the base.
//   - A [Context] is a version vector that says which mutations of one key a reader or a replica
//     has seen.
//   - A [Timestamp] is hybrid logical time, issued by a [Hybrid]. It is information for people and
//     handlers, and never decides whether one version supersedes another.
//
// Keeping one clock per replica instead of a version vector per key follows Gonçalves, Almeida,
// Baquero and Fonte, "DottedDB: Anti-Entropy without Merkle Trees, Deletes without Tombstones"
// (SRDS 2017) and "Concise Server-Wide Causality Management for Eventually Consistent Data Stores"
// (DAIS 2015). Package engine/internal/replica shows how the types are used.
//
// These are plain values that depend only on the standard library. None of them has a lock, so a
// value must not be read while another goroutine modifies it.
//
// This package is part of the implementation, and may change in any release.
package clock

// Design decisions.
//
// Why one clock per replica, and not a version vector per key?
//
// A vector per key grows with every node that ever wrote the key, and needs tombstones for an unknown time. One clock
// for each replica avoids both. Rejected: Merkle trees, which cost memory and rebuilding per key, whereas clocks say
// exactly what is missing.
