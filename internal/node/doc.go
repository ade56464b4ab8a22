// Package node connects the parts of a node, and starts, restarts and stops them. It also has the verbs.
//
// The verbs are in verbs_*.go. kvnode.Node calls them for a program, and the gateway for the clients of HTTP and Redis,
// through the interface gateway.Node. They check no rights. Most ask the router for the table's backend, and call it.
// A write has all its options in one kv.WriteOptions, which is passed down unchanged.
//
// A node is a supervisor over a series of incarnations. An incarnation (incarnation.go) is
// everything that a restart in place replaces: the WebAssembly host, the bus and the engine,
// under a new actor ID. The engine asks for such a restart, for example after a
// handler has trapped or the disk has failed. It hands its data to the next engine as an
// engine.CarriedState.
//
// The fields of Node outlive incarnations: the data directory, the credentials, the metrics, the
// handler log, the loaded functions, the strong tables, and the ports for HTTP and Redis clients.
// Between two incarnations Node.current is nil, and verbs that need the engine wait for the next one.
//
// node.go has the supervisor. http.go and redis.go have the ports, feed.go what read replicas follow,
// owned.go the node's rows in owned tables, and security.go the reload of credentials. events.go,
// status.go, memory.go and metrics.go report on the node.
package node
