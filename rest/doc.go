// Package rest is the Go client of a node's HTTP API. Start with [NewClient] and [Client].
//
// It also has the table that maps each error to an HTTP status, a JSON code and an exit code of the command line
// ([Problems]). Every node describes its routes at /v1/openapi.yaml.
//
// A program that imports this package links no part of a node.
package rest

// Design decisions.
//
// Why does a client with several addresses probe /readyz first?
//
// The kernel accepts connections for a frozen process, and a write sent there may be applied later, so it cannot be
// retried elsewhere. A probe can. It costs one round trip, and only if the node has not answered in the last
// second.
//
// Why does the Go client pipeline reads, but multiplex writes?
//
// System calls are most of the cost of a small read, so reads of one table that start at the same moment share one
// write, and so do their responses. HTTP/1.1 answers in order, so the client does this only while the node reports
// that these reads are quick on average, and their values are small. The report is a hop-by-hop header, which
// proxies remove. If a batch breaks or stalls, each caller repeats its read alone, so a
// read with a short deadline joins no batch.
//
// A write cannot be repeated, and it waits for other nodes, so it needs a response and a cancellation that are
// independent of the others. Concurrent writes therefore share a connection that is upgraded to a small framing
// protocol (internal/base/http/plain). Rejected: a route for batches of requests (one caller could not cancel, and a
// proxy's rules would not apply to each write); and HTTP/2 (net/http costs more for a stream than for a connection).
//
// The first read of a strong table in a batch waits for a quorum check, and the others use its snapshot. That is
// linearizable, because they had all arrived before the check began. The node reports the first read as free, and
// keeps the snapshot for at most 100 ms. Sharded tables do not share one, since the keys of a batch are in
// different shards. Rejected: separate handlers for GET and PUT of one key (a small gain, for a second copy of
// every check).
