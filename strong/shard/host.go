package shard

import (
	"math/rand/v2"
	"time"

	"github.com/kvnode/kvnode/strong/store"
)

// Host is what the replicas of a node share. Its owner sets Now before it calls them, and empties
// Outbox, Events and Wake afterwards.
type Host struct {
	Address Address
	// Start is a random number that names this start of the node.
	Start  uint64
	Disc   *store.Buffer
	Rand   *rand.Rand
	Tuning Tuning
	// Release is the highest that the node understands; 0 means LatestRelease.
	Release uint64

	Now Now
	// IsLeaving makes replicas hand their leaderships over, and stand for none.
	IsLeaving bool

	Outbox []Envelope
	Events []Event
	// Wake is the monotonic time at which a replica wants an Advance although nothing has happened, or 0.
	Wake time.Duration

	// numStates counts the states that its replicas have had.
	numStates uint64
}

// WakeAt asks for the next Advance by some time.
func (h *Host) WakeAt(t time.Duration) {
	if h.Wake == 0 || t < h.Wake {
		h.Wake = max(t, 1)
	}
}

// Tuning is the settings in which nodes may differ.
type Tuning struct {
	// KeepLog is how long applied entries stay, unless they exceed LogBytes; 0 means two minutes.
	// A member that is down for longer needs a snapshot. Entries that all members have may go sooner.
	KeepLog time.Duration
	// ChunkBytes is the size of a snapshot's pieces, of which eight are under way; 0 means 512 KiB.
	ChunkBytes int
	// SnapshotBytesPerSecond limits what a leader sends; 0 means 16 MB. More slows its writes down.
	SnapshotBytesPerSecond int
	// CacheBytes is a replica's memory for keys that were lately read or written; 0 means 32 MiB.
	CacheBytes int
	// LogBytes bounds a replica's log; 0 means 96 MiB. A member that misses more needs a snapshot. While
	// a member catches up from a snapshot, the leader's log may exceed it by the size of that snapshot.
	LogBytes int
}

// Envelope is a message on its way out.
type Envelope struct {
	To      Address
	Message Message
}

// Event is something that operators want to know.
type Event struct {
	Kind  EventKind
	Shard ID
	Err   error
}

// EventKind says what has happened.
type EventKind string

// What happens to replicas.
const (
	Elected      EventKind = "leader elected"
	Reconfigured EventKind = "members changed"
	Installed    EventKind = "snapshot installed"
	Recovered    EventKind = "recovered as a new generation"
	Diverged     EventKind = "replica differs from the others"
	Forked       EventKind = "replica has writes that the leader lacks, and discards them"
	Stopped      EventKind = "replica stopped"
)

// RetryTimeout returns how long to wait for an answer before sending again, while so many bytes are under
// way. It allows for links of 16 Mbit/s.
func RetryTimeout(bytes int) time.Duration {
	return 3*TickInterval + time.Duration(bytes)*time.Second/2e6
}
