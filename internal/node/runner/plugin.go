package runner

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/kv"
)

// trapsPerSecond is how many traps of one plugin are logged per second. It equals the limit on the
// lines that a plugin may print.
const trapsPerSecond = 20

// plugin is the state that all modules of one name share.
type plugin struct {
	name           string
	queue          queue
	traps          trapLimiter
	command, query counters
}

func (p *plugin) countersOf(kind functions.Kind) *counters {
	if kind == functions.Query {
		return &p.query
	}
	return &p.command
}

// counters count the runs of one function.
type counters struct {
	runs        [numOutcomes]atomic.Uint64
	fuel        atomic.Uint64
	nanoseconds atomic.Int64
}

// outcome is how a run ended.
type outcome int

const (
	replied outcome = iota
	refused
	trapped
	failed
	numOutcomes
)

func outcomeOf(err error) outcome {
	switch {
	case err == nil:
		return replied
	case errors.Is(err, kv.ErrRefused):
		return refused
	case errors.Is(err, kv.ErrTrapped):
		return trapped
	}
	return failed
}

// trapLimiter limits the rate at which traps are logged. The zero value is ready for use.
type trapLimiter struct {
	mu      sync.Mutex
	second  time.Time // when the current second began
	logged  int       // in this second
	dropped int       // since the last one that was logged
}

// admit counts a trap. It reports whether to log it, and how many were dropped before it.
func (l *trapLimiter) admit(now time.Time) (isLogged bool, dropped int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.second) >= time.Second {
		l.second, l.logged = now, 0
	}
	if l.logged == trapsPerSecond {
		l.dropped++
		return false, 0
	}
	l.logged++
	dropped, l.dropped = l.dropped, 0
	return true, dropped
}

// Stats describes the functions of a node.
type Stats struct {
	// Waiting counts the calls that wait for a slot or for their module.
	Waiting int
	// LoadedBytes is the estimated memory of the compiled modules and their idle instances.
	LoadedBytes int
	// Functions lists the functions of installed plugins that have been run, in no order.
	Functions []FunctionStats
}

// FunctionStats sums up the runs of one function over all modules of a plugin.
type FunctionStats struct {
	Plugin string
	Kind   functions.Kind
	// Failures are the runs that could not take place, for example because of overload.
	Replies, Refusals, Traps, Failures uint64
	Fuel                               uint64
	// Took excludes the time spent waiting.
	Took time.Duration
}

// Stats returns the current statistics.
func (r *Runner) Stats() Stats {
	s := Stats{Waiting: r.scheduler.numWaiting() + int(r.modules.waiting.Load()), LoadedBytes: r.modules.loadedBytes()}
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, p := range r.plugins {
		for _, kind := range []functions.Kind{functions.Command, functions.Query} {
			c := p.countersOf(kind)
			f := FunctionStats{
				Plugin: p.name, Kind: kind, Fuel: c.fuel.Load(), Took: time.Duration(c.nanoseconds.Load()),
				Replies: c.runs[replied].Load(), Refusals: c.runs[refused].Load(), Traps: c.runs[trapped].Load(), Failures: c.runs[failed].Load(),
			}
			if f.Replies+f.Refusals+f.Traps+f.Failures > 0 {
				s.Functions = append(s.Functions, f)
			}
		}
	}
	return s
}
