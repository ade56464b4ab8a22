package engine

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/kv"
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
	// absentDeleteBytes counts towards maxAbsentDeleteBytes.
	absentDeleteBytes atomic.Int64
	// homeName is the home node's name at the last tick, for TableInfo.
	homeName atomic.Value

	mu       sync.Mutex // guards what follows; taken before the partitions' locks, and never by the step
	tx       redis.Tx
	keyspace keyspace
	parts    []*partition
	writes   []replica.Write
	brief    []replica.Done
	done     []replica.Written
	encoded  []byte // the typed values of writes, which the replicas copy
	// metSiblings makes the batch wait for the step, which records the conflict.
	metSiblings bool
}

// runGranted runs a batch on its client's goroutine, and waits for the acknowledgements.
func (e *Engine) runGranted(ctx context.Context, t *table, g *grant, b *redis.Batch, r *redis.Result) error {
	acks, err := t.batches.runInTurn(ctx, e, t, g, b, r)
	if acks != nil {
		_, err = e.awaitWaiter(ctx, acks)
	}
	return err
}

// runInTurn waits for the table's mutex. It returns a waiter if the batch needs acknowledgements.
func (run *batchRunner) runInTurn(ctx context.Context, e *Engine, t *table, g *grant, b *redis.Batch, r *redis.Result) (*waiter, error) {
	run.mu.Lock()
	defer run.unlock()
	deadline, hasDeadline := ctx.Deadline()
	if hasDeadline && time.Until(deadline) < minBatchTime {
		return nil, errBatchLate
	}
	run.tx.Deadline = deadline
	err := e.runLocked(ctx, t, g, b, r)
	isFinished := err == nil && !run.metSiblings && e.sendWithoutAcks(t, run.done, t.options.Ack)
	if err != nil || isFinished {
		return nil, err
	}
	return run.newWaiter(t), nil
}

// runLocked runs a batch and commits it. After an error nothing was written.
func (e *Engine) runLocked(ctx context.Context, t *table, g *grant, b *redis.Batch, r *redis.Result) error {
	if err := redis.PredictLargeWrite(e.shared.cfg.LargeKeys, t.name, b); err != nil {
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
	run.tx.Scripts, run.metSiblings = e.shared.cfg.Scripts, false
	run.tx.DefaultTTL, run.tx.LargeBytes = ttlOf(t, kv.WriteOptions{}), e.largeBytes
	run.tx.Missing = e.shared.missingWrites(t)
}

// commitBatchLocked commits what the table's Tx has written.
func (e *Engine) commitBatchLocked(ctx context.Context, t *table, g *grant) error {
	run := t.batches
	if err := run.loadOverwritten(t); err != nil {
		return err
	}
	t.counts.addReads(run.tx.Reads())
	run.collect(t, e.shared.store.hasHandler(t))
	if len(run.parts) == 0 {
		return nil
	}
	e.shared.noteGivenExpiries(t, run)
	request := writeRequest{table: t, user: caller.User(ctx), level: t.options.Ack, policy: rerunBatch, locks: run.parts}
	run.brief = slices.Grow(run.brief[:0], len(run.writes)+1)[:len(run.writes)] // never nil
	if _, err := e.attempt(ctx, request, run.writes, func() error { return e.shared.validateBatchLocked(t, g) }, run.brief); err != nil {
		return err
	}
	for i, done := range run.brief {
		run.done = append(run.done, replica.Written{Dot: done.Dot})
		// A write has a context if another site has changed its key since the batch read it. That site's version then
		// stays as a sibling, although the key may have had only one.
		if w := &run.writes[i]; done.NumPrevious > 1 || w.Context != nil {
			run.metSiblings = true
			e.post(conflictNoticed{t: t, key: w.Key})
		}
	}
	return nil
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
		mayDeleteUnseen := w.IsRemoval && run.tx.Missing != redis.MissingNowhere
		if mayDeleteUnseen && len(t.partition(key).versions(key)) == 0 {
			run.noteAbsentDelete(&w)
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

// validateBatchLocked is the guard of a batch: its node must still be the home, and its reads still be true.
func (sh *sharedState) validateBatchLocked(t *table, g *grant) error {
	if sh.validGrant(t, sh.cfg.Now()) != g || !sh.validateReadsLocked(t) {
		return errStaleBatch
	}
	return nil
}

// validateReadsLocked reports whether the keys that a batch has read allow it to commit.
func (sh *sharedState) validateReadsLocked(t *table) bool {
	for i, read := range t.batches.keyspace.reads {
		if !read.hasChangedLocked() {
			continue
		}
		// Another site's home writes at any time. Its version becomes a sibling, and the batch need not run again.
		isFromOtherSite := t.isPerSite() && sh.overlookInBatchLocked(t, i)
		if !isFromOtherSite {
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
	run.brief, run.encoded = emptied(run.brief), run.encoded[:0]
	if cap(run.encoded) > frameBytes {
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
