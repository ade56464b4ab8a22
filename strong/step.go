package strong

import (
	"math"
	"time"

	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
)

// The shards of a cluster.
const (
	// Meta holds table 0, for the cluster's own records.
	Meta shard.ID = iota
	// Data holds all other tables.
	Data
)

// DefaultTimeout is that of calls without one.
const DefaultTimeout = 5 * time.Second

// Input is something that has happened: a Tick, Woken, Arrived, Written, Call, Cancel, Sighted or Leave.
type Input interface{ applyTo(c *Core) }

type (
	// Tick comes every [shard.TickInterval].
	Tick struct{}
	// Woken comes at the time that an earlier step has named as its Wake.
	Woken struct{}
	// Arrived is a frame from another node. The core keeps the payload.
	Arrived struct {
		From    string
		Payload []byte
	}
	// Written answers the Write of an earlier step. An error stops the core.
	Written struct{ Err error }
	// Cancel ends a call as its timeout would.
	Cancel struct{ ID uint64 }
	// Leave says that the node is about to end. It hands its leaderships over, and takes none.
	Leave struct{}
)

// Call is a client's question: a Request, a Birth, a Recovery, or else a Read. It gets exactly one Reply.
type Call struct {
	// ID comes back in the reply. It is not 0.
	ID    uint64
	Shard shard.ID
	// Timeout is DefaultTimeout if it is 0.
	Timeout time.Duration

	// Request is answered when this node has applied it. It must not change until then.
	Request *shard.Request
	Birth   *Bootstrap
	// Recovery is answered when it has begun. It is over when the node leads.
	Recovery *Recovery
	Read     Read
	// Watch lets a local Read wait for some keys.
	Watch *Watch
	// IsGuess says that a local Read may get a view that the copy here has just left behind.
	IsGuess bool
}

// Read asks for a view. The zero value is linearizable: it shows all that was answered before, anywhere.
type Read struct {
	// Local takes this node's copy as it is, and asks nobody.
	Local bool
	// AtLeast waits for a version.
	AtLeast shard.Version
	// Unmarked waits until this owner has no marks.
	Unmarked shard.Age
}

// NeverConfirmed is the staleness of a copy that has reached no leader since the node started.
const NeverConfirmed time.Duration = math.MaxInt64

// Reply answers a Call.
type Reply struct {
	ID     uint64
	Err    error
	Answer shard.Answer
	// View is the caller's to close. It has all that was answered up to Staleness ago.
	View      *shard.View
	Staleness time.Duration
	// Unchanged answers a Watch: from its last reply up to this version, none of its keys has changed.
	Unchanged shard.Version
	// Time comes with a view: about what the shard's is now.
	Time shard.Time
}

// Effects are what a step wants done. The slices are valid until the next step.
type Effects struct {
	// Write is to be answered with Written. Until then there is no other.
	Write   *store.Batch
	Frames  []Frame
	Replies []Reply
	Events  []shard.Event
	// Wake is the monotonic time at which the core wants its next step at the latest; 0 means the next Tick.
	Wake time.Duration
}

// Frame is bytes for another node.
type Frame struct {
	To      string
	Lane    int
	Payload []byte
}

// The lanes, numbered as those of package bus. Frames of the first must not wait for the second.
const (
	LaneQuick = 0 // greetings, heartbeats, votes, reads, confirmations
	LaneBulk  = 1 // proposals, entries, snapshots
)

// What happens to nodes.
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
