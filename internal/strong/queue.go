package strong

// Group commit for hot keys.
//
// Transactions that read and write the same key conflict: of those that run concurrently only one
// commits, and the others have wasted a Raft round trip. Instead, calls that name the same keys
// wait in one queue, which has at most one commit in flight. Each attempt takes the waiting calls,
// runs them in order on one view, and proposes them together as a series (series.go). Series from
// different nodes compete like ordinary transactions.
//
// Invariants:
//
//   - No call is answered, even with an error, until its reads are validated: either by the commit
//     of its series, or by a linearizable read that started after the call arrived.
//   - A call that gives up while it is part of an attempt gets ErrOutcomeUnknown, because later
//     calls have built on it and the commit continues. A call that gives up at any other time is
//     never applied, and neither is one whose latest run has failed with kv.ErrOverloaded.
//
// While a call is alone in its queue, its own goroutine makes the attempts. Otherwise the queue
// starts a goroutine, so that no caller is held up working for the others. That goroutine exits
// when the queue is empty.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// Limits on the calls in all queues of a client. Further calls fail with kv.ErrOverloaded.
const (
	maxQueued      = 1 << 15
	maxQueuedBytes = 64 << 20
)

// recentProgress is how long after a queue's latest success a timeout is put down to the calls
// ahead, and not to a missing majority.
const recentProgress = time.Second

var (
	errQueuesFull = fmt.Errorf("%w: too many calls are waiting for their keys (at most %d, with %d MiB of arguments): use fewer clients",
		kv.ErrOverloaded, maxQueued, maxQueuedBytes>>20)
	errQueueTooSlow = fmt.Errorf("%w: the call timed out behind others on the same keys: use fewer clients", kv.ErrOverloaded)
)

// QueuedCall is a transaction that may share its commit with others.
type QueuedCall struct {
	// Queue names the keys that Do uses. Calls that use other keys must name another queue, or a
	// lock on one of their keys would block every call in this one.
	Queue string
	// Token, if not empty, keeps calls with the same token out of the same series.
	Token string
	// Bytes is the memory that the call holds while it waits.
	Bytes int
	// Do may get, put and delete. It may run on any goroutine, but never after Transact has
	// returned, and must not panic. While it blocks, so does its queue, and Transact cannot return.
	// As with [TxOptions.Guess], it may run more than once and may see stale data. The versions of
	// the entries that it reads must be translated by [AbsoluteVersion] before use.
	Do func(*Tx) error
	// Client, unless it is nil, replaces that of the Queues. It must be for the same shard in all calls
	// of a queue, and its node must have the same clock.
	Client *Client
}

// Scheduler starts and blocks goroutines. The simulation supplies one that runs in virtual time.
type Scheduler interface {
	Go(func())
	// Await blocks until done is closed, the context is done, or the timeout expires.
	Await(ctx context.Context, done <-chan struct{}, timeout time.Duration)
}

// GoScheduler is the Scheduler that uses goroutines and real time.
type GoScheduler struct{}

// Go implements Scheduler.
func (GoScheduler) Go(do func()) { go do() }

// Await implements Scheduler.
func (GoScheduler) Await(ctx context.Context, done <-chan struct{}, timeout time.Duration) {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-done:
	case <-ctx.Done():
	case <-timer.C:
	}
}

// Queues lets transactions on the same keys share commits. It is safe for concurrent use.
type Queues struct {
	client    Client
	scheduler Scheduler

	mu     sync.Mutex // guards the fields below, and the fields of each queue
	byName map[string]*queue
	queued int
	bytes  int
}

// NewQueues returns an empty set of queues. A nil scheduler means ordinary goroutines.
func NewQueues(c Client, s Scheduler) *Queues {
	if s == nil {
		s = GoScheduler{}
	}
	return &Queues{client: c, scheduler: s, byName: map[string]*queue{}}
}

// queue holds unanswered calls in order of arrival. A queue that has become empty is never reused.
type queue struct {
	name   string
	client Client
	calls  []*queuedCall
	// lastFailure is why the last attempt made no progress: ErrLocked, a kv.ErrNoQuorum that names
	// the missing nodes, or nil.
	lastFailure error
	// busyUntil is recentProgress after the latest attempt that succeeded, or 0.
	busyUntil time.Duration
	// cancel interrupts the queue's goroutine, if it has one.
	cancel context.CancelFunc
}

type queuedCall struct {
	QueuedCall
	deadline time.Duration
	// done is closed once version and err are final.
	done    chan struct{}
	version shard.Version
	err     error
	// commitsAlone keeps the call out of any series with others. Only the committer uses it.
	commitsAlone bool

	mu sync.Mutex // guards the fields below, and is held while Do runs
	// isInAttempt says that the call may still commit, even if its caller gives up.
	isInAttempt, hasLeft bool
	// overload is the error of the latest run if that is kv.ErrOverloaded. Such a run writes
	// nothing, and may have used up the call's time, so its error replaces that of a timeout.
	overload error
}

