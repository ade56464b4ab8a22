package tables

// The queue of Redis batches that change large values; see the overview in internal/features/redis/large.go.
//
// Each node has one queue for all tables, since they share the Raft log. The waiting callers take turns.
// Whoever has the turn commits the first group as one transaction, even if it is not part of it.
//
// A transaction that conflicts has still passed through the log with all of its writes. So the groups of
// different nodes do not compete optimistically: each locks its key first.

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/kv"
)

// minGroupTime is what must be left of its timeout for a batch to join a group, which ends with the
// deadline of its first batch.
const minGroupTime = 600 * time.Millisecond

var errLargeQueue = fmt.Errorf("%w: too many writes wait for large values: spread those over several keys; nothing was written", kv.ErrOverloaded)

type largeQueue struct {
	// turn is full while somebody commits a group. It guards the next three fields.
	turn  chan struct{}
	pacer redis.Pacer
	// pause is what is due after the group that ended at lastEnd.
	pause   time.Duration
	lastEnd time.Time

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
	q.refuse(func(c *largeCall) bool { return time.Until(c.Deadline) < minGroupTime || c == own && ctx.Err() != nil })
	if own.isDone() {
		return
	}
	g := &largeGroup{queue: q, limit: math.MaxInt, commands: redis.Tx{Scripts: all.scripts}}
	defer g.commands.Release()
	if g.take(); len(g.calls) == 0 {
		return
	}
	ctx, cancel := context.WithDeadline(ctx, g.calls[0].Deadline)
	defer cancel()
	out, err := g.commit(ctx, all.store)
	if len(g.calls) > 1 && mayBeDueToOthers(err) {
		g.limit = 1
		out, err = g.commit(ctx, all.store)
	}
	if err == nil {
		q.lastEnd = time.Now()
		q.pause = q.pacer.Pause(q.lastEnd, q.lastEnd.Sub(g.began), uint64(out.version))
		g.commands.NoteWrites(g.calls[0].Batch.LargeKeys, g.calls[0].table)
	}
	q.finish(g.calls[:g.numRun], out, err)
}

// mayBeDueToOthers reports whether the first call of a group that was refused might succeed alone: it may
// only remove data, or be within the limits of a transaction.
func mayBeDueToOthers(err error) bool {
	return errors.Is(err, kv.ErrMemoryFull) || errors.Is(err, kv.ErrDiskFull) || errors.Is(err, kv.ErrTxnTooLarge)
}

func (c *largeCall) isDone() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// largeGroup is the transaction of one turn.
type largeGroup struct {
	queue    *largeQueue
	commands redis.Tx
	// calls begins with the oldest of the queue, and has at most limit. The outcome is that of the first numRun.
	calls         []*largeCall
	limit, numRun int
	// began is when the last run had its locks, and had paused.
	began time.Time
}

// take chooses the calls, again for each run. None has an earlier deadline than the first.
func (g *largeGroup) take() {
	q := g.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	g.calls, _ = redis.NextGroup(q.waiting, func(c *largeCall) *redis.LargeWriteError {
		if first := q.waiting[0]; c.table != first.table || c.Deadline.Before(first.Deadline) {
			return nil
		}
		return c.write
	})
	g.numRun = min(len(g.calls), g.limit)
	g.calls = g.calls[:g.numRun]
	for _, c := range q.waiting {
		c.isTaken = slices.Contains(g.calls, c)
	}
}

func (g *largeGroup) commit(ctx context.Context, s *Store) (outcome, error) {
	first := g.calls[0]
	write := redisTransaction(first.table, &g.commands, first.Batch, func(k *keyspace) (err error) {
		calls := make([]redis.Call, len(g.calls))
		for i, c := range g.calls {
			calls[i] = c.Call
		}
		g.numRun, err = g.commands.RunGroup(k, calls)
		return err
	})
	return s.transactBy(ctx, s.unqueued(strong.TxOptions{}), nil, func(tx *Tx, out *outcome) error {
		if err := g.lockAndPause(ctx, tx); err != nil {
			return err
		}
		g.take()
		g.began = time.Now()
		return write(tx, out)
	})
}

// lockAndPause locks the first call's large key. It pauses while it holds the lock, so that the groups of
// other nodes pause too.
func (g *largeGroup) lockAndPause(ctx context.Context, tx *Tx) error {
	first := g.calls[0]
	t, err := tx.store.redisRecord(tx.raw, first.table)
	if err != nil {
		return err
	}
	key := t.rows().Key(first.write.Key).Span()
	if err := tx.raw.Lock(key); err != nil {
		return err
	}
	pause := min(g.queue.pause, time.Until(first.Deadline)-2*minGroupTime)
	if pause <= 0 || first.arrived.Sub(g.queue.lastEnd) > redis.MaxPacedWait {
		return nil
	}
	wait.Sleep(ctx, pause)
	return tx.raw.Lock(key) // fails if an older transaction has taken it meanwhile
}

// finish answers some calls, and lets the rest of their group wait again.
func (q *largeQueue) finish(calls []*largeCall, out outcome, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, c := range q.waiting {
		c.isTaken = false
	}
	q.answerLocked(func(c *largeCall) bool { return slices.Contains(calls, c) }, out, err)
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
