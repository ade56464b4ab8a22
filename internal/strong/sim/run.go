// Package sim is a deterministic simulation of clusters with strong tables. The nodes are real
// strong.Cores and the clients run real transactions, while the network, the disks and the clocks
// are simulated in virtual time. One seed gives one history.
//
// A history (history.go) bootstraps a cluster and runs client workloads against it, while faults
// are injected (faults.go) and an operator changes members and replaces disks (operator.go). The
// machinery is in world.go, node.go and network.go.
//
// The checks use only what clients can see:
//
//   - Operations on single keys are linearizable, including those that share a commit
//     (registers.go).
//   - Transactions are strictly serializable, and every read finds the same total in the bank
//     (bank.go).
//   - A watcher that moves from node to node sees each change once, and in order (watcher.go),
//     with the value that it replaced if the table records that (previous.go).
//   - Keys that expire together disappear together, and a rolling restart loses no time
//     (expiry.go).
//   - When the faults stop, all members converge on the same state, and a new cluster repeats no
//     version of its predecessor (history.go).
//   - Function calls on named tables are atomic, take effect at most once, and answer only from
//     committed values (functions.go).
//   - Indexes agree with their keys, transforms are atomic, and neither loses a write nor leaves
//     rows behind (documents.go).
//   - Sharded tables keep their guarantees while shards split, merge, move and are recovered
//     (shards.go).
//   - A restore that is killed or fails leaves its table wholly old or wholly restored, and leaves
//     no rows behind (restores.go).
//
// The tests of this package also script specific scenarios on the same machinery. To replay a
// history with a trace, run
//
//	kvnode torture --consistency strong --seed 1234 --trace
package sim

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"time"
)

// MaxNodes is the largest size of a simulated cluster.
const MaxNodes = 9

// Options selects a history.
type Options struct {
	Seed uint64
	// Nodes is the size of the cluster; 0 lets the seed decide.
	Nodes int
	// Faults lists the faults that may occur; nil means all.
	Faults []Fault
	// Trace, if not nil, receives a line for each fault, call and event.
	Trace io.Writer
}

// Report summarizes one history.
type Report struct {
	// Virtual is the virtual time that the history took.
	Virtual time.Duration
	// Trace is a hash of all frames and their times. Equal options give equal hashes.
	Trace uint64
	// Counts says how often each fault, and various other events, occurred.
	Counts map[string]int
}

// Violation reports a guarantee that a history violated.
type Violation struct {
	Seed uint64
	// At is the virtual time at which it was detected.
	At  time.Duration
	Err error
}

// Error implements error.
func (v *Violation) Error() string { return fmt.Sprintf("seed %d after %v: %v", v.Seed, v.At, v.Err) }

// Unwrap returns Err.
func (v *Violation) Unwrap() error { return v.Err }

// Run simulates one history. The error is a *Violation if a guarantee was violated. Any other error
// means that the context is done or the options are invalid. Run may be called concurrently.
func Run(ctx context.Context, o Options) (Report, error) {
	if o.Nodes < 0 || o.Nodes > MaxNodes {
		return Report{}, fmt.Errorf("simulate %d nodes: give 0 to %d", o.Nodes, MaxNodes)
	}
	if err := ctx.Err(); err != nil {
		return Report{}, fmt.Errorf("simulate: %w", err)
	}
	w := newWorld(o.Seed, o.Trace)
	ctx = context.WithoutCancel(ctx) // a real-time deadline would make the history nondeterministic
	w.run(func() {
		h := newHistory(w, o)
		h.play(ctx)
		h.playEpilogue(ctx)
	})
	report, err := Report{Virtual: w.now, Trace: w.hash, Counts: w.counts}, w.err
	if err == nil {
		err = report.addPart(o, ^o.Seed, callCounts, func(h *history) { h.playCalls(ctx) })
	}
	if err == nil && o.Seed%documentSeeds == 0 {
		err = report.addDocuments(ctx, o)
	}
	if err != nil {
		return report, &Violation{Seed: o.Seed, At: report.Virtual, Err: err}
	}
	return report, nil
}

func (r *Report) addDocuments(ctx context.Context, o Options) error {
	return r.addPart(o, o.Seed^1<<63, documentCounts, func(h *history) { h.playDocuments(ctx) })
}

func (r *Report) addShards(ctx context.Context, o Options) error {
	seed := o.Seed ^ 1<<62
	o.Nodes = cmp.Or(o.Nodes, 3+rand.New(rand.NewPCG(seed, 1)).IntN(4))
	return r.addPart(o, seed, shardCounts, func(h *history) { h.playShards(ctx) })
}

func (r *Report) addRestores(ctx context.Context, o Options) error {
	seed := o.Seed ^ 1<<61
	o.Nodes = cmp.Or(o.Nodes, 3+rand.New(rand.NewPCG(seed, 1)).IntN(2))
	return r.addPart(o, seed, restoreCounts, func(h *history) { h.playRestores(ctx) })
}

// addPart plays a further part of a history on a new cluster, and returns its violation. Only the
// counters that start with the part's name are reported, so that its faults cannot hide that a fault
// was rare in the first part.
func (r *Report) addPart(o Options, seed uint64, name string, play func(*history)) error {
	w := newWorld(seed, o.Trace)
	w.hash = r.Trace
	w.tracef("a new cluster for %s; the clock starts again", name)
	w.run(func() { play(newHistory(w, o)) })
	r.Virtual, r.Trace = r.Virtual+w.now, w.hash
	for what, n := range w.counts {
		if strings.HasPrefix(what, name) {
			r.Counts[what] = n
		}
	}
	return w.err
}

// playEpilogue extends some histories with procedures whose checks need a cluster that is free of
// other faults.
func (h *history) playEpilogue(ctx context.Context) {
	w := h.w
	hasTime := func() bool { return w.now < timeLimit/2 }
	if len(h.injector.among(Restart, Crash)) == 2 && w.chance(0.25) && hasTime() {
		h.restartInTurn(ctx)
	}
	if len(h.injector.among(LostDisk)) == 1 && w.chance(0.1) && hasTime() {
		h.startOver(ctx)
	}
}
