// Package content stores the large values of content tables as chunks, each on a few nodes.
//
// A content table is an eventual table whose values are references (package ref). The engine
// replicates those to every node. This package keeps the chunks that they refer to on their
// holders, the nodes that placement.go chooses. Nodes may disagree about the holders, and about who
// is a member. That costs copying, but never data.
//
// The hard part is deleting. Equal chunks are stored once, both sides of a network split accept
// writes, and no node can know all references at one instant. There are no reference counts or
// leases, and safety does not depend on a clock. It rests on two protocols:
//
//   - A put (put.go) lists its chunks as open, stores them, writes the reference, and then asks each
//     holder to confirm that it has both the chunks and that write.
//   - A collection (collect.go) marks the local chunks that it does not need, and deletes them once
//     it has heard from all known members. Any request to store or confirm a chunk unmarks it.
//
// So for each put, a collection either finds it open, or catches up with its reference, or loses the
// mark to one of its requests. A holder that has forgotten the writer cannot ask it, which is why
// the put is acknowledged only after the holder has the reference itself.
//
// Repair (repair.go) only adds copies, and reads (read.go) ask every member if need be. A copy that
// cannot be read does not count, but is not deleted for that, since the fault may pass. room.go predicts
// whether a restore fits.
//
// The protocols are sequential procedures of a [Node] that reach the tables, other nodes, time and
// concurrency only through its [Config]. The simulation in this package's tests runs them as
// coroutines from one seed, and may suspend them at each such call for any length of time.
//
// The packages below this one include the chunk store and the transport between nodes.
// internal/node/router/contentkind connects them to a node.
package content
