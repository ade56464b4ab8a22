package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/kv"
)

// Batches that pass through the step: those from other members, and those that find no grant. They
// are requests of the home protocol (home.go), which routes them and applies each at most once.

// batchKey stands for the keys of a batch in its request, since they are known only once it has run.
const batchKey = "\x00"

const (
	// maxRetainedResultBytes bounds the results that a home keeps in case their frames are lost.
	// A memory limit scales this and the next budget.
	maxRetainedResultBytes = 64 << 20
	// maxUnsentBytes bounds the batches and results that wait for acknowledgements. A small request may
	// have a large result, so maxRequestBytes does not.
	maxUnsentBytes = 256 << 20
	// keyOverheadBytes is about what a key in a list takes besides its own bytes.
	keyOverheadBytes = 32
)

var errBatchLate = fmt.Errorf("%w: the table's home node is busy, or is catching up with the other members; nothing was written", kv.ErrOverloaded)

// batchFrame is a request with a batch. Timeout is how long its sender still waits.
type batchFrame struct {
	_       struct{} `cbor:",toarray"`
	Request requestFrame
	Timeout time.Duration
	Batch   redis.Batch
}

// batchAnswerFrame answers a batch that has succeeded. Any other gets an answerFrame.
type batchAnswerFrame struct {
	_      struct{} `cbor:",toarray"`
	Answer answerFrame
	Result redis.Result
}

// forwardBatch has the table's home run a batch, which may be this node.
func (e *Engine) forwardBatch(ctx context.Context, t *table, b *redis.Batch, r *redis.Result) error {
	if err := checkRemoteLevel(t, t.options.Ack); err != nil {
		return err
	}
	op := operation{Level: t.options.Ack, batch: new(*b), timeout: redis.Timeout}
	op.batch.Commands, op.batch.Watches = slices.Clone(b.Commands), slices.Clone(b.Watches) // the request may outlive the call
	if deadline, ok := ctx.Deadline(); ok {
		// The step should time out first, because it knows whether the batch can still be applied.
		op.timeout = time.Until(deadline) - 2*TickInterval
	}
	call := newForwardedCall(t, op, replica.Write{Key: batchKey})
	if err := e.forward(ctx, call); err != nil {
		return err
	}
	if call.lastAnswer.err == nil {
		*r = *call.lastAnswer.result
	}
	return call.lastAnswer.err
}

func (rs *requesters) onBatch(from clock.Actor, f batchFrame) error {
	if f.Request.Operation.Kind != opWrite {
		return fmt.Errorf("%w: a batch with the verb %d", errFrame, f.Request.Operation.Kind)
	}
	f.Batch.Memory, f.Batch.Seed = rs.shared.cfg.Memory, from.Origin()+f.Request.Number
	f.Request.Operation.batch, f.Request.Operation.timeout = &f.Batch, min(f.Timeout, answerRetention)
	return rs.onRequest(from, f.Request)
}

func (fw *forwarder) onBatchAnswer(from clock.Actor, f batchAnswerFrame) error {
	f.Answer.result = &f.Result
	return fw.onAnswer(from, f.Answer)
}

// isFrozenRedisTable reports whether a Redis table takes no more mutations, because this node is about
// to stop or restart.
func (fw *forwarder) isFrozenRedisTable(name string) bool {
	if !fw.shared.frozen.Load() {
		return false
	}
	t, err := fw.shared.store.table(name)
	return err == nil && t.hasSingleHome()
}

// retain accounts for an answer that has just been sent. If there is no room for its result, a
// requester that has missed it learns only that the outcome is unknown.
func (rs *requesters) retain(one *receivedRequest, size int) {
	if one.isCanceled {
		return
	}
	// The result with one value of the largest size must not crowd out the small ones after it.
	budget := min(rs.shared.cfg.Memory.Scale(maxRetainedResultBytes)+kv.MaxValueBytes, maxRetainedResultBytes)
	if retained := rs.shared.retainedBytes.Load(); retained+int64(size) > budget && (retained > 0 || size > maxRetainedResultBytes) {
		one.answer, one.keys = sendAnswer(answer{err: errUnanswered}, nil), nil
		return
	}
	one.retainedBytes = int64(size)
	rs.shared.retainedBytes.Add(one.retainedBytes)
}

// resultBytes returns the memory of the batches that have run, and of their results.
func (sh *sharedState) resultBytes() int64 { return sh.unsentBytes.Load() + sh.retainedBytes.Load() }

// runBatches is the effect that runs batches of one table in order. Each comes back as an input.
type runBatches struct{ jobs []*batchJob }

func (*runBatches) effect() {}

// batchJob belongs to the goroutine that runs it, until it returns to the step.
type batchJob struct {
	request *request // only for the step
	t       *table
	grant   *grant
	batch   *redis.Batch
	lateAt  time.Time
	user    string
	// group is nil unless the batch changes a large value.
	group *batchGroup

	result      redis.Result
	keys        []string
	resultBytes int
	acks        *waiter
	err         error
}

