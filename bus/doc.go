// Package bus carries opaque payloads between the nodes of a cluster.
//
// There are two implementations with the same methods. [NATS] embeds a NATS server in every node
// and connects the servers by routes (NATS's term for connections between servers), or uses an
// external NATS. [MemoryNode] belongs to an in-process network with fault injection, for tests.
//
// # Guarantees
//
// A payload arrives whole or not at all, and at most once. Payloads from one sender arrive in the
// order sent, within one lane of one port. There are no acknowledgements or retries, and the sender
// is not told that a payload was lost. A node is only told that something may have been lost
// (Config.OnLoss, [Port.Lost]), so that the layer above can start a repair.
//
// # Lanes, ports and frames
//
// A lane is a class of traffic with its own connection to each peer, so that bulk transfers do not
// delay control messages. A [Port] is a named channel for one subsystem, with both lanes and its
// own receiver. The node's own Send, Broadcast and Listen use an unnamed default port. A payload is
// sent as one frame, or as several fragments if it exceeds 256 KiB. Receive buffers are bounded in
// bytes, and drop what does not fit.
//
// # Why frames pass through two servers
//
// A frame goes from the sender's NATS server to the receiver's. Most of a round trip is spent on sockets and on
// waking threads, which skipping the sender's server would not avoid. A route port also refuses clients, so a
// node would have to open another port or pose as an unfinished route. It would need its own send queues and
// failure detection too, and a way to keep frames in order when it falls back to the routes.
//
// No node relays frames between sites. Sending each frame only once to each site would save up to two thirds of
// the bytes of writes. But sequence numbers, windows, acknowledgements and failure detection all assume a
// direct connection.
//
// # Files
//
//   - port.go, lane.go, frame.go: the data path, from Send to the receiver.
//   - nats.go: opening and closing. nats_server.go configures the embedded server, nats_client.go
//     connects a lane to a server, nats_pipe.go reads from the embedded one, and nats_external.go
//     monitors an external one.
//   - backlog.go: bounding what the server queues for a slow or frozen peer.
//   - routes.go: which peers are dialled, heartbeats, and detection of silent peers.
//   - join.go: waiting for the first route, and probing addresses to explain a failure.
//   - tls.go, tls_trust.go: authentication by shared secret or by CA. tls_switch.go changes TLS
//     settings in a running cluster.
//   - reporter.go: the OnLoss and OnError callbacks, and parsing of the server's log.
//   - memory.go, links.go: fault injection, in process and on real connections.
//
// This package is part of the implementation, and may change in any release.
package bus

// Design decisions.
//
// Why does the engine run on the nats.go read loop?
//
// Waking a goroutine can cost a system call. nats.go has no callback on its read loop, and allocates every message.
// So the in-process connection takes the messages out of the stream itself, into reused buffers, and leaves the
// rest of the protocol to nats.go. Rejected: our own NATS client for sending too, which saves too little; and fewer
// pings, which would save a third of an idle node's work, but are the only way to make the server close one dead
// route.
//
// Why does a node leave Linux's timer slack alone?
//
// Go's scheduler takes many short sleeps while messages pass between goroutines. A slack of 120 to 250 µs saves a
// single writer 13% of the CPU time in memory, but lowers its rate on disk by 10% to 16%.
//
// Why two connections to the embedded NATS server?
//
// The control and bulk lanes each have their own connection, account and route, so that heartbeats and
// acknowledgements never queue behind repair data. Sharing one would save only pings.
//
// How is a dead connection told from a slow one?
//
// By whether any data arrives. Pings queue behind data, and closing a slow connection loses what was in transit. So
// ping timeouts are long while every node is being heard, and part of a large message counts as a heartbeat. After
// four seconds of silence, a node's connections must answer at once or are redialled; left alone, they would take
// as long to recover as the outage had lasted. Rejected: short ping timeouts, with which 8 MB never got through at
// 48 Mbit/s; and removing the silent node from the configuration, which does not close the connections that it
// dialled.
//
// Why is a cluster secret turned into certificates?
//
// A route password is checked only by the accepting side, and is sent to whoever answers. With a CA that is derived
// from the secret, both sides verify each other, and the secret is never sent. Rejected: the NATS server's route
// authentication hook, which never sees outgoing routes.
