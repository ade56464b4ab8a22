package engine

// Batches that pass through the step: those from other members, and those that find no grant. They
// are requests of the home protocol (home.go), which routes them and applies each at most once.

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
		one.answer, one.keys = rs.shared.store.sendAnswer(answer{err: errUnanswered}, nil), nil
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
