package engine

// The queue of batches that change large values; see the overview in internal/features/redis/large.go.
//
// A home node has one queue for all of its tables, since they share its mutation frames. A batch in the
// queue is an undecided request (home.go), so it is refused when it is late, and rerouted when the home
// changes. A group is validated and committed like a single batch.
//
// A group is in flight until all connected members have its writes, whatever the table's level, or for
// maxGroupFlight. Only then are its batches answered, because an answer must otherwise carry the value
// to the member that has forwarded the batch.

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/kv"
)

// maxGroupFlight bounds the time for which a slow member holds up the queue.
const maxGroupFlight = 500 * time.Millisecond

// largeQueue belongs to the step.
type largeQueue struct {
	home *home

	waiting []*request
	// forming collects the jobs of the next group while its requests are considered.
	forming *batchGroup
	// isBusy is set from the start of a group until it is answered, and inFlight once it has run.
	isBusy    bool
	inFlight  *batchGroup
	pacer     redis.Pacer
	notBefore time.Time
}

// batchGroup belongs to the goroutine that runs it, until it returns to the step.
type batchGroup struct {
	jobs  []*batchJob
	began time.Time
	// acks waits for all members. It is nil if nothing was written.
	acks *waiter
}

// largeWriteOf returns what has stopped a batch, if that is a large value.
func largeWriteOf(err error) *redis.LargeWriteError {
	w, _ := errors.AsType[*redis.LargeWriteError](err)
	return w
}

// maybeQueue queues a request that is known to change a large value, unless its turn has come.
func (q *largeQueue) maybeQueue(r *request) bool {
	isQueued := r.largeWrite != nil && q.forming == nil
	if isQueued {
		q.waiting = append(q.waiting, r)
	}
	return isQueued
}

// tick has the waiting requests considered again. Some may be late by now, or have another home.
func (q *largeQueue) tick() {
	if len(q.waiting) > 0 || q.isBusy {
		q.home.noteActivity()
	}
	q.home.due, q.waiting = append(q.home.due, q.waiting...), nil
}

// advance answers the group in flight once it has arrived, and starts the next when that is due.
func (q *largeQueue) advance() {
	if g := q.inFlight; g != nil && (g.acks == nil || g.acks.over) {
		q.finish(g)
	}
	for !q.isBusy && len(q.waiting) > 0 && len(q.home.due) == 0 {
		slices.SortStableFunc(q.waiting, func(a, b *request) int { return a.arrived.Compare(b.arrived) })
		if now := q.home.now; now.Before(q.notBefore) && now.Sub(q.waiting[0].arrived) < redis.MaxPacedWait {
			return
		}
		q.start()
	}
}

func (q *largeQueue) start() {
	first, g := q.waiting[0], &batchGroup{began: q.home.now}
	var requests []*request
	requests, q.waiting = redis.NextGroup(q.waiting, func(r *request) *redis.LargeWriteError {
		if r.Table != first.Table || r.Epoch != first.Epoch || r.user != first.user { // a version names one user
			return nil
		}
		return r.largeWrite
	})
	q.forming = g
	for _, r := range requests {
		q.home.consider(r)
	}
	if q.forming, q.isBusy = nil, len(g.jobs) > 0; q.isBusy {
		q.home.do(&runBatches{g.jobs})
	}
}

// apply implements Input.
func (g *batchGroup) apply(c *Core) {
	if c.home.large.inFlight = g; g.acks == nil {
		return
	}
	g.acks.level, g.acks.table, g.acks.timeout, g.acks.done = kv.AckAll, nil, maxGroupFlight, func(int, error) {}
	for _, job := range g.jobs {
		r := job.request
		g.acks.timeout = min(g.acks.timeout, r.timeout-c.now.Sub(r.arrived)-4*TickInterval)
	}
	c.ackTracker.await(g.acks)
}

func (q *largeQueue) finish(g *batchGroup) {
	h := q.home
	if q.isBusy, q.inFlight = false, nil; g.acks != nil {
		frames, roundTrip := h.outgoing.sequence, time.Duration(0)
		for _, p := range h.members.sorted {
			frames, roundTrip = frames+p.sequence, max(roundTrip, p.roundTrip())
		}
		q.notBefore = h.now.Add(q.pacer.Pause(h.now, h.now.Sub(g.began)-roundTrip, frames))
	}
	for _, job := range g.jobs {
		job.finish(h)
	}
}

// keysToSend leaves out of an answer the keys whose new versions the requester has. It can read its writes
// then, even if a later group has replaced them here.
func (g *batchGroup) keysToSend(tr *ackTracker, keys []string, to clock.Actor) []string {
	has := map[string]bool{}
	for _, d := range g.acks.dots {
		has[d.key] = !tr.lacks(to, g.acks, d)
	}
	return slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return has[key] })
}

// runGroup commits as many jobs as it can, and marks the others to be routed again.
func (e *Engine) runGroup(ctx context.Context, g *batchGroup) {
	t := g.jobs[0].t
	run := e.lockBatches(t)
	defer run.unlock()
	var jobs []*batchJob
	for _, job := range g.jobs {
		if job.err = e.checkJob(job); job.err == nil {
			job.err, jobs = errStaleBatch, append(jobs, job)
		}
	}
	if len(jobs) == 0 {
		return
	}
	ctx = caller.WithUser(ctx, jobs[0].user)
	n, err := run.runTogether(ctx, jobs)
	if n > 1 && (errors.Is(err, kv.ErrMemoryFull) || errors.Is(err, kv.ErrDiskFull)) {
		run.reset()
		n, err = run.runTogether(ctx, jobs[:1]) // alone, it may only remove data
	}
	var keys []string
	if err == nil {
		keys, g.acks = run.usedKeys(), run.newWaiter()
		run.tx.NoteWrites(e.shared.cfg.LargeKeys, t.name)
	}
	for _, job := range jobs[:n] {
		if job.err = err; err == nil {
			run.noteCommitted(job, keys)
		}
	}
}

// runTogether is runBatch for the first n jobs.
func (run *batchRunner) runTogether(ctx context.Context, jobs []*batchJob) (n int, err error) {
	calls := make([]redis.Call, len(jobs))
	for i, job := range jobs {
		calls[i] = redis.Call{Batch: job.batch, Result: &job.result, Deadline: run.engine.deadlineOf(job)}
	}
	run.begin(ctx)
	if n, err = run.tx.RunGroup(&run.keyspace, calls); err != nil {
		return n, err
	}
	return n, run.commit(ctx, jobs[0].grant)
}