// Transact is like [Client.Transact], but waits in the call's queue. If it times out because other
// transactions kept winning, the error is ErrLocked. If the calls ahead of it took too long, it is
// kv.ErrOverloaded.
func (qs *Queues) Transact(ctx context.Context, call QueuedCall) (shard.Version, error) {
	timeout := timeoutOf(ctx)
	if err := ctx.Err(); err != nil || timeout <= 0 {
		return 0, cmp.Or(err, context.DeadlineExceeded)
	}
	c := &queuedCall{QueuedCall: call, deadline: qs.client.Node.Now() + timeout, done: make(chan struct{})}
	q, isFirst := qs.join(c)
	if q == nil {
		return 0, errQueuesFull
	}
	if isFirst {
		newCommitter(qs, q).begin(ctx, c)
	}
	if !c.isDone() {
		qs.scheduler.Await(ctx, c.done, c.deadline-qs.client.Node.Now())
	}
	if !c.isDone() {
		return 0, qs.leave(ctx, q, c)
	}
	return c.version, c.err
}

// join appends a call to its queue. It returns a nil queue if too many calls are waiting.
func (qs *Queues) join(c *queuedCall) (q *queue, isFirst bool) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if qs.queued >= maxQueued || qs.bytes+c.Bytes > maxQueuedBytes {
		return nil, false
	}
	if q = qs.byName[c.Queue]; q == nil {
		q = &queue{name: c.Queue, client: *cmp.Or(c.Client, &qs.client)}
		qs.byName[q.name] = q
	}
	q.calls = append(q.calls, c)
	qs.queued++
	qs.bytes += c.Bytes
	return q, len(q.calls) == 1
}

// leave removes a call whose caller has given up, and returns the error for that caller.
func (qs *Queues) leave(ctx context.Context, q *queue, c *queuedCall) error {
	c.mu.Lock()
	isInAttempt, overload := c.isInAttempt, c.overload
	c.hasLeft = true
	c.mu.Unlock()

	qs.mu.Lock()
	defer qs.mu.Unlock()
	qs.removeLocked(q, func(other *queuedCall) bool { return other == c })
	err := q.timeoutLocked(qs.client.Node.Now())
	if isInAttempt {
		err = ErrOutcomeUnknown
	}
	err = cmp.Or(overload, err)
	if errors.Is(ctx.Err(), context.Canceled) {
		return errors.Join(err, ctx.Err())
	}
	return err
}

// timeoutLocked returns the error for a call that timed out without being applied.
func (q *queue) timeoutLocked(now time.Duration) error {
	if q.lastFailure == nil && now < q.busyUntil {
		return errQueueTooSlow
	}
	return cmp.Or(q.lastFailure, kv.ErrNoQuorum)
}

// answer completes calls whose version and error have been set.
func (qs *Queues) answer(q *queue, calls []*queuedCall, lastFailure error) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q.lastFailure = lastFailure
	for _, c := range calls {
		close(c.done)
	}
	qs.removeLocked(q, (*queuedCall).isDone)
}

func (qs *Queues) removeLocked(q *queue, which func(*queuedCall) bool) {
	before := len(q.calls)
	q.calls = slices.DeleteFunc(q.calls, func(c *queuedCall) bool {
		if !which(c) {
			return false
		}
		qs.bytes -= c.Bytes
		return true
	})
	qs.queued -= before - len(q.calls)
	if before > 0 && len(q.calls) == 0 {
		delete(qs.byName, q.name)
		if q.cancel != nil {
			q.cancel()
		}
	}
}

// front returns the calls for the next attempt.
func (qs *Queues) front(q *queue) []*queuedCall {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	return slices.Clone(q.calls[:min(len(q.calls), shard.MaxSeries)])
}

func (qs *Queues) setContended(q *queue) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q.lastFailure = ErrLocked
}

func (c *queuedCall) isDone() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// runIn runs the call as part of a series, unless its caller has given up or the series is full.
func (c *queuedCall) runIn(s *series) (isAdded, isFull bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasLeft {
		return false, false
	}
	c.isInAttempt, c.err = s.add(c.Do)
	if c.overload = nil; errors.Is(c.err, kv.ErrOverloaded) {
		c.overload = c.err
	}
	return c.isInAttempt, !c.isInAttempt
}

// withdraw records that the attempt containing the call will never commit.
func (c *queuedCall) withdraw() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isInAttempt = false
}

// committer makes the commit attempts of one queue. Only one goroutine uses it at a time.
type committer struct {
	queues *Queues
	queue  *queue
	// transaction carries the age and the locks from one attempt to the next, until a series is
	// decided.
	transaction
	conflicts int
}

func newCommitter(qs *Queues, q *queue) *committer {
	m := &committer{queues: qs, queue: q}
	m.reset()
	return m
}

func (m *committer) reset() {
	m.transaction, m.conflicts = transaction{operation: &operation{Client: m.queue.client}, isOptimistic: true}, 0
}

