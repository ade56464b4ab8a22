package engine

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/internal/redis"
)

// errStaleBatch means that a batch was not committed, and must be routed and run again.
var errStaleBatch = errors.New("the grant or a key has changed")

// minBatchTime is what must be left of its timeout for a batch to start.
const minBatchTime = 400 * time.Millisecond

// batchRunner runs the batches that write to one table, one at a time, and reuses their buffers.
type batchRunner struct {
	// grant is changed only by the step.
	grant atomic.Pointer[grant]
	// newGarbage counts the keys that may have become garbage; see redis_cleanup.go.
	newGarbage atomic.Int64
	// homeName is the home node's name at the last tick, for TableInfo.
	homeName atomic.Value

	mu       sync.Mutex // guards what follows; taken before the partitions' locks, and never by the step
	tx       redis.Tx
	keyspace keyspace
	parts    []*partition
	writes   []replica.Write
	done     []replica.Written
	encoded  []byte // the typed values of writes, which the replicas copy
	// metSiblings makes the batch wait for the step, which records the conflict.
	metSiblings bool
}

// runGranted runs a batch on its client's goroutine, and waits for the acknowledgements.
func (e *Engine) runGranted(ctx context.Context, t *table, g *grant, b *redis.Batch, r *redis.Result) error {
	acks, err := e.runInTurn(ctx, t, g, b, r)
	if acks != nil {
		_, err = e.awaitWaiter(ctx, acks)
	}
	return err
}

// runInTurn waits for the table's mutex. It returns a waiter if the batch needs acknowledgements.
func (e *Engine) runInTurn(ctx context.Context, t *table, g *grant, b *redis.Batch, r *redis.Result) (*waiter, error) {
	run := t.batches
	run.mu.Lock()
	defer run.unlock()
	deadline, hasDeadline := ctx.Deadline()
	if hasDeadline && time.Until(deadline) < minBatchTime {
		return nil, errBatchLate
	}
	run.tx.Deadline = deadline
	err := e.runLocked(ctx, t, g, b, r)
	if err != nil || !run.metSiblings && e.sendWithoutAcks(t, run.done, t.options.Ack) {
		return nil, err
	}
	return run.newWaiter(t), nil
}

// runLocked runs a batch and commits it. After an error nothing was written.
func (e *Engine) runLocked(ctx context.Context, t *table, g *grant, b *redis.Batch, r *redis.Result) error {
	if err := redis.PredictLargeWrite(e.core.cfg.LargeKeys, t.name, b); err != nil {
		return err
	}
	e.beginBatchLocked(ctx, t)
	if err := t.batches.tx.Run(&t.batches.keyspace, b, r); err != nil {
		return err
	}
	return e.commitBatchLocked(ctx, t, g)
}

func (e *Engine) beginBatchLocked(ctx context.Context, t *table) {
	run := t.batches
	run.keyspace.begin(ctx, e, t, true)
	run.tx.Scripts, run.metSiblings = e.core.cfg.Scripts, false
	run.tx.DefaultTTL, run.tx.LargeBytes = ttlOf(t, WriteOptions{}), e.largeBytes
}

// commitBatchLocked commits what the table's Tx has written.
func (e *Engine) commitBatchLocked(ctx context.Context, t *table, g *grant) (err error) {
	run := t.batches
	if err := run.loadOverwritten(t); err != nil {
		return err
	}
	t.counts.addReads(run.tx.Reads())
	_, hasHandler := e.core.store.handler(t)
	run.collect(t, hasHandler)
	e.core.tagCallersWrites(ctx, run.writes)
	size := sizeOf(run.writes)
	if size > 0 {
		if err = e.core.admitWrites(t, run.writes, t.options.Ack); err == nil {
			err = e.awaitRoom(ctx, size)
		}
	}
	if err != nil || len(run.parts) == 0 {
		return err
	}
	e.core.makeRoom(t, run.writes)
	e.core.noteGivenExpiries(t, run)
	var overwritten []string
	if updateAll(run.parts, func() { overwritten, err = e.core.commitLocked(t, g) }); err != nil {
		e.core.store.backlog.release(size)
	}
	run.metSiblings = len(overwritten) > 0
	for _, key := range overwritten {
		e.post(conflictNoticed{t: t, key: key})
	}
	return err
}

