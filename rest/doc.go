// Package rest implements the HTTP API of a node: a [Server] for any [Store], a [Client], and the
// table that maps each error to an HTTP status, a JSON code and an exit code of the command line
// ([Problems]). The routes are described in openapi.yaml, which every node serves at
// /v1/openapi.yaml.
//
// # Bytes
//
// Keys and values are arbitrary bytes, and travel in one of two ways:
//
//   - Raw: the body of a GET or PUT of one key is the value itself. The key is percent-encoded
//     once, in the path (/v1/tables/t/keys/a%2Fb) or, if a proxy or browser might rewrite it there,
//     in the query (/v1/tables/t/keys?key=..). The server never cleans what follows "/keys/", so
//     "a//b" and "a/../b" are ordinary keys.
//   - JSON: a byte string x is the field "x" if it is valid UTF-8, and otherwise "x_base64" (RFC
//     4648, padded). A response has exactly one of the two, or neither if there is no value. A
//     request may use either. Text that decoding would alter, such as invalid UTF-8 or a lone
//     surrogate, is refused.
//
// # Versions
//
// The context of a read (kv.Entry.Context) travels in the header Kvnode-Context, and its kv.Tag is
// the ETag. A write with If-Match is kv.IfUnchanged, and one with Kvnode-Context is kv.WithContext.
// The ETag of a key with siblings has the form "tag~view", because a different handler may resolve
// the same versions to a different value.
//
// # Layout
//
// The files server_* hold the server, client_* the client, and json_* the bodies that both use.
// protocol.go has the shared paths and headers.
//
// The server only translates HTTP. Rights, filtering, admission control and transaction sessions
// are in internal/server/gateway. A request passes through the origin check (server_origin.go), routing
// (server_routes.go), login and authorization (server_auth.go), validation of its parameters
// (server_params.go) and admission. It then reaches its handler or, while the node is not ready, is
// forwarded to a peer (server_forward.go). Connections that carry many small requests bypass
// net/http but take the same steps (server_hijack.go), and so do the streams of HTTP/2
// (server_http2.go). server_memory.go describes how a request stays within the node's memory limit.
package rest

// Design decisions.
//
// Why does a client with several addresses probe /readyz first?
//
// The kernel accepts connections for a frozen process, and a write sent there may be applied later, so it cannot be
// retried elsewhere. A probe can. It costs one round trip, and only if the node has not answered in the last
// second.
//
// Why do small requests bypass net/http?
//
// An empty net/http handler costs a server about three times the CPU time of a bare read and write, and the client
// side costs as much again. So internal/base/http/plain takes over connections that carry single-key requests or
// function calls, runs the same handlers, and returns the connection at the first unusual request. A fuzz test
// compares both paths byte for byte. Rejected: a loop around http.ReadRequest (it saves half as much, without the
// server's host and header checks); and fasthttp (a different handler type, and a second full parser).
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
// protocol (server_multiplex.go). Rejected: a route for batches of requests (one caller could not cancel, and a
// proxy's rules would not apply to each write); and HTTP/2 (net/http costs more for a stream than for a connection).
//
// The first read of a strong table in a batch waits for a quorum check, and the others use its snapshot. That is
// linearizable, because they had all arrived before the check began. The node reports the first read as free, and
// keeps the snapshot for at most 100 ms. Sharded tables do not share one, since the keys of a batch are in
// different shards. Rejected: separate handlers for GET and PUT of one key (a small gain, for a second copy of
// every check).
//
// Why are requests not counted with Prometheus's own histograms?
//
// Package rest is also the Go client, which should not link Prometheus. Fixed arrays of counters also need no
// lookup by label for each request.
