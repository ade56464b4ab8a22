package kv

import "context"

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