// begin works on the first call's goroutine for as long as that call is alone in the queue. It then
// hands the remaining work to a new goroutine.
func (m *committer) begin(ctx context.Context, first *queuedCall) {
	calls := m.queues.front(m.queue)
	for ; len(calls) == 1 && calls[0] == first; calls = m.queues.front(m.queue) {
		m.step(ctx, calls)
	}
	if len(calls) == 0 {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	m.queues.mu.Lock()
	m.queue.cancel = cancel
	m.queues.mu.Unlock()
	m.queues.scheduler.Go(func() {
		defer cancel()
		for calls := m.queues.front(m.queue); len(calls) > 0; calls = m.queues.front(m.queue) {
			m.step(ctx, calls)
		}
		m.release(ctx)
	})
}

// step waits for the locks that blocked the previous attempt, or else makes the next attempt. It
// runs until the latest deadline among the calls.
func (m *committer) step(ctx context.Context, calls []*queuedCall) {
	m.deadline = 0
	for _, c := range calls {
		m.deadline = max(m.deadline, c.deadline)
	}
	var err error
	switch {
	case m.remaining() <= 0:
		m.queues.mu.Lock()
		err = m.queue.timeoutLocked(m.Node.Now())
		m.queues.mu.Unlock()
	case m.last.Blocker != 0:
		err = m.awaitUnlock(ctx)
		m.last.Blocker = 0
	default:
		err = m.attempt(ctx, calls)
	}
	if err != nil {
		m.fail(ctx, calls, err)
	}
}

// attempt runs the calls and commits them. An error applies to all of them and means that none was
// run.
func (m *committer) attempt(ctx context.Context, calls []*queuedCall) error {
	isLinearizable := !m.isOptimistic && m.last.Verdict == 0
	view, err := m.view(ctx)
	if err != nil && !m.isOptimistic {
		return err
	}
	if m.isOptimistic = false; err != nil {
		return nil //nolint:nilerr // if the error matters, the linearizable read that follows will report it
	}
	s := series{view: view, now: m.time}
	calls = m.run(&s, calls)
	commit := s.request()
	view.Close()
	switch {
	case len(commit.Writes) > 0:
		m.commit(ctx, calls, commit)
	case isLinearizable:
		for _, c := range calls {
			c.version = commit.At
		}
		m.succeed(ctx, calls)
	default: // no commit would validate their reads, so retry with a linearizable view
		m.last = shard.Answer{}
		withdraw(calls)
	}
	return nil
}

// run adds calls to the series until it is full, and returns the calls that were added.
func (m *committer) run(s *series, calls []*queuedCall) (added []*queuedCall) {
	began := m.Node.Now()
	for _, c := range calls {
		isRepeated := c.Token != "" && slices.ContainsFunc(added, func(a *queuedCall) bool { return a.Token == c.Token })
		if isRepeated {
			continue
		}
		isAdded, isFull := c.runIn(s)
		if isAdded {
			added = append(added, c)
		}
		if isFull || isAdded && (c.commitsAlone || !s.view.AllowsSeries() || m.Node.Now()-began >= maxSeriesTime) {
			break
		}
	}
	return added
}

func (m *committer) commit(ctx context.Context, calls []*queuedCall, commit shard.Request) {
	switch err := m.submit(ctx, commit, m.conflicts+1 >= firstLockingRun); {
	case isConflict(err):
		m.conflicts++
		m.queues.setContended(m.queue)
		withdraw(calls)
	case (errors.Is(err, kv.ErrDiskFull) || errors.Is(err, kv.ErrMemoryFull)) && len(calls) > 1:
		// Nothing was proposed. The node may still admit those of the calls that store no value.
		for _, c := range calls {
			c.commitsAlone = true
		}
		withdraw(calls)
	case err != nil:
		m.fail(ctx, calls, err)
	default:
		for i, c := range calls {
			c.version = m.last.Version - shard.Version(len(calls)-1-i)
		}
		m.succeed(ctx, calls)
	}
}

func (m *committer) succeed(ctx context.Context, calls []*queuedCall) {
	m.queues.mu.Lock()
	m.queue.busyUntil = m.Node.Now() + recentProgress
	m.queues.mu.Unlock()
	m.finish(ctx, calls, nil)
}

func (m *committer) fail(ctx context.Context, calls []*queuedCall, err error) {
	for _, c := range calls {
		c.err = cmp.Or(c.overload, err)
	}
	var lastFailure error
	if errors.Is(err, ErrLocked) {
		lastFailure = ErrLocked
	} else if errors.Is(err, kv.ErrNoQuorum) && !errors.Is(err, context.Canceled) {
		lastFailure = err
	}
	m.finish(ctx, calls, lastFailure)
}

// finish answers the calls and resets the committer, so that the next ones start a new transaction.
func (m *committer) finish(ctx context.Context, calls []*queuedCall, lastFailure error) {
	m.queues.answer(m.queue, calls, lastFailure)
	m.release(ctx)
	m.reset()
}

func withdraw(calls []*queuedCall) {
	for _, c := range calls {
		c.withdraw()
	}
}
