// Package httpserver serves the HTTP API of a node or a read replica. The routes are described in openapi.yaml, which
// every node serves at /v1/openapi.yaml. Package httpwire has the headers and bodies, and package rest the errors and
// the client, with which a read replica forwards requests.
//
// The server only translates HTTP. Rights, filtering, admission control and transaction sessions
// are in package gateway. A request passes through the origin check (origin.go), routing
// (routes.go), login and authorization (auth.go), validation of its parameters
// (params.go) and admission. It then reaches its handler or, while the node is not ready, is
// forwarded to a peer (forward.go). Connections that carry many small requests bypass
// net/http but take the same steps (hijack.go), and so do the streams of HTTP/2
// (http2.go). memory.go describes how a request stays within the node's memory limit.
package httpserver

// Design decisions.
//
// Why do small requests bypass net/http?
//
// An empty net/http handler costs a server about three times the CPU time of a bare read and write, and the client
// side costs as much again. So internal/base/http/plain takes over connections that carry single-key requests or
// function calls, runs the same handlers, and returns the connection at the first unusual request. A fuzz test
// compares both paths byte for byte. Rejected: a loop around http.ReadRequest (it saves half as much, without the
// server's host and header checks); and fasthttp (a different handler type, and a second full parser).
//
// Why are requests not counted with Prometheus's own histograms?
//
// A program that embeds a read replica should not link Prometheus. Fixed arrays of counters also need no
// lookup by label for each request.
