package shard

import (
	"cmp"
	"math/rand/v2"
	"time"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// Host is the environment that a node's replicas share. Its owner sets Now before calling them, and
// drains Outbox, Events and Wake afterwards. Disc buffers all writes to the node's disk.
type Host struct {
	Address Address
	// Start is a random number that identifies this incarnation of the node.
	Start  uint64
	Disc   *store.Buffer
	Rand   *rand.Rand
	Tuning Tuning
	// Release is the highest feature level that the node understands; 0 means LatestRelease.
	Release uint64
	// Memory scales the caches and queues that Tuning does not set. It may be nil, and is for internal use.
	Memory *memlimit.Limit

	Now Now
	// IsLeaving makes the replicas transfer their leaderships and stop campaigning.
	IsLeaving bool
	// NumReplicas, unless it is 0, makes that many replicas share the sizes of the caches and the rate
	// of snapshots, which otherwise apply to each.
	NumReplicas int
	// Clients lists the Start of other nodes that are up. They may hold locks without being members.
	Clients []uint64
	// RoundTrip is the longest round-trip time to a node of another site, or 0. It extends the timeouts.
	RoundTrip time.Duration

	Outbox []Envelope
	Events []Event
	// Wake is the monotonic time at which a replica needs an Advance even without new input, or 0.
	Wake time.Duration

	// numStates counts the state machines created so far; see View.StateID.
	numStates uint64
	// numTransfers counts the snapshots that are being sent.
	numTransfers int
}

func (h *Host) rowCacheBytes() int {
	return cmp.Or(h.Tuning.CacheBytes, h.scale(32<<20, 1)) / max(h.NumReplicas, 1)
}

func (h *Host) logCacheBytes() int { return h.scale(cacheBytes, 1) / max(h.NumReplicas, 1) }

func (h *Host) snapshotBytesPerTick() int {
	return cmp.Or(h.Tuning.SnapshotBytesPerSecond, 16e6) / int(time.Second/TickInterval) / max(min(h.numTransfers, h.NumReplicas), 1)
}

// maxRoundTrip bounds the effect of a congested link on the timeouts.
const maxRoundTrip = time.Second

// electionTicks returns the election timeout, which is at least ten round trips.
func (h *Host) electionTicks() int {
	return max(ElectionTicks, int((10*min(h.RoundTrip, maxRoundTrip)+TickInterval-1)/TickInterval))
}

// RetryTimeout is like the function of that name, but allows two more round trips between sites.
func (h *Host) RetryTimeout(bytes int) time.Duration {
	return RetryTimeout(bytes) + 2*min(h.RoundTrip, maxRoundTrip)
}

// WakeAt requests an Advance no later than t.
func (h *Host) WakeAt(t time.Duration) {
	if h.Wake == 0 || t < h.Wake {
		h.Wake = max(t, 1)
	}
}

// Tuning holds the settings that may differ between nodes.
type Tuning struct {
	// KeepLog is how long applied entries are kept, unless they exceed LogBytes; 0 means two
	// minutes. A member that is down for longer needs a snapshot. Entries that all members have may
	// be dropped sooner.
	KeepLog time.Duration
	// ChunkBytes is the size of a snapshot chunk; 0 means 512 KiB. Eight chunks are in flight at a
	// time.
	ChunkBytes int
	// SnapshotBytesPerSecond limits the rate at which a leader sends snapshots; 0 means 16 MB. A
	// higher rate slows down its writes.
	SnapshotBytesPerSecond int
	// CacheBytes is the size of a replica's cache of recently read or written keys; 0 means 32 MiB.
	CacheBytes int
	// LogBytes bounds a replica's log; 0 means 96 MiB. A member that misses more than three quarters
	// of that may need a snapshot. While a member catches up from a snapshot, the leader's log may
	// exceed the bound by the size of that snapshot.
	LogBytes int
}

// Envelope is an outgoing message with its destination.
type Envelope struct {
	To      Address
	Message Message
}

// Event is an occurrence that operators should know about.
type Event struct {
	Kind  EventKind
	Shard ID
	Err   error
}

// EventKind says what has happened.
type EventKind string

// Events that concern one replica.
const (
	Elected      EventKind = "leader elected"
	Reconfigured EventKind = "members changed"
	Installed    EventKind = "snapshot installed"
	Recovered    EventKind = "recovered as a new generation"
	Diverged     EventKind = "replica differs from the others"
	Forked       EventKind = "replica has writes that the leader lacks, and discards them"
	Stopped      EventKind = "replica stopped"
	rangeChanged EventKind = "key range changed"
)

// RetryTimeout returns how long to wait for a response before resending, given the number of bytes
// in flight. It allows for links as slow as 16 Mbit/s.
func RetryTimeout(bytes int) time.Duration {
	return 3*TickInterval + time.Duration(bytes)*time.Second/2e6
}
