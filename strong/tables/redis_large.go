package tables

// The queue of Redis batches that change large values; see the overview in internal/redis/large.go.
//
// Each node has one queue for all tables, since they share the Raft log. The waiting callers take turns.
// Whoever has the turn commits the first group as one transaction, even if it is not part of it. The
// groups of different nodes compete like any transactions.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/redis"
	"github.com/kvnode/kvnode/kv"
)

// minGroupTime is what must be left of its timeout for a batch to join a group, which ends with the
// earliest deadline of its batches.
const minGroupTime = 600 * time.Millisecond

var errLargeQueue = fmt.Errorf("%w: too many writes wait for large values: spread those over several keys; nothing was written", kv.ErrOverloaded)

type largeQueue struct {
	// turn is full while somebody commits a group, or waits for its start. It guards pacer and notBefore.
	turn      chan struct{}
	pacer     redis.Pacer
	notBefore time.Time

	mu      sync.Mutex // guards waiting, and the field isTaken of calls
	waiting []*largeCall
}

type largeCall struct {
	redis.Call

	table   string
	write   *redis.LargeWriteError
	arrived time.Time
	// isTaken is set while the call is in a group, so that it may be applied.
	isTaken bool
	// done is closed once out and err are final.
	done chan struct{}
	out  outcome
	err  error
}

// runLarge queues a batch, and returns the outcome of its group.
func (all redisTables) runLarge(ctx context.Context, table string, call redis.Call, w *redis.LargeWriteError) (outcome, error) {
	if call.Deadline.IsZero() {
		call.Deadline = time.Now().Add(redis.Timeout)
	}
	q, c := &all.store.large, &largeCall{Call: call, table: table, write: w, arrived: time.Now(), done: make(chan struct{})}
	q.mu.Lock()
	q.waiting = append(q.waiting, c)
	q.mu.Unlock()
	for ended := ctx.Done(); ; {
		select {
		case <-c.done:
			return c.out, c.err
		case <-ended:
			ended = nil
			q.refuse(func(other *largeCall) bool { return other == c })
		case q.turn <- struct{}{}:
			all.takeTurn(ctx, c)
			<-q.turn
		}
	}
}

// takeTurn commits the next group, unless the caller's own call has been answered meanwhile.
func (all redisTables) takeTurn(ctx context.Context, own *largeCall) {
	q := &all.store.large
	pause := time.NewTimer(min(time.Until(q.notBefore), redis.MaxPacedWait-time.Since(own.arrived)))
	defer pause.Stop()
	select {
	case <-pause.C:
	case <-own.done:
	case <-ctx.Done():
	}
	q.refuse(func(c *largeCall) bool { return time.Until(c.Deadline) < minGroupTime || c == own && ctx.Err() != nil })
	group := q.takeGroup(own)
	if len(group) == 0 {
		return
	}
	began := time.Now()
	n, out, err := all.commitGroup(ctx, group)
	if n > 1 && (errors.Is(err, kv.ErrMemoryFull) || errors.Is(err, kv.ErrDiskFull)) {
		n, out, err = all.commitGroup(ctx, group[:1]) // alone, it may only remove data
	}
	if now := time.Now(); err == nil {
		q.notBefore = now.Add(q.pacer.Pause(now, now.Sub(began), uint64(out.version)))
	}
	q.finish(group, n, out, err)
}

// takeGroup returns nil if the caller's own call has been answered, so that it need not work for others.
func (q *largeQueue) takeGroup(own *largeCall) []*largeCall {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !slices.Contains(q.waiting, own) {
		return nil
	}
	group, _ := redis.NextGroup(q.waiting, func(c *largeCall) *redis.LargeWriteError {
		if c.table != q.waiting[0].table {
			return nil
		}
		return c.write
	})
	for _, c := range group {
		c.isTaken = true
	}
	return group
}

// commitGroup runs the first n calls in one transaction.
func (all redisTables) commitGroup(ctx context.Context, group []*largeCall) (n int, _ outcome, _ error) {
	calls := make([]redis.Call, len(group))
	for i, c := range group {
		calls[i] = c.Call
	}
	earliest := slices.MinFunc(calls, func(a, b redis.Call) int { return a.Deadline.Compare(b.Deadline) })
	ctx, cancel := context.WithDeadline(ctx, earliest.Deadline)
	defer cancel()
	commands, table := &redis.Tx{Scripts: all.scripts}, group[0].table
	defer commands.Release()
	out, err := all.store.transactBy(ctx, all.store.optimistic(), nil, redisTransaction(table, commands, calls[0].Batch, func(k *keyspace) error {
		n, err := commands.RunGroup(k, calls)
		calls = calls[:n] // a later run must not add calls, or it would be unclear which are in doubt
		return err
	}))
	if err == nil {
		for key, row := range commands.Writes {
			calls[0].Batch.LargeKeys.Note(table, key, row.Size())
		}
	}
	return len(calls), out, err
}

// finish answers the first n calls of a group, and lets the others wait again.
func (q *largeQueue) finish(group []*largeCall, n int, out outcome, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, c := range group[n:] {
		c.isTaken = false
	}
	q.answerLocked(func(c *largeCall) bool { return c.isTaken }, out, err)
}

// refuse answers some calls, unless they are in a group.
func (q *largeQueue) refuse(which func(*largeCall) bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.answerLocked(func(c *largeCall) bool { return !c.isTaken && which(c) }, outcome{}, errLargeQueue)
}

func (q *largeQueue) answerLocked(which func(*largeCall) bool, out outcome, err error) {
	q.waiting = slices.DeleteFunc(q.waiting, func(c *largeCall) bool {
		if !which(c) {
			return false
		}
		c.out, c.err = out, err
		close(c.done)
		return true
	})
}
