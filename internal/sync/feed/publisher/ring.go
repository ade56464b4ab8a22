package publisher

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/sync/feed"
)

const (
	// stepInterval is the time between regular steps.
	stepInterval = 20 * time.Millisecond
	// idleAfter is the time without changes after which the ring is idle. Waking the process then costs
	// more than a step, so a step that is due waits for a periodic sync, which wakes it anyway.
	idleAfter = 500 * time.Millisecond
	// idleStepInterval is the longest time between the steps of an idle ring, and therefore how long
	// the first change can wait.
	idleStepInterval = 2 * stepInterval
	// urgentInterval is the pause after a step for urgent syncs, so that concurrent ones share a step.
	urgentInterval = time.Millisecond
	// urgentBurst is how many such steps between two regular ones have no pause. A device that connects needs four.
	urgentBurst = 16
)

// ring is the ring buffer of batches, with the goroutine that fills it. It exists from the first
// connection to the last. Publisher.mu guards the fields below done.
type ring struct {
	publisher *Publisher
	urgent    chan struct{}
	periodic  chan struct{}
	cancel    context.CancelFunc
	done      chan struct{}

	// Each connection is either active or parked; see device_parked.go.
	active   []*connection
	parked   parkedDevices
	parkedAt uint64
	devices  deviceIndex
	// numWanting counts the connections that want each pattern of tables.
	numWanting map[string]int
	audience   audience
	// isSelectionStale says that the patterns may have changed.
	isSelectionStale bool
	// step is the number of the last step that has begun.
	step uint64
	// changedAt is when the last batch was stored.
	changedAt time.Time
	// dueAt is the time from which a periodic sync starts a step. It is zero unless the ring is idle.
	dueAt time.Time
	// batches holds those from the position first on, and bytes is their size.
	batches []*batch
	first   uint64
	bytes   atomic.Int64 // may be read without the lock
	// idle has the state after the last step and no changes. It follows the last of the batches.
	idle *batch
	// err says why the source cannot be read any more.
	err error
}

func startRing(ctx context.Context, p *Publisher) *ring {
	r := &ring{publisher: p, devices: deviceIndex{}, numWanting: map[string]int{}, urgent: make(chan struct{}, 1), periodic: make(chan struct{}, 1), done: make(chan struct{})}
	ctx, r.cancel = context.WithCancel(ctx)
	go func() {
		defer close(r.done)
		defer p.cfg.Memory.Track(memlimit.Network, r.bytes.Load)()
		r.fail(r.fill(ctx))
	}()
	return r
}

func (r *ring) stop() {
	r.cancel()
	<-r.done
}

// end returns the position of the next batch.
func (r *ring) end() uint64 { return r.first + uint64(len(r.batches)) }

// fill takes steps until the source fails or ctx is done.
func (r *ring) fill(ctx context.Context) error {
	reader := newReader(r.publisher.cfg, &r.publisher.compressor, r.publisher.sent)
	defer reader.close()
	ticker := time.NewTicker(stepInterval)
	defer ticker.Stop()
	numUrgent := 0
	for isRegular, wasIdle := true, false; ctx.Err() == nil; {
		b, err := reader.read(ctx, r.beginStep(reader))
		if err != nil {
			return err
		}
		isIdle := r.add(b, isRegular || b.isFull)
		switch {
		case isIdle && isRegular:
			ticker.Reset(idleStepInterval)
		case wasIdle && !isIdle:
			ticker.Reset(stepInterval)
		}
		numUrgent++
		if isRegular {
			numUrgent = 0
		}
		if wasIdle = isIdle; !b.isFull {
			isRegular = r.awaitStep(ctx, ticker.C, numUrgent > urgentBurst)
		}
	}
	return ctx.Err()
}

// awaitStep waits for the next step, and reports whether it is a regular one.
func (r *ring) awaitStep(ctx context.Context, ticks <-chan time.Time, pauses bool) bool {
	if pauses {
		wait.Sleep(ctx, urgentInterval)
	}
	// A regular step that is due goes first. A random choice would keep a simulation from replaying.
	select {
	case <-r.periodic:
		return true
	default:
	}
	select {
	case <-ticks:
		return true
	default:
	}
	select {
	case <-r.urgent:
		return false
	case <-r.periodic:
	case <-ticks:
	case <-ctx.Done():
	}
	return true
}

