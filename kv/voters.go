package kv

import "context"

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
