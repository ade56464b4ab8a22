package kv

import (
	"context"
	"time"
)

// Consistency is the kind of a table.
type Consistency string

// The kinds of table.
const (
	// Eventual tables are eventually consistent: they stay writable during a network split, and
	// concurrent writes become siblings. This is the default, which TableInfo reports as empty.
	Eventual Consistency = "eventual"
	// Strong tables are strongly consistent: a majority of the voters commits each write, reads are
	// linearizable, and transactions are serializable across all strong tables.
	Strong Consistency = "strong"
)

// CallOptions adjusts calls on strong tables. Pass it with [WithCallOptions]. Eventual tables
// refuse AtLeast with ErrUnsupported, honor IdempotencyKey and Retry in a put or delete as described
// there, and ignore the other fields.
type CallOptions struct {
	// Local lets a read use the local node's replica as it is. Such a read works without a
	// majority, but may be stale.
	Local bool
	// AtLeast makes a read wait until the replica has reached this version.
	AtLeast uint64
	// IdempotencyKey identifies one write. For an hour, repeating the write with the same key at
	// any node does not apply it again, and returns the first result, or ErrNotAcknowledged if that
	// was too large to keep for so long. Use it to retry after ErrOutcomeUnknown. Dropping a table,
	// clearing it and deleting by pattern do not accept an idempotency key.
	//
	// A three-way table applies a put or delete once if it is repeated within ten minutes with the
	// same key, value and context. Other eventual tables ignore the field in a put or delete. All of them
	// refuse it with ErrUnsupported in Incr and CallCommand, whose repetition would count twice.
	IdempotencyKey string
	// Retry, if positive, marks a put or delete as a repetition of one whose outcome is unknown, and
	// is the time since the first attempt was sent. An eventual table that cannot tell whether it has
	// applied that attempt writes nothing, and returns ErrNotAcknowledged. Strong tables ignore it.
	Retry time.Duration
	// OmitPrevious declares that the caller does not need Written.Previous. A put then does not
	// have to read its key, and the old value is not stored with an idempotency key.
	OmitPrevious bool
	// KeyGroup names the key group of an interactive transaction on a sharded table.
	KeyGroup KeyGroup
	// Report, if not nil, receives the version that the call read or wrote. It runs in the caller's
	// goroutine.
	Report func(VersionInfo)
}

// VersionInfo identifies the state of the strong tables that a call read or that its write
// produced. All strong tables share one Version, which grows with each transaction.
type VersionInfo struct {
	Version uint64
	// Staleness is set for local reads: it is how long ago the replica was last known to be up to
	// date. It is Forever if the replica has not reached a leader since its node started.
	Staleness time.Duration
}

type callOptionsKey struct{}

// WithCallOptions returns a context that applies the options to every call made with it.
func WithCallOptions(ctx context.Context, t CallOptions) context.Context {
	return context.WithValue(ctx, callOptionsKey{}, t)
}

// CallOptionsOf returns the options set by WithCallOptions, or the zero value.
func CallOptionsOf(ctx context.Context) CallOptions {
	t, _ := ctx.Value(callOptionsKey{}).(CallOptions)
	return t
}

// StrongTableReporter is a Store that honors CallOptions.
type StrongTableReporter interface {
	// HasConsistentTables reports whether there may be strong tables. While it is false
	// CallOptions.Report is never called, so callers can skip setting it. It never blocks.
	HasConsistentTables() bool
}

// VoterManager is a Store that manages the Raft membership of its strong tables.
type VoterManager interface {
	// Voters lists the replicas and their roles, as far as the local node knows.
	Voters(ctx context.Context) (Voters, error)
	// SetVoters makes the named nodes the voters, and fixes their number. They must be connected
	// and have data directories. With no names, the number may grow automatically again.
	//
	// It needs a majority of the current voters. After ErrOutcomeUnknown the change may still take
	// effect, and the call is safe to repeat.
	SetVoters(ctx context.Context, names []string) error
}

// Voters lists the replicas of the strong tables, both voters and learners.
type Voters struct {
	// Seats are sorted by node name. A node without a replica reports none.
	Seats []Seat `json:"seats"`
	// Fixed reports that the number of voters was set explicitly and does not grow automatically.
	Fixed bool `json:"fixed"`
	// Changing reports that a membership change is in progress.
	Changing bool `json:"changing"`
}

// Seat describes one replica of the strong tables. A seat belongs to a data directory, not to a
// node name. A replica that does not vote is a learner.
type Seat struct {
	Node      string `json:"node"`
	Votes     bool   `json:"votes"`
	Leads     bool   `json:"leads"`
	Connected bool   `json:"connected"`
	// Lost reports that the node has come back without the data directory that held this replica.
	Lost bool `json:"lost"`
	// Lag is the number of transactions by which a connected replica trails the most advanced one.
	// Nodes report their progress four times a second.
	Lag uint64 `json:"lag"`
	// Behind reports that a connected replica lacks entries that the local node applied seconds
	// ago.
	Behind bool `json:"behind,omitempty"`
}

// ReplicaStatus describes a node's replica of the strong tables.
type ReplicaStatus struct {
	Version uint64 `json:"version"`
	// Leader is the name of the Raft leader, which may be this node. It is empty while none is
	// known.
	Leader string `json:"leader,omitempty"`
	// Problem says why the node cannot serve strong tables. It is empty if it can.
	Problem string `json:"problem,omitempty"`
	// Shards is nil unless the cluster has had a sharded table.
	Shards *ShardHealth `json:"shards,omitempty"`
}

// Names returns the names of the voters for display. A lost seat is marked as such.
func (v Voters) Names() (names []string) {
	for _, s := range v.Seats {
		switch {
		case s.Votes && s.Lost:
			names = append(names, s.Node+" (an earlier disk)")
		case s.Votes:
			names = append(names, s.Node)
		}
	}
	return names
}

// Recoverer is a Store that can repair the Raft group of its strong tables.
type Recoverer interface {
	// Recover forces a new group after a majority of the voters is permanently lost, starting from
	// the most advanced reachable replica. Writes that only the lost voters had are gone. The
	// caller must name exactly the lost voters. With no names it is a dry run that reports what
	// would happen.
	Recover(ctx context.Context, lost []string) (Recovery, error)
	// Adopt copies the local node's strong tables into another group, as NAME.GROUP, and makes the
	// nodes of its own group join that one. Use it on the smaller of two groups that have met, or
	// on a node that a recovery has left behind. If it is interrupted, repeat it at the same node.
	Adopt(ctx context.Context) ([]RestoredTable, error)
}

// Recovery is the plan or the result of [Recoverer.Recover].
type Recovery struct {
	// Lost names the voters that are unreachable or have come back with a different disk.
	Lost []string `json:"lost"`
	// Node has the most advanced replica, and is the only voter afterwards.
	Node string `json:"node"`
	// Version is the version of that replica. Later writes may be lost even though they were
	// acknowledged.
	Version uint64 `json:"version"`
	// Done reports that the recovery was carried out. It is false for a dry run.
	Done bool `json:"done"`
	// Ranges lists what is recovered of sharded tables. If only they need a recovery, Node is empty.
	Ranges []RecoveredRange `json:"ranges,omitempty"`
}