// noteSyncLocked starts a step for a sync that is urgent, or that finds a step of an idle ring due.
func (r *ring) noteSyncLocked(isUrgent bool, now time.Time) {
	switch {
	case isUrgent:
		signal(r.urgent)
	case !r.dueAt.IsZero() && !now.Before(r.dueAt):
		r.dueAt = time.Time{}
		signal(r.periodic)
	}
}

// countWantsLocked adds what a connection wants to the counts, or with a delta of -1 removes it.
func (r *ring) countWantsLocked(c *connection, delta int) {
	for _, pattern := range c.wanted {
		r.numWanting[pattern] += delta
		if r.numWanting[pattern] == 0 {
			delete(r.numWanting, pattern)
		}
	}
	r.audience.count(c, delta)
	r.isSelectionStale = true
}

// beginStep returns the number of a new step, and tells the reader which tables are wanted in it.
func (r *ring) beginStep(reader *reader) uint64 {
	r.publisher.mu.Lock()
	defer r.publisher.mu.Unlock()
	if r.isSelectionStale {
		if all := feed.Selection(slices.Sorted(maps.Keys(r.numWanting))); !slices.Equal(all, reader.selector.patterns) {
			reader.selector = newSelector(all)
		}
	}
	reader.eventual.audience = r.audience
	r.step, r.isSelectionStale = r.step+1, false
	return r.step
}

// add stores the result of a step. A regular step wakes every connection that has something to send,
// and any other only those that are starting or have an urgent sync or a confirmation. It reports whether the ring is idle.
func (r *ring) add(b *batch, isRegular bool) (isIdle bool) {
	r.publisher.mu.Lock()
	defer r.publisher.mu.Unlock()
	now := time.Now()
	// One person saves, and others are watching. Waiting for a regular step is of use only if more changes follow.
	isFirstChange := b.hasChanges() && now.Sub(r.changedAt) >= stepInterval
	hasNewDirectory := r.idle == nil || r.idle.directory != b.directory
	if b.hasChanges() || hasNewDirectory {
		r.batches, r.changedAt = append(r.batches, b), now
		r.resizeLocked(b.bytes)
	}
	r.idle = &batch{state: b.state}
	if hasNewDirectory || len(b.lost) > 0 {
		r.unparkAllLocked()
	} else {
		r.skipLocked(b)
	}
	r.parkedAt = r.end()
	r.unparkDueLocked(now)
	r.active = slices.DeleteFunc(r.active, func(c *connection) bool { return r.maybeParkLocked(c, now) })
	r.trimLocked(r.lowestPositionLocked())
	for _, c := range r.active {
		c.excuseSilenceLocked(now)
		sendsNow := isRegular || isFirstChange && c.device != nil
		if c.isDueLocked(b, sendsNow, now) {
			signal(c.wake)
		}
	}
	if isIdle = now.Sub(r.changedAt) >= idleAfter; !isIdle {
		r.dueAt = time.Time{}
	} else if isRegular {
		r.dueAt = now.Add(stepInterval)
	}
	return isIdle
}

// lowestPositionLocked returns that of the slowest connection that has not fallen out of the buffer.
func (r *ring) lowestPositionLocked() uint64 {
	lowest := r.end()
	for _, c := range r.active {
		if c.next >= r.first {
			lowest = min(lowest, c.next)
		}
	}
	return lowest
}

// trimLocked drops the batches before a position, and those that do not fit. The newest batch stays even
// if it is larger than the buffer.
func (r *ring) trimLocked(needed uint64) {
	for r.first < needed || len(r.batches) > 1 && int(r.bytes.Load()) > r.publisher.cfg.ringBytes() {
		r.resizeLocked(-r.batches[0].bytes)
		r.batches[0] = nil
		r.batches, r.first = r.batches[1:], r.first+1
	}
}

func (r *ring) resizeLocked(bytes int) {
	r.bytes.Add(int64(bytes))
	r.publisher.cfg.Metrics.RingBytes.Add(int64(bytes))
}

// fail frees the batches and ends the connections. Later ones get a new ring.
func (r *ring) fail(err error) {
	p := r.publisher
	p.mu.Lock()
	defer p.mu.Unlock()
	r.resizeLocked(-int(r.bytes.Load()))
	if r.batches, r.err = nil, err; p.ring == r {
		p.ring = nil
	}
	r.unparkAllLocked()
	for _, c := range r.active {
		signal(c.wake)
	}
}
