package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// The names under which successful operations are counted.
const (
	countReads       = "reads of keys"
	countWrites      = "writes of keys"
	countConditional = "writes of keys, conditional"
	countTransfers   = "transfers"
	countSums        = "sums of the bank"
	countTickets     = "writes with an idempotency key"
	countRepeated    = "writes with an idempotency key, answered again"
	countChanges     = "changes watched"
	countMoves       = "watches resumed"
	countRestarts    = "watches restarted"
	countCommands    = "function calls, commands"
	countQueries     = "function calls, queries"

	// minSuccesses is how often each must succeed in a round.
	minSuccesses = 3
)

// recorder is the state that all clients share: a logical clock, the counts, and the first
// violation. It is safe for concurrent use.
type recorder struct {
	layout

	clock atomic.Int64
	wrote func(began time.Time)
	// mayLackTables means that a node may lose its disk in this round, and return without the
	// tables. It changes only between rounds.
	mayLackTables bool

	mu     sync.Mutex // guards what follows
	counts map[string]int
	broken error
}

// Counts returns how often each kind of call has succeeded, and how the others failed.
func (r *recorder) Counts() map[string]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.counts)
}

// Broken returns the first violation that was evident from a single response.
func (r *recorder) Broken() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.broken
}

// tick advances the logical clock and returns its time.
func (r *recorder) tick() int64 { return r.clock.Add(1) }

func (r *recorder) count(what string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.counts == nil {
		r.counts = map[string]int{}
	}
	r.counts[what]++
}

func (r *recorder) fail(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.broken = cmp.Or(r.broken, fmt.Errorf(format, args...))
}

// expect counts a failed call. Errors that no fault can explain are violations.
func (r *recorder) expect(err error) {
	switch {
	case err == nil:
	case errors.Is(err, kv.ErrNoTable) && !r.mayLackTables, errors.Is(err, kv.ErrBadToken):
		r.fail("a node has forgotten what a majority had agreed on: %w", err)
	case errors.Is(err, kv.ErrBadTxn):
		r.fail("a valid request was refused: %w", err)
	case errors.Is(err, kv.ErrTrapped):
		r.fail("a function got input that no client has written: %w", err)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		r.count("calls given up")
	default:
		r.count("calls ended as " + rest.ProblemOf(err).Code)
	}
}

// versionOf reads the version of an entry.
func (r *recorder) versionOf(e kv.Entry) uint64 {
	version, err := strconv.ParseUint(e.Context, 10, 64)
	if err != nil {
		r.fail("the version of %s is %q", e.Key, e.Context)
	}
	return version
}

// isUnknown reports whether a write that failed with err may have been applied, or may still be.
func isUnknown(err error) bool {
	refusals := []error{
		kv.ErrConflict, kv.ErrLocked, kv.ErrNoQuorum, kv.ErrNotReady, kv.ErrClosed, kv.ErrOverloaded, kv.ErrNoTable, syscall.ECONNREFUSED,
	}
	return err != nil && !slices.ContainsFunc(refusals, func(r error) bool { return errors.Is(err, r) })
}

// lacks returns the operations that have not succeeded often enough between two counts.
func lacks(before, now map[string]int) []string {
	return slices.DeleteFunc([]string{
		countReads, countWrites, countConditional, countTransfers, countSums, countTickets, countRepeated, countChanges, countMoves,
		countCommands, countQueries,
	}, func(what string) bool { return now[what]-before[what] >= minSuccesses })
}