// considerInTable decides a request to a Redis table, or leaves it waiting for the handoff.
func (h *home) considerInTable(t *table, r *request) {
	g := h.tables.acquire(t, r)
	switch {
	case g == nil:
		return
	case r.batch == nil:
		h.decide(t, r) // a batch that has read these keys meanwhile fails its validation
		return
	case h.large.maybeQueue(r):
		return
	}
	r.isDecided = true // from now on it must not be sent to another home
	job := &batchJob{request: r, t: t, grant: g, batch: r.batch, lateAt: h.wall.Add(h.timeToDecide(r)), user: r.user}
	if job.group = h.large.forming; job.group != nil {
		job.group.jobs = append(job.group.jobs, job)
		return
	}
	if len(h.out) > 0 {
		if last, ok := h.out[len(h.out)-1].(*runBatches); ok && last.jobs[0].t == t && last.jobs[0].group == nil {
			last.jobs = append(last.jobs, job)
			return
		}
	}
	h.do(&runBatches{[]*batchJob{job}})
}

func (e *Engine) runJobs(jobs []*batchJob) {
	ctx, cancel := context.WithTimeout(e.ctx, redis.Timeout/2)
	defer cancel()
	if g := jobs[0].group; g != nil {
		e.runGroup(ctx, g)
		e.post(g)
		return
	}
	for _, job := range jobs {
		e.runJob(caller.WithUser(ctx, job.user), job)
		e.post(job)
	}
}

func (e *Engine) runJob(ctx context.Context, job *batchJob) {
	run := e.lockBatches(job.t)
	defer run.unlock()
	if job.err = e.checkJob(job); job.err != nil {
		return
	}
	run.tx.Deadline = e.deadlineOf(job)
	if job.err = run.runBatch(ctx, job.grant, job.batch, &job.result); job.err == nil {
		run.noteCommitted(job, run.usedKeys())
	}
}

// checkJob returns an error if a job must not start.
func (e *Engine) checkJob(job *batchJob) error {
	switch {
	case !e.shared.cfg.Now().Before(job.lateAt):
		return errBatchLate
	case e.shared.unsentBytes.Load() >= e.shared.cfg.Memory.Scale(maxUnsentBytes):
		return errFull
	}
	return nil
}

func (e *Engine) deadlineOf(job *batchJob) time.Time {
	return time.Now().Add(job.lateAt.Sub(e.shared.cfg.Now()) + minBatchTime)
}

// noteCommitted prepares the answer.
func (run *batchRunner) noteCommitted(job *batchJob, keys []string) {
	job.keys, job.acks = keys, run.newWaiter()
	job.resultBytes = job.measureResult()
	run.engine.shared.unsentBytes.Add(job.heldBytes())
}

func (job *batchJob) heldBytes() int64 { return int64(len(job.batch.Commands) + job.resultBytes) }

func (job *batchJob) measureResult() int {
	size := job.result.Size() + sizeOfWatches(job.result.Watches)
	if len(job.result.Messages)+len(job.result.Watches) > 0 {
		size += len(job.batch.Commands) // they point into it
	}
	for _, key := range job.keys {
		size += keyOverheadBytes + len(key)
	}
	return size
}

func sizeOfWatches(watches []redis.Watch) (size int) {
	for _, w := range watches {
		size += keyOverheadBytes + len(w.Key)
	}
	return size
}

// apply implements Input.
func (job *batchJob) apply(c *Core) { job.finish(&c.home) }

// finish answers the request once its writes are acknowledged. The answer has a
// copy of the result, so that retaining it does not retain the job with its batch.
func (job *batchJob) finish(h *home) {
	r, a := job.request, answer{result: new(job.result), keys: job.keys, size: job.resultBytes}
	switch r.isDecided = job.err == nil; {
	case errors.Is(job.err, errMergePending):
		h.dueAtTick = append(h.dueAtTick, r)
		h.noteActivity()
	case errors.Is(job.err, errStaleBatch):
		h.due = append(h.due, r)
	case largeWriteOf(job.err) != nil:
		r.largeWrite, h.due = largeWriteOf(job.err), append(h.due, r)
	case job.err != nil:
		h.answerUnwritten(r, answer{err: job.err})
	case job.acks == nil:
		h.shared.unsentBytes.Add(-job.heldBytes())
		h.answerUnwritten(r, a)
	default:
		h.release(r)
		job.acks.timeout = r.timeout - h.now.Sub(r.arrived)
		job.acks.done = func(_ int, err error) {
			if a.err = err; err != nil {
				a.result = nil
			}
			if job.group != nil {
				a.keys = job.group.keysToSend(h.ackTracker, a.keys, r.Asker)
			}
			h.shared.unsentBytes.Add(-job.heldBytes())
			r.reply(a)
		}
		h.ackTracker.await(job.acks)
	}
}

// The queue of batches that change large values; see the overview in internal/features/redis/large.go.
//
// A home node has one queue for all of its tables, since they share its mutation frames. A batch in the
// queue is an undecided request (home.go), so it is refused when it is late, and rerouted when the home
// changes. A group is validated and committed like a single batch.
//
// A group is in flight until all connected members have its writes, whatever the table's level, or for
// maxGroupFlight. Only then are its batches answered, because an answer must otherwise carry the value
// to the member that has forwarded the batch.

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
