// Package publisher is the core's side of the feed; see package feed for the protocol. It reads a
// node through [feed.Source], and writes to a [Sink] for each replica.
//
// While at least one replica is connected, one goroutine takes a step every 20 ms (ring.go). A step
// lists the selected tables, reads their change logs and encodes what it finds, once for all
// replicas (reader*.go). The result, a batch, goes into a ring buffer that is bounded in bytes. A
// connection is only a position in that buffer, so a slow replica delays nobody. If it falls out of
// the buffer, it is told to reconnect with its tokens.
//
// After half a second without changes, a step waits up to 20 ms longer for a replica's periodic sync,
// so that the process wakes once for both.
//
// Each connection turns batches into frames on its own goroutine (connection.go). It compares the
// batch's tables with those that it has announced and with its user's rights (subscriptions.go), and
// passes on only the sections of announced tables. A second goroutine runs the catch-ups of newly
// announced tables, one after another (catchup.go). All catch-ups of a core take turns to encode a
// chunk, and have no turn while they wait for the network or for peers.
//
// Syncs rely on the numbering of steps. A batch is complete up to step n if every log has been read
// to its end in step n or a later one. A sync that arrives before step n begins is answered with the
// first batch that is complete up to n. Passing the old end of a log would not be enough, because a
// key that changes again moves to the new end. A connection's first announcements wait in the same
// way, so its tables are being read before their catch-ups start.
//
// A device shares the ring buffer, but is woken only for batches that have some of its keys, and gets only
// those (device*.go). The entries of a prefix are compressed once for all its devices.
// Its comparisons take turns of their own (catchup_compare.go). It fetches large entries
// beside its feed (device_large.go). Its request may include its first sync (device_opening.go). Its syncs wait while the
// core does not know the rules of a table's plugin (device_rules.go).
//
// A step also makes the patches of large values, once for all replicas (patches*.go). It encodes only the forms of
// an entry that some connection can get (reader_section.go).
//
// Each sync also reports the replica's progress, from which the core lists its replicas (replicas.go).
//
// All waiting uses channels and timers, so the package runs in the virtual time of testing/synctest.
package publisher
