package runner

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/kv"
)

const (
	// maxSlots bounds the functions that run at once on a large machine. Each module may keep an
	// idle instance for every slot.
	maxSlots = 8
	// maxWaitingCalls and maxWaitingBytes bound the waiting calls of a node, and their inputs. One
	// plugin may use half of each.
	maxWaitingCalls = 4096
	maxWaitingBytes = 128 << 20
	// defaultWait is how long a call waits for a slot if its context has no deadline.
	defaultWait = 5 * time.Second
)

var errQueueFull = fmt.Errorf("%w: too many function calls are waiting at this node", kv.ErrOverloaded)

// slotsFor returns how many functions may run at once. One processor stays free for Raft and for
// other requests, unless it is the only one.
func slotsFor(processors int) int { return min(max(processors-1, 1), maxSlots) }

// scheduler hands out the slots in which functions run. It is safe for concurrent use.
//
// Each plugin has a queue, and a free slot goes to the queue that has used the least time. This is
// start-time fair queueing (Goyal, Vin, Cheng, SIGCOMM 1996), charged after each run. A run cannot
// be interrupted, but a plugin that loops until its fuel runs out delays another plugin's call by
// only one such run, however many of its own calls wait.
type scheduler struct {
	// memory is the node's limit, in which waiting calls reserve their inputs.
	memory *memlimit.Limit

	// mu guards the fields below, and all queues.
	mu   sync.Mutex
	free int
	// backlogged lists the queues that have waiters. It is empty if free > 0.
	backlogged []*queue
	// virtualTime is the highest queue.used with which a run has begun. A queue that was idle starts
	// from there, so that it cannot save up time.
	virtualTime  time.Duration
	calls, bytes int // of all waiters
}

// queue holds the waiting calls of one plugin, in order of arrival. The zero value is ready for use.
type queue struct {
	waiters []*waiter
	bytes   int
	used    time.Duration
}

// waiter is a call that waits for a slot. granted is closed when it has one.
type waiter struct {
	granted chan struct{}
	bytes   int
}

func newScheduler(slots int) *scheduler { return &scheduler{free: slots} }

// acquire waits for a slot, for a call with an input of the given size. Its errors wrap
// kv.ErrOverloaded.
func (s *scheduler) acquire(ctx context.Context, q *queue, bytes int) error {
	w, err := s.enqueue(q, bytes)
	if w == nil {
		return err
	}
	defer s.memory.Release(int64(bytes))
	if _, hasDeadline := ctx.Deadline(); !hasDeadline {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, defaultWait)
		defer cancel()
	}
	select {
	case <-w.granted:
		return nil
	case <-ctx.Done():
		if !s.withdraw(q, w) {
			s.release(q, 0)
		}
		return fmt.Errorf("%w: waited for other function calls: %w", kv.ErrOverloaded, ctx.Err())
	}
}

// enqueue takes a free slot and returns nil, or else adds a waiter to q and reserves its bytes.
func (s *scheduler) enqueue(q *queue, bytes int) (*waiter, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q.used = max(q.used, s.virtualTime)
	switch {
	case s.free > 0:
		s.free--
		s.virtualTime = q.used
		return nil, nil
	case s.calls >= maxWaitingCalls || len(q.waiters) >= maxWaitingCalls/2,
		s.bytes+bytes > maxWaitingBytes || q.bytes+bytes > maxWaitingBytes/2:
		return nil, errQueueFull
	}
	if err := s.memory.TryReserve(int64(bytes)); err != nil {
		return nil, err
	}
	if len(q.waiters) == 0 {
		s.backlogged = append(s.backlogged, q)
	}
	w := &waiter{granted: make(chan struct{}), bytes: bytes}
	q.waiters = append(q.waiters, w)
	s.calls, s.bytes, q.bytes = s.calls+1, s.bytes+bytes, q.bytes+bytes
	return w, nil
}

// withdraw removes a waiter. It returns false if the waiter already has a slot.
func (s *scheduler) withdraw(q *queue, w *waiter) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := slices.Index(q.waiters, w)
	if at >= 0 {
		s.removeLocked(q, at)
	}
	return at >= 0
}

// release frees a slot after a run, and charges q for the time that it took.
func (s *scheduler) release(q *queue, took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q.used += took
	if len(s.backlogged) == 0 {
		s.free++
		return
	}
	next := slices.MinFunc(s.backlogged, func(a, b *queue) int { return cmp.Compare(a.used, b.used) })
	s.virtualTime = max(s.virtualTime, next.used)
	close(next.waiters[0].granted)
	s.removeLocked(next, 0)
}

func (s *scheduler) removeLocked(q *queue, at int) {
	bytes := q.waiters[at].bytes
	s.calls, s.bytes, q.bytes = s.calls-1, s.bytes-bytes, q.bytes-bytes
	if q.waiters = slices.Delete(q.waiters, at, at+1); len(q.waiters) == 0 {
		s.backlogged = slices.DeleteFunc(s.backlogged, func(other *queue) bool { return other == q })
	}
}

func (s *scheduler) numWaiting() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.calls
}
