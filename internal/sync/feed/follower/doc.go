// Package follower is the replica's side of the feed. It keeps a copy of the selected tables in
// memory, and decides which core to follow. Package feed describes the protocol.
//
// [Machine] makes all decisions. It is a deterministic state machine without goroutines, clock or
// I/O: its inputs are frames, failures and ticks, and its [Output] says which feeds to open or close
// and which sync to send. [Follower] runs it over a [Transport], and lets callers wait for it.
//
// Readers use a [Snapshot], which is immutable and is replaced atomically, so they take no lock. Each
// table in it is a copy-on-write B-tree.
//
// A connection applies its frames to private drafts of the tables (draft.go), and publishes clones of
// them (publish.go). A draft is first published when its catch-up is complete and a later sync has
// been answered, and then after every frame. When the connection breaks its drafts are discarded, and
// the next one resumes from the tokens of the published copies. These invariants follow:
//
//   - A key goes back to an earlier value only with a full copy, which is reported as an event.
//   - The published strong tables are all at one version.
//   - A published table has everything that the core had when the table's last sync was sent.
//
// To choose a core, the machine probes each by opening a feed without tables, whose first frame
// describes the core (cores.go). A majority core is one that reaches a majority of the members known
// to the core that was last followed, or of its own if those have since been forgotten or the cluster
// has been restored ([feed.Cluster.Supersedes]). Only such a core may replace or remove a published
// copy, unless that is of a strong table of which the core has a later version. Otherwise one core that
// restarts empty during a network split would wipe every replica that finds it. A replica also moves
// when its core asks it to, to even out the load (move.go).
//
// A replica that reaches no core stays ready, because its copy is the best there is. One that reaches
// cores and can follow none does not, because the cluster may be moving on without it.
//
// A replica with [Config.Device] also keeps its copy on disk, and shows pending writes (device.go).
//
// Entries with patches are expanded before they reach a draft (patches.go).
//
// Times of the type time.Duration are readings of a monotonic clock.
package follower
