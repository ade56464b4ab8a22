package sim

import (
	"context"
	"fmt"
	"io"
	"maps"
	"time"
)

// Options select a history. The same options always give the same history.
type Options struct {
	// Seed determines all random choices.
	Seed uint64
	// Nodes is the initial number of nodes, at most MaxNodes. If it is 0, the seed decides.
	Nodes int
	// Faults are the kinds of fault that may occur, or 0 for all. The seed decides which of them
	// do, and how often.
	Faults Faults
	// Length is how long clients and faults are active, in virtual time. If it is 0, the seed
	// decides.
	Length time.Duration
	// Discs gives every node a disk and stores all tables on it.
	Discs bool
	// Updates makes the clients use updates, counters and expiring keys. Otherwise they do so only
	// in some histories.
	Updates bool
	// Trace, if not nil, receives a line for everything that happens.
	Trace io.Writer
}

// MaxNodes limits the size of a simulated cluster, including nodes that join.
const MaxNodes = 9

// Report summarizes one history.
type Report struct {
	// Nodes is the number of nodes, including those that joined.
	Nodes int
	// Virtual is the simulated time that passed.
	Virtual time.Duration
	// Trace is a hash of all inputs and effects of all nodes. Equal options give equal hashes.
	Trace uint64
	// Counts records how often things happened.
	Counts Counts
}

// Violation is a broken guarantee, with the options of the history that shows it.
type Violation struct {
	// Options replay the history.
	Options Options
	// At is the virtual time at which it was detected.
	At  time.Duration
	Err error
}

// Error implements error. The message includes the seed.
func (v *Violation) Error() string {
	return fmt.Sprintf("seed %d after %v: %v", v.Options.Seed, v.At, v.Err)
}

// Unwrap returns the underlying error.
func (v *Violation) Unwrap() error { return v.Err }

// Run plays one history and lets the cluster quiesce. It returns a *Violation if a guarantee was
// broken, and another error if the context is done or the options are invalid. It uses one
// goroutine, and any number of histories may run concurrently.
func Run(ctx context.Context, o Options) (Report, error) {
	if o.Nodes < 0 || o.Nodes > MaxNodes || o.Length < 0 {
		return Report{}, fmt.Errorf("simulate: %d nodes for %v: give 0 to %d nodes and no negative time", o.Nodes, o.Length, MaxNodes)
	}
	h := newHistory(o)
	h.interrupted = ctx.Err
	err := h.play()
	return Report{Nodes: len(h.nodes), Virtual: h.now.Sub(h.begin), Trace: h.trace.sum(), Counts: maps.Clone(h.counts)}, err
}
