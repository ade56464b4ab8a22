package strong

import (
	"context"
	"errors"
	"slices"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong/shard"
)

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
	m.transaction, m.conflicts = transaction{operation: &operation{Client: m.queues.client}, isOptimistic: true}, 0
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
		err = m.queue.timeoutLocked()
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
		m.finish(ctx, calls, nil)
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
		if isFull || isAdded && (!s.view.AllowsSeries() || m.Node.Now()-began >= maxSeriesTime) {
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
	case err != nil:
		m.fail(ctx, calls, err)
	default:
		for i, c := range calls {
			c.version = m.last.Version - shard.Version(len(calls)-1-i)
		}
		m.finish(ctx, calls, nil)
	}
}

func (m *committer) fail(ctx context.Context, calls []*queuedCall, err error) {
	for _, c := range calls {
		c.err = err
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
