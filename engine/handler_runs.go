package engine

import (
	"sync"
	"sync/atomic"
)

// addRunStats adds two counts.
func addRunStats(r, s RunStats) RunStats {
	return RunStats{
		Runs: r.Runs + s.Runs, Values: r.Values + s.Values, Deletes: r.Deletes + s.Deletes, Keeps: r.Keeps + s.Keeps, Errors: r.Errors + s.Errors,
		Traps: r.Traps + s.Traps, Failures: r.Failures + s.Failures, Fuel: r.Fuel + s.Fuel, Took: r.Took + s.Took,
	}
}

// runOf is the count of one run.
func runOf(v view, err error) RunStats {
	r := RunStats{Runs: 1, Fuel: v.fuel, Took: v.took}
	if trap, ok := asTrap(err); ok {
		r.Traps, r.Fuel = 1, trap.Fuel
		return r
	}
	if err != nil {
		r.Failures = 1
		return r
	}
	switch VerdictKind(v.verdict) {
	case VerdictValue:
		r.Values = 1
	case VerdictDelete:
		r.Deletes = 1
	case VerdictKeep:
		r.Keeps = 1
	case VerdictError:
		r.Errors = 1
	}
	return r
}

// runs counts the runs of all modules, by SHA-256. Safe for concurrent use.
type runs struct {
	byReaders atomic.Int64 // since the merger last looked

	mu sync.Mutex
	m  map[string]RunStats
}

func newRuns() *runs { return &runs{m: map[string]RunStats{}} }

func (r *runs) add(sha256 string, s RunStats) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.m[sha256] = addRunStats(r.m[sha256], s)
}

func (r *runs) of(sha256 string) RunStats {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.m[sha256]
}

// all adds up the runs of all modules.
func (r *runs) all() RunStats {
	r.mu.Lock()
	defer r.mu.Unlock()
	var out RunStats
	for _, s := range r.m {
		out = addRunStats(out, s)
	}
	return out
}
