package content

import (
	"context"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
)

// pollInterval is how often a node looks for changes that call for a repair.
const pollInterval = 500 * time.Millisecond

// Run collects and repairs with a pause of interval between two runs of each, and reads all chunks
// once in each scrubPeriod. It returns when ctx is done.
func (n *Node) Run(ctx context.Context, interval, scrubPeriod time.Duration) {
	var loops sync.WaitGroup
	defer loops.Wait()
	loops.Go(func() { n.keepRepairing(ctx, interval) })
	loops.Go(func() { n.keepComparingKeys(ctx, interval) })
	loops.Go(func() { n.keepNotingEmptyMembers(ctx, interval) })
	loops.Go(func() { n.keepScrubbing(ctx, scrubPeriod/256) })
	for ctx.Err() == nil {
		n.collectUntilRoomIsNeeded(ctx, interval)
		if ctx.Err() == nil {
			_ = n.CollectNow(ctx) // the status reports the error
		}
	}
}

// collectUntilRoomIsNeeded abandons the running collection, which may wait for long, when a member
// asks for room.
func (n *Node) collectUntilRoomIsNeeded(ctx context.Context, interval time.Duration) {
	ctx, cancel := context.WithCancel(ctx)
	var loop sync.WaitGroup
	defer loop.Wait()
	defer cancel()
	loop.Go(func() {
		for n.cfg.Scheduler.Sleep(ctx, interval) == nil {
			_ = n.Collect(ctx) // the status reports the error
		}
	})
	select {
	case <-n.needsRoom:
	case <-ctx.Done():
	}
}

// keepRepairing also repairs as soon as the situation changes. While repairs fail or chunks stay
// missing, it retries with a growing pause.
func (n *Node) keepRepairing(ctx context.Context, interval time.Duration) {
	clock, poll := n.cfg.Scheduler, min(interval, pollInterval)
	due, retry := clock.Now(), poll
	var attempted situation
	for ctx.Err() == nil {
		_ = n.store.Check() // the result is part of the situation
		if now := n.situation(); !now.equals(attempted) {
			attempted, due, retry = now, clock.Now(), poll
		}
		switch hasSwept := n.hasSwept.Swap(false); {
		case clock.Now().Before(due) && !hasSwept:
		case n.Repair(ctx) == nil && n.lastFindings().numMissing == 0:
			// The situation may have changed just before the repair, and may change back.
			attempted, due, retry = n.lastFindings().repaired, clock.Now().Add(interval), poll
		default:
			retry = min(4*retry, interval)
			due = clock.Now().Add(retry)
		}
		_ = clock.Sleep(ctx, poll)
	}
}

// keepScrubbing reads a 256th of the chunks in each step. The wall clock says which, so that a node
// that restarts often still reaches all of them.
func (n *Node) keepScrubbing(ctx context.Context, step time.Duration) {
	clock := n.cfg.Scheduler
	for next := clock.Now().UnixNano() / int64(step); ctx.Err() == nil; next++ {
		n.scrub(ctx, byte(next))
		_ = clock.Sleep(ctx, min(step, time.Unix(0, (next+1)*int64(step)).Sub(clock.Now())))
	}
}

// Goroutines is the Scheduler of a real node.
type Goroutines struct{}

var _ Scheduler = Goroutines{}

// Now implements [Scheduler].
func (Goroutines) Now() time.Time { return time.Now() }

// Sleep implements [Scheduler].
func (Goroutines) Sleep(ctx context.Context, d time.Duration) error {
	wait.Sleep(ctx, d)
	return ctx.Err()
}

// Each implements [Scheduler].
func (Goroutines) Each(n int, do func(int)) {
	var others sync.WaitGroup
	defer others.Wait()
	for i := 1; i < n; i++ {
		others.Go(func() { do(i) })
	}
	if n > 0 {
		do(0)
	}
}
