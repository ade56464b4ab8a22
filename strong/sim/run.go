// Package sim plays random histories of whole clusters with consistent tables, in virtual time, and
// checks what they promise. The nodes are real cores and the clients run real transactions; network,
// discs and clocks are simulated. One seed gives one history.
//
// The checks see what clients see. Single keys must be linearizable (registers.go), also under calls that
// share a commit (swaps.go). Transactions must form no cycle (package check), and no read may find another sum in the bank (bank.go). A watcher that
// moves from node to node sees each change once and in order (watcher.go). When the faults end, all
// members must come to the same state (history.go). Keys that expire together are absent together, and a rolling
// restart loses no time (expiry.go). A new cluster repeats no version of its predecessor (successor.go).
//
// A history is replayed, with a trace, by
//
//	kvnode torture --consistency strong --seed 1234 --trace
package sim

import (
	"context"
	"fmt"
	"io"
	"time"
)

// MaxNodes bounds a simulated cluster.
const MaxNodes = 9

// Options say which history to play.
type Options struct {
	Seed uint64
	// Nodes is the size of the cluster; 0: as the seed says.
	Nodes int
	// Faults may happen; nil: all.
	Faults []Fault
	// Trace receives a line for each fault, call and event; nil: nobody reads.
	Trace io.Writer
}

// Report is what happened in one history.
type Report struct {
	// Virtual is the time that passed in the simulated world.
	Virtual time.Duration
	// Trace is a hash of all frames and their times: equal options give equal hashes.
	Trace uint64
	// Counts say how often each fault was met, and other things happened.
	Counts map[string]int
}

// Violation is a promise that was broken.
type Violation struct {
	Seed uint64
	// At is when it showed, in virtual time.
	At  time.Duration
	Err error
}

// Error implements error.
func (v *Violation) Error() string { return fmt.Sprintf("seed %d after %v: %v", v.Seed, v.At, v.Err) }

// Unwrap returns what was broken.
func (v *Violation) Unwrap() error { return v.Err }

// Run plays one history. The error is a *Violation when a promise was broken, and otherwise says that
// the context has ended or that the options make no sense. Any number of histories may run at once.
func Run(ctx context.Context, o Options) (Report, error) {
	if o.Nodes < 0 || o.Nodes > MaxNodes {
		return Report{}, fmt.Errorf("simulate %d nodes: give 0 to %d", o.Nodes, MaxNodes)
	}
	if err := ctx.Err(); err != nil {
		return Report{}, fmt.Errorf("simulate: %w", err)
	}
	w := newWorld(o.Seed, o.Trace)
	ctx = context.WithoutCancel(ctx) // a deadline in real time would change the history
	w.run(func() {
		h := newHistory(w, o)
		h.play(ctx)
		h.playEpilogue(ctx)
	})
	report := Report{Virtual: w.now, Trace: w.hash, Counts: w.counts}
	if w.err != nil {
		return report, &Violation{Seed: o.Seed, At: w.now, Err: w.err}
	}
	return report, nil
}

// playEpilogue follows some histories with procedures whose checks need a cluster without other faults.
func (h *history) playEpilogue(ctx context.Context) {
	w := h.w
	hasTime := func() bool { return w.now < doomsday/2 }
	if len(h.troubles.among(Restart, Crash)) == 2 && w.chance(0.25) && hasTime() {
		h.restartInTurn(ctx)
	}
	if len(h.troubles.among(LostDisk)) == 1 && w.chance(0.1) && hasTime() {
		h.startOver(ctx)
	}
}
