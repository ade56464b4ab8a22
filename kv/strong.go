package kv

import (
	"context"
	"time"
)

// Consistency is the kind of a table.
type Consistency string

// The kinds of table.
const (
	// Eventual tables are always writable. TableInfo leaves it out.
	Eventual Consistency = "eventual"
	// Strong tables are consistent: a majority agrees on each write, and they have transactions.
	Strong Consistency = "strong"
)

// CallOptions say how a consistent table is asked.
type CallOptions struct {
	// Local lets a read take the asked node's copy as it is, also without a majority.
	Local bool
	// AtLeast lets a read wait until the copy has this version.
	AtLeast uint64
	// IdempotencyKey names one write. For an hour the same write with the same key is not applied
	// again, at any node, and gets the first answer. Tables that are always writable ignore it.
	IdempotencyKey string
	// OmitPrevious says that nobody looks at Written.Previous, so that a put need not read its key, nor an idempotency key keep that value.
	OmitPrevious bool
	// Report, unless it is nil, is told what an answer rests on, in the caller's goroutine.
	Report func(VersionInfo)
}

// VersionInfo is the state of all consistent tables that was read, or that a write has made.
type VersionInfo struct {
	Version uint64
	// Staleness is how long ago the copy of a local read was last known to be up to date. It is
	// Forever if it has reached no leader since its node started.
	Staleness time.Duration
}

type callOptionsKey struct{}

// WithCallOptions returns a context whose calls have these terms.
func WithCallOptions(ctx context.Context, t CallOptions) context.Context {
	return context.WithValue(ctx, callOptionsKey{}, t)
}

// CallOptionsOf returns what WithCallOptions has put into a context, or the zero Terms.
func CallOptionsOf(ctx context.Context) CallOptions {
	t, _ := ctx.Value(callOptionsKey{}).(CallOptions)
	return t
}

// StrongTableReporter is a Store that heeds Terms.
type StrongTableReporter interface {
	// HasConsistentTables is false while no answer would be reported, so that callers can save the effort. It never waits.
	HasConsistentTables() bool
}

// VoterManager is a Store with voters for consistent tables.
type VoterManager interface {
	// Voters says who votes, as far as the asked node knows.
	Voters(ctx context.Context) (Voters, error)
	// SetVoters gives the votes to these nodes, which must be there and have data directories, and
	// fixes their number. Without names the number may grow again. It needs a majority of the present
	// voters. After ErrOutcomeUnknown the change may still be made, and the call may be repeated.
	SetVoters(ctx context.Context, names []string) error
}

// Voters lists the copies of the consistent tables.
type Voters struct {
	// Seats are in the order of the nodes' names. A node that has no copy knows none.
	Seats []Seat `json:"seats"`
	// Fixed says that the number of voters was chosen, and does not grow.
	Fixed bool `json:"fixed"`
	// Changing says that a change of the seats is under way.
	Changing bool `json:"changing"`
}

// Seat is one copy of the consistent tables.
type Seat struct {
	Node      string `json:"node"`
	Votes     bool   `json:"votes"`
	Leads     bool   `json:"leads"`
	Connected bool   `json:"connected"`
	// Lost says that the node has come back with another disc than this one.
	Lost bool `json:"lost"`
	// Lag is by how many transactions a connected copy is behind the foremost. Nodes tell that four
	// times a second.
	Lag uint64 `json:"lag"`
	// Behind says that a connected copy lacks entries that the local node applied seconds ago.
	Behind bool `json:"behind,omitempty"`
}

// ReplicaStatus is how a node's copy of the consistent tables is.
type ReplicaStatus struct {
	Version uint64 `json:"version"`
	// Leader is the node that this one follows, or itself; empty while it knows none.
	Leader string `json:"leader,omitempty"`
	// Problem says why the node cannot serve these tables; empty when it can.
	Problem string `json:"problem,omitempty"`
}

// Names returns those of the voters. That of a lost disc says so.
func (v Voters) Names() (names []string) {
	for _, s := range v.Seats {
		switch {
		case s.Votes && s.Lost:
			names = append(names, s.Node+" (an earlier disc)")
		case s.Votes:
			names = append(names, s.Node)
		}
	}
	return names
}

// Recoverer is a Store that can mend the group of voters of its consistent tables.
type Recoverer interface {
	// Recover goes on from the most advanced copy that can be reached, when a majority of the voters is
	// gone for good. What only the lost had is gone. They must all be named; without names nothing is
	// done, and the result says what would be.
	Recover(ctx context.Context, lost []string) (Recovery, error)
	// Adopt puts the consistent tables of the asked node beside those of the others, as NAME.GROUP, and
	// lets its group's nodes join these. It is for the smaller of two groups that have met, and for a
	// node that a recovery has left behind. If it breaks off, it is to be repeated at the same node.
	Adopt(ctx context.Context) ([]RestoredTable, error)
}

// Recovery says how consistent tables go on after the loss of a majority.
type Recovery struct {
	// Lost are the voters that are away, or back with another disc.
	Lost []string `json:"lost"`
	// Node has the most advanced copy, and is the only voter afterwards.
	Node string `json:"node"`
	// Version is that of its copy: later writes may be gone, though they were answered.
	Version uint64 `json:"version"`
	// Done says that the recovery was made.
	Done bool `json:"done"`
}