// collect encodes the writes, and lists the partitions that were read or will be written.
func (run *batchRunner) collect(t *table, hasHandler bool) {
	var isUsed [Partitions]bool
	for key, row := range run.tx.Writes {
		w := redisWrite(key, row.EncodeIn(&run.encoded))
		w.OmitsAncestry = !hasHandler // only a handler needs a base
		w.Edit = run.keyspace.editOf(key)
		if !w.Delete && !row.Exists() {
			w.IsRemoval = true
			run.newGarbage.Add(1)
		}
		run.writes, isUsed[t.partition(key).id.Index] = append(run.writes, w), true
	}
	for _, read := range run.keyspace.reads {
		isUsed[read.p.id.Index] = true
	}
	for i, p := range t.parts {
		if isUsed[i] {
			run.parts = append(run.parts, p)
		}
	}
}

// commitLocked validates a batch and applies its writes. It returns the keys that had siblings.
func (en *env) commitLocked(t *table, g *grant) (overwritten []string, _ error) {
	run := t.batches
	if en.validGrant(t, en.cfg.Now()) != g || !en.validateReadsLocked(t) {
		return nil, errStaleBatch
	}
	if err := en.checkWritableLocked(run.parts); err != nil || len(run.writes) == 0 {
		return nil, err
	}
	if err := en.admitLocked(t, run.writes, run.parts); err != nil {
		return nil, err
	}
	en.prepareWrites(t, run.writes)
	if err := t.checkEditsLocked(run.writes); err != nil {
		return nil, err
	}
	for _, w := range run.writes {
		done, _ := t.partition(w.Key).rep.Set(w) // one with a context or a record has been checked, and no other can be refused
		run.done = append(run.done, replica.Written{Dot: done.Dot})
		if done.NumPrevious > 1 || w.Context != nil {
			overwritten = append(overwritten, w.Key)
		}
	}
	en.queue(t, run.writes, run.parts)
	return overwritten, nil
}

// validateReadsLocked reports whether the keys that a batch has read allow it to commit.
func (en *env) validateReadsLocked(t *table) bool {
	for i, read := range t.batches.keyspace.reads {
		if read.hasChangedLocked() && (!t.isPerSite() || !en.overlookInBatchLocked(t, i)) {
			return false
		}
	}
	return true
}

// newWaiter returns nil if the last batch wrote nothing.
func (run *batchRunner) newWaiter(t *table) *waiter {
	if len(run.writes) == 0 {
		return nil
	}
	return newWaiter(t, run.writes, run.done, t.options.Ack, redis.Timeout)
}

// usedKeys returns the keys that the last batch has read or written, sorted.
func (run *batchRunner) usedKeys() []string {
	keys := keysOf(run.writes)
	for _, read := range run.keyspace.reads {
		keys = append(keys, read.key)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

func (run *batchRunner) unlock() {
	run.reset()
	run.mu.Unlock()
}

func (run *batchRunner) reset() {
	run.tx.Release()
	run.keyspace.end()
	run.parts, run.writes, run.done = run.parts[:0], emptied(run.writes), emptied(run.done)
	if run.encoded = run.encoded[:0]; cap(run.encoded) > frameBytes {
		run.encoded = nil
	}
}

// emptied returns a buffer for reuse, without its references, or nil if it has grown large.
func emptied[T any](buffer []T) []T {
	const maxKept = 256
	if clear(buffer); cap(buffer) > maxKept {
		return nil
	}
	return buffer[:0]
}
