package strong

import (
	"math"
	"time"

	"github.com/kvnode/kvnode/internal/strong/internal/multiraft"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// The shards of a cluster.
const (
	// Meta holds table 0, for the cluster's own records.
	Meta shard.ID = iota
	// Data holds all other tables.
	Data
)

// DefaultTimeout applies to calls that have no deadline.
const DefaultTimeout = 5 * time.Second

// Input is an event for [Core.Step]: a Tick, Woken, Arrived, Written, Call, Cancel, StalePeer or
// Leave.
type Input interface{ applyTo(c *Core) }

type (
	// Tick must be delivered every [shard.TickInterval].
	Tick struct{}
	// Woken is delivered at the time that an earlier step requested in [Effects.Wake].
	Woken struct{}
	// Arrived is a frame from another node. The core retains the payload.
	Arrived struct {
		From    string
		Payload []byte
	}
	// Written reports the completion of [Effects.Write]. An error stops the core.
	Written struct{ Err error }
	// Cancel fails a call as if it had timed out.
	Cancel struct{ ID uint64 }
	// Leave announces that the node is about to stop. It transfers its leaderships and no longer
	// campaigns.
	Leave struct{}
)

// Call is a client's request: a write (Request), a bootstrap (Birth), a Recovery, or otherwise a
// Read. It gets exactly one Reply.
type Call struct {
	// ID is returned in the reply. It must not be 0.
	ID    uint64
	Shard shard.ID
	// Timeout defaults to DefaultTimeout.
	Timeout time.Duration

	// Request is answered once this node has applied it, and must not be modified until then.
	Request *shard.Request
	// MayUseReserve lets the Request use the disk space that is reserved for deletes; see [Tx.AllowReserve].
	MayUseReserve bool
	Birth         *Bootstrap
	// Recovery is answered once it has started. It is complete when the node is the leader.
	Recovery *Recovery
	Read     Read
	// Watch makes a local Read wait until one of some keys changes.
	Watch *Watch
	// IsGuess marks an optimistic local Read, which may be served from a cached view that is
	// slightly behind the local replica.
	IsGuess bool
	// Command manages the groups of a host of sharded tables. It is for internal use.
	Command *multiraft.Command

	fetch *fetch
	// batch is set if the call is made on behalf of a read batch.
	batch *readBatch
	// awaitsSync is set by Synced.
	awaitsSync bool
}

// Synced returns a call whose local read waits until the state that the replica had at its start is on disk. Local reads
// otherwise go back after a crash, until a leader says what was committed.
func (call Call) Synced() Call {
	call.awaitsSync = true
	return call
}

// Read requests a view. The zero value is a linearizable read: it sees every write that any node
// acknowledged before the read began.
type Read struct {
	// Local reads the local replica as it is, without contacting other nodes.
	Local bool
	// AtLeast waits until the replica has reached this version.
	AtLeast shard.Version
	// Unmarked waits until a transaction holds no locks. Its age identifies it.
	Unmarked shard.Age
	// Prefetch is a key that the caller will read. It saves a round trip if the view is remote.
	Prefetch shard.Key
}

// NeverConfirmed is the staleness of a replica that has not reached a leader since the node
// started.
const NeverConfirmed time.Duration = math.MaxInt64

// Reply answers a Call.
type Reply struct {
	ID     uint64
	Err    error
	Answer shard.Answer
	// View must be closed by the caller. It includes every write acknowledged more than Staleness
	// ago.
	View      *shard.View
	Staleness time.Duration
	// Unchanged is set for a Watch: none of its keys changed between its previous reply and this
	// version.
	Unchanged shard.Version
	// Time accompanies a view, and estimates the shard's current time.
	Time shard.Time
	// MayRaise accompanies a view of a local replica; see [shard.Replica.MayRaise]. It is for internal use.
	MayRaise bool
	// Survey answers a Command.
	Survey *multiraft.Survey

	remote *remoteView
}

// Effects are the actions that the caller of Step must carry out. The slices are valid until the
// next step.
type Effects struct {
	// Write is a batch to write, and to acknowledge with Written. Only one is in flight at a time.
	Write   *store.Batch
	Frames  []Frame
	Replies []Reply
	Events  []shard.Event
	// Wake is the latest monotonic time for the next step; 0 means that the next Tick is soon
	// enough.
	Wake time.Duration
}

// Frame is an encoded message for another node.
type Frame struct {
	To      string
	Lane    int
	Payload []byte
}

// The lanes, numbered as in package bus. Quick frames must never wait behind bulk frames.
const (
	LaneQuick = 0 // greetings, heartbeats, votes, reads, acknowledgements
	LaneBulk  = 1 // proposals, entries, snapshots
)

// Events that concern a whole node. Their values name counters in the simulation's reports, so they
// keep their wording.
const (
	Bootstrapped       shard.EventKind = "groups founded"
	BootstrapAbandoned shard.EventKind = "birth given up for another"
	Superseded         shard.EventKind = "a later generation has taken over"
	LeftBehind         shard.EventKind = "a later generation has taken over, and lacks some of what is here"
	Stalled            shard.EventKind = "disc does not answer"
	Resumed            shard.EventKind = "disc answers again"
	Unreadable         shard.EventKind = "frame not understood"
	Failed             shard.EventKind = "consistent tables stopped"
)
