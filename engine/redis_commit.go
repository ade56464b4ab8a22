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

// batchState is what a Redis table keeps between its batches.
type batchState struct {
	// grant is changed only by the step.
	grant atomic.Pointer[grant]
	// newGarbage counts the keys that may have become garbage; see redis_deletes.go.
	newGarbage atomic.Int64
	// absentDeleteBytes counts towards maxAbsentDeleteBytes.
	absentDeleteBytes atomic.Int64
	// homeName is the home node's name at the last tick, for TableInfo.
	homeName atomic.Value

	// mu lets one batch write at a time. It is taken before the partitions' locks, and never by the step.
	mu sync.Mutex
}

func (s *batchState) lock()   { s.mu.Lock() }
func (s *batchState) unlock() { s.mu.Unlock() }

// batchRunner runs batches that write to a table, whose mutex it holds. Its buffers are reused.
type batchRunner struct {
	engine *Engine
	t      *table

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

// lockBatches waits for a table's mutex. The caller must call unlock.
func (e *Engine) lockBatches(t *table) *batchRunner {
	t.batches.lock()
	run, ok := e.batchRunners.Get().(*batchRunner)
	if !ok {
		run = &batchRunner{engine: e}
	}
	run.t = t
	return run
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
	run := e.lockBatches(t)
	defer run.unlock()
	deadline, hasDeadline := ctx.Deadline()
	if hasDeadline && time.Until(deadline) < minBatchTime {
		return nil, errBatchLate
	}
	run.tx.Deadline = deadline
	err := run.runBatch(ctx, g, b, r)
	isFinished := err == nil && !run.metSiblings && e.sendWithoutAcks(t, run.done, t.options.Ack)
	if err != nil || isFinished {
		return nil, err
	}
	return run.newWaiter(), nil
}

// runBatch runs a batch and commits it. After an error nothing was written.
func (run *batchRunner) runBatch(ctx context.Context, g *grant, b *redis.Batch, r *redis.Result) error {
	if err := redis.PredictLargeWrite(run.engine.shared.cfg.LargeKeys, run.t.name, b); err != nil {
		return err
	}
	run.begin(ctx)
	if err := run.tx.Run(&run.keyspace, b, r); err != nil {
		return err
	}
	return run.commit(ctx, g)
}

func (run *batchRunner) begin(ctx context.Context) {
	e, t := run.engine, run.t
	run.keyspace.begin(ctx, e, t, true)
	run.tx.Scripts, run.metSiblings = e.shared.cfg.Scripts, false
	run.tx.DefaultTTL, run.tx.LargeBytes = ttlOf(t, kv.WriteOptions{}), e.largeBytes
	run.tx.Missing = e.shared.missingWrites(t)
}

// commit stores what the Tx has written.
func (run *batchRunner) commit(ctx context.Context, g *grant) error {
	e, t := run.engine, run.t
	if err := run.loadOverwritten(); err != nil {
		return err
	}
	t.counts.addReads(run.tx.Reads())
	run.collect(e.shared.store.hasHandler(t))
	if len(run.parts) == 0 {
		return nil
	}
	run.noteGivenExpiries()
	request := writeRequest{table: t, user: caller.User(ctx), level: t.options.Ack, policy: rerunBatch, locks: run.parts}
	run.brief = slices.Grow(run.brief[:0], len(run.writes)+1)[:len(run.writes)] // never nil
	if _, err := e.attempt(ctx, request, run.writes, func() error { return run.validateLocked(g) }, run.brief); err != nil {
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
func (run *batchRunner) collect(hasHandler bool) {
	t := run.t
	var isUsed [Partitions]bool
	for key, row := range run.tx.Writes {
		w := redisWrite(key, row.EncodeIn(&run.encoded))
		w.OmitsAncestry = !hasHandler // only a handler needs a base
		w.Edit = run.keyspace.editOf(key)
		if !w.Delete && !row.Exists() {
			w.IsRemoval = true
			t.batches.newGarbage.Add(1)
		}
		mayDeleteUnseen := w.IsRemoval && run.tx.Missing != redis.MissingNowhere
		if mayDeleteUnseen && len(t.partition(key).versions(key)) == 0 {
			t.batches.noteAbsentDelete(&w)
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

// noteGivenExpiries records the expiry times that the commands of a batch may have named, or have moved from
// one key to another.
func (run *batchRunner) noteGivenExpiries() {
	sh, t := run.engine.shared, run.t
	if !sh.tracksGivenExpiries() {
		return
	}
	wasRead := map[replica.Instant]bool{}
	for _, read := range run.keyspace.reads {
		for _, v := range read.versions {
			if v.Dot.Actor != sh.cfg.Actor || read.p.givenExpiries.contains(v.Ends) {
				wasRead[v.Ends] = true
			}
		}
	}
	for i := range run.writes {
		if w := &run.writes[i]; run.tx.HasAbsoluteExpiry() || wasRead[w.Ends] {
			t.noteGivenExpiry(w.Key, w.Ends)
		}
	}
}

// validateLocked is the guard of a batch: its node must still be the home, and its reads still be true.
func (run *batchRunner) validateLocked(g *grant) error {
	sh, t := run.engine.shared, run.t
	if sh.validGrant(t, sh.cfg.Now()) != g || !run.validateReadsLocked() {
		return errStaleBatch
	}
	return nil
}

// validateReadsLocked reports whether the keys that a batch has read allow it to commit.
func (run *batchRunner) validateReadsLocked() bool {
	for i, read := range run.keyspace.reads {
		if !read.hasChangedLocked() {
			continue
		}
		// Another site's home writes at any time. Its version becomes a sibling, and the batch need not run again.
		isFromOtherSite := run.t.isPerSite() && run.overlookLocked(i)
		if !isFromOtherSite {
			return false
		}
	}
	return true
}

// newWaiter returns nil if the last batch wrote nothing.
func (run *batchRunner) newWaiter() *waiter {
	if len(run.writes) == 0 {
		return nil
	}
	return newWaiter(run.t, run.writes, run.done, run.t.options.Ack, redis.Timeout)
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

// unlock releases the table. The runner must not be used afterwards.
func (run *batchRunner) unlock() {
	state := run.t.batches
	run.reset()
	run.t = nil
	run.engine.batchRunners.Put(run)
	state.unlock()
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
