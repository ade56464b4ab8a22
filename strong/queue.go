package strong

// Group commit for hot keys.
//
// Transactions that read and write the same key conflict, so of those that run at once only one commits,
// and the others have wasted a round of Raft. Here the calls that name the same keys wait in one queue
// instead, which has one commit in flight. Each attempt takes the calls that wait, runs them in order on one
// view, and proposes them as a series (series.go). Between nodes the series compete as transactions do.
//
// Invariants:
//   - No call is answered before what it has read is confirmed, also if it fails: by the commit of its series,
//     or by a linearizable read that began after it came.
//   - A call that gives up while an attempt has it gets ErrOutcomeUnknown, because later calls have built on
//     it and the commit continues. At any other time it is not applied, and never will be.
//
// While a call is the only one in its queue, its own goroutine makes the attempts. Otherwise a goroutine
// of the queue does, so that no caller has to stay for the others. That one exits when the queue is empty.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong/shard"
)

// maxQueued bounds the calls in all queues of a client. Beyond it they get kv.ErrOverloaded.
const maxQueued = 1 << 15

// QueuedCall is a transaction that may share its commit with others.
type QueuedCall struct {
	// Queue names the keys that Do uses. Calls with other keys must name another queue, or a lock on one of
	// their keys would block everybody.
	Queue string
	// Token, unless it is empty, keeps calls that have the same one out of one series.
	Token string
	// Do may get, put and delete. It runs on any goroutine, never after Transact has returned, and must neither
	// block nor panic. As with [TxOptions.Guess] it may run again and be shown the past. The versions of the
	// entries that it gets mean nothing until [AbsoluteVersion] has translated them.
	Do func(*Tx) error
}

// Scheduler starts goroutines and lets them wait. A simulation has its own, in virtual time.
type Scheduler interface {
	Go(func())
	// Await waits until done is closed, the context has ended, or the time is up.
	Await(ctx context.Context, done <-chan struct{}, timeout time.Duration)
}

type goScheduler struct{}

func (goScheduler) Go(do func()) { go do() }

func (goScheduler) Await(ctx context.Context, done <-chan struct{}, timeout time.Duration) {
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

	mu     sync.Mutex // guards what follows, and the fields of each queue
	byName map[string]*queue
	queued int
}

// NewQueues returns empty queues. A nil scheduler means that of Go.
func NewQueues(c Client, s Scheduler) *Queues {
	if s == nil {
		s = goScheduler{}
	}
	return &Queues{client: c, scheduler: s, byName: map[string]*queue{}}
}

// queue has the calls without an answer, in the order of their arrival. Once it is empty it stays so.
type queue struct {
	name  string
	calls []*queuedCall
	// lastFailure is why the last attempt got nowhere, or nil: ErrLocked, or a kv.ErrNoQuorum that says who is missing.
	lastFailure error
	// cancel interrupts the queue's goroutine, if it has one.
	cancel context.CancelFunc
}

type queuedCall struct {
	QueuedCall
	deadline time.Duration
	// done is closed once version and err are the answer.
	done    chan struct{}
	version shard.Version
	err     error

	mu sync.Mutex // guards what follows, and is held while Do runs
	// isInAttempt says that it may yet be committed, whatever its caller does.
	isInAttempt, hasLeft bool
}

// Transact is [Client.Transact] for a call that waits for its turn. If others were quicker until its time
// was up, the error is ErrLocked.
func (qs *Queues) Transact(ctx context.Context, call QueuedCall) (shard.Version, error) {
	timeout := timeoutOf(ctx)
	if err := ctx.Err(); err != nil || timeout <= 0 {
		return 0, cmp.Or(err, context.DeadlineExceeded)
	}
	c := &queuedCall{QueuedCall: call, deadline: qs.client.Node.Now() + timeout, done: make(chan struct{})}
	q, isFirst := qs.join(c)
	if q == nil {
		return 0, fmt.Errorf("%w: %d calls wait for their keys: use fewer clients", kv.ErrOverloaded, maxQueued)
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

// join returns no queue if too many calls wait.
func (qs *Queues) join(c *queuedCall) (q *queue, isFirst bool) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if qs.queued >= maxQueued {
		return nil, false
	}
	if q = qs.byName[c.Queue]; q == nil {
		q = &queue{name: c.Queue}
		qs.byName[q.name] = q
	}
	q.calls = append(q.calls, c)
	qs.queued++
	return q, len(q.calls) == 1
}

// leave removes a call that gives up, and returns its error.
func (qs *Queues) leave(ctx context.Context, q *queue, c *queuedCall) error {
	c.mu.Lock()
	isInAttempt := c.isInAttempt
	c.hasLeft = true
	c.mu.Unlock()

	qs.mu.Lock()
	defer qs.mu.Unlock()
	qs.removeLocked(q, func(other *queuedCall) bool { return other == c })
	err := q.timeoutLocked()
	if isInAttempt {
		err = ErrOutcomeUnknown
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return errors.Join(err, ctx.Err())
	}
	return err
}

// timeoutLocked returns the error of a call that is not applied in time.
func (q *queue) timeoutLocked() error { return cmp.Or(q.lastFailure, kv.ErrNoQuorum) }

// answer ends calls that have their version and error.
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
	q.calls = slices.DeleteFunc(q.calls, which)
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

// runIn adds the call to a series, unless it has left or finds no room.
func (c *queuedCall) runIn(s *series) (isAdded, isFull bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasLeft {
		return false, false
	}
	c.isInAttempt, c.err = s.add(c.Do)
	return c.isInAttempt, !c.isInAttempt
}

// withdraw notes that the call's attempt will never commit.
func (c *queuedCall) withdraw() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isInAttempt = false
}
