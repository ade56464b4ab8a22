package health

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/kv"
)

const (
	// maxResultAge is how long one check answers all requests.
	maxResultAge = time.Second
	// idleInterval is the time between checks while nobody asks. Those are for the log.
	idleInterval = 30 * time.Second
)

// Monitor checks a node for Failures, and logs when each begins and ends. Anyone may ask for the result, so
// only one goroutine checks, and at most once in maxResultAge. It is safe for concurrent use.
type Monitor struct {
	status func(context.Context) (kv.Status, error)
	log    *slog.Logger
	last   atomic.Pointer[checkResult]
}

type checkResult struct {
	failures Failures
	at       time.Time
	// renew asks for the next result, and replaced is closed when that is there.
	renew, replaced chan struct{}
}

func newCheckResult(failures Failures, at time.Time) *checkResult {
	return &checkResult{failures: failures, at: at, renew: make(chan struct{}, 1), replaced: make(chan struct{})}
}

// NewMonitor returns a monitor that works while Run does.
func NewMonitor(status func(context.Context) (kv.Status, error), log *slog.Logger) *Monitor {
	m := &Monitor{status: status, log: log}
	m.last.Store(newCheckResult(nil, time.Time{}))
	return m
}

// IsOK reports whether a recent check has found no failure. A check that hangs, as on a dead disk, counts as one.
func (m *Monitor) IsOK(ctx context.Context) bool {
	last := m.last.Load()
	age := time.Since(last.at)
	if age < maxResultAge {
		return len(last.failures) == 0
	}
	if isStuck := !last.at.IsZero() && age > 2*idleInterval; isStuck {
		return false // at once, so that requests do not pile up
	}
	select {
	case last.renew <- struct{}{}:
	default:
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	select {
	case <-last.replaced:
		return len(m.last.Load().failures) == 0
	case <-ctx.Done():
		return false
	}
}

// Run makes the checks until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	for {
		last := m.last.Load()
		select {
		case <-last.renew:
		case <-time.After(idleInterval):
		case <-ctx.Done():
			return
		}
		failures := m.check(ctx)
		if ctx.Err() == nil {
			m.logChanges(last.failures, failures)
		}
		m.last.Store(newCheckResult(failures, time.Now()))
		close(last.replaced)
	}
}

// check reads only local state, so that it sends nothing to other nodes.
func (m *Monitor) check(ctx context.Context) Failures {
	ctx, cancel := context.WithTimeout(kv.WithCallOptions(ctx, kv.CallOptions{Local: true}), Timeout)
	defer cancel()
	status, err := m.status(ctx)
	if err != nil {
		return Failures{"readiness": err.Error()}
	}
	return FailuresOf(status)
}

func (m *Monitor) logChanges(before, now Failures) {
	for _, subject := range slices.Sorted(maps.Keys(now)) {
		if before[subject] == "" {
			m.log.Warn("the status check fails", "subject", subject, "cause", now[subject])
		}
	}
	for _, subject := range slices.Sorted(maps.Keys(before)) {
		if now[subject] == "" {
			m.log.Info("a failure of the status check has ended", "subject", subject)
		}
	}
}
