package tables

// The budget for the results in receipts.
//
// A receipt must last for receiptTTL, or a retry could be applied twice. What its write has returned
// need not. So a result can get a row of its own, and the receipt is then shortened to the fact that the
// write has happened.
//
// Each shard has one budget for all that its receipts and results take beyond bareReceiptBytes each. The
// more of it is in use, the shorter is the time to live of a new result, and one that exceeds the budget
// is not stored. A result stays in its receipt if it is small and may live as long. A write is never
// refused for that. Its retry gets the original result while that exists, and otherwise errResultGone.
//
// The node that runs the transaction decides all this from the shard's stored sizes, and replicas see
// only ordinary writes. The commit does not depend on those sizes, so concurrent transactions do not
// conflict, and may exceed the budget by what they write.
//
// The results in the data shard are keyed by the table that they come from, and are deleted with it.
// Those of a sharded table are stored next to their receipts, so that both move with their key group.

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/internal/sharding"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

const (
	// bareReceiptBytes is the stored size of the smallest receipt: the hash of its key, the digest of its
	// request, and six bytes for the other fields.
	bareReceiptBytes = 2*sha256.Size + 6
	// inlineReceiptBytes is the size up to which a receipt may include its result.
	inlineReceiptBytes = 512
	// tinyResultBytes bounds the encodedBytes of a result, such as a counter, that stays in its receipt
	// rather than being lost.
	tinyResultBytes = 96
	// These are the budgets of the data shard, and of each shard of a sharded table.
	resultBudgetBytes, shardResultBudgetBytes = 64 << 20, 16 << 20
)

// resultTTL returns the time to live of a new result, given the bytes of the budget that are in use.
func resultTTL(used, budget int64) time.Duration {
	switch {
	case used < budget/4:
		return receiptTTL
	case used < budget/2:
		return 5 * time.Minute
	case used < budget/4*3:
		return time.Minute
	}
	return 10 * time.Second
}

// errResultGone answers the retry of a write whose result is no longer stored.
func errResultGone(v shard.Version) error {
	return reword.As(fmt.Sprintf("the write with this idempotency key was committed at version %d, "+
		"but there was no room to keep its result until now: do not repeat it, and read the keys again", v), kv.ErrNotAcknowledged)
}

// explainGoneResult adds to errResultGone which branch of a transaction has run.
func explainGoneResult(t kv.Txn, out outcome, err error) error {
	switch {
	case out.effect == stored:
		return err
	case writes(kv.Txn{Else: t.Else}):
		return fmt.Errorf("a condition failed, and the else steps ran: %w", err)
	}
	return fmt.Errorf("%w: a condition failed, nothing was written, and there was no room to keep what the else steps read", kv.ErrConflict)
}

// save writes the receipt, and its result if there is room for it.
func (r *receipt) save(ctx context.Context, tx *Tx, place shard.Key) error {
	kept := *r
	if r.refusal != nil {
		kept.rows, kept.pages = nil, nil // no caller looks at them
	}
	if kept.hasResult() {
		if err := kept.maybeShorten(ctx, tx, place); err != nil {
			return err
		}
	}
	return tx.raw.Write(shard.Write{Key: place, Value: kept.encode(tx.store), TTL: receiptTTL})
}

// hasResult reports whether the outcome has something that a receipt can do without. It needs the reason
// for a function's refusal or trap, and the job of a transform, which is a row without a key.
func (o *outcome) hasResult() bool {
	isJob := o.effect < replied && len(o.rows) == 1 && o.rows[0].Key == ""
	return len(o.rows)+len(o.pages) > 0 && o.effect <= replied && !isJob
}

// maybeShorten takes the result out of the receipt unless it may stay there, and stores it apart if there
// is room.
func (r *receipt) maybeShorten(ctx context.Context, tx *Tx, place shard.Key) error {
	used, budget, err := tx.resultBudget()
	ttl := resultTTL(used, budget)
	if err != nil || r.isSmall() && ttl == receiptTTL || !tx.allowsShortReceipts(ctx) {
		return err
	}
	short := receipt{effect: r.effect, waitsForAll: r.waitsForAll, digest: r.digest}
	if !r.isOptional {
		short.isShortened, short.source = true, r.sourceTable(tx)
		switch key := short.resultKey(tx, place); {
		case r.fits(tx, key, budget-used):
			err = tx.raw.Write(shard.Write{Key: key, Value: r.encode(tx.store), TTL: ttl})
		case r.encodedBytes() <= tinyResultBytes:
			return nil
		default:
			tx.hasOmittedResult = true
		}
	}
	*r = short
	return err
}

// isSmall reports whether a receipt may include the outcome's result. The key of an only row does not
// count, so that a counter with a long name is treated like any other.
func (o *outcome) isSmall() bool {
	if len(o.rows) == 1 && len(o.pages) == 0 {
		return len(o.rows[0].Value) <= inlineReceiptBytes
	}
	return o.encodedBytes() <= inlineReceiptBytes
}

// encodedBytes returns an upper bound on the size of the encoded rows and pages.
func (o *outcome) encodedBytes() (bytes int) {
	const fieldBytes = 32
	o.eachRow(func(r *row) { bytes += len(r.Key) + len(r.Value) + fieldBytes })
	for _, p := range o.pages {
		bytes += len(p.next) + fieldBytes
	}
	return bytes
}

func (o *outcome) eachRow(visit func(*row)) {
	for i := range o.rows {
		visit(&o.rows[i])
	}
	for _, p := range o.pages {
		for i := range p.rows {
			visit(&p.rows[i])
		}
	}
}

// sourceTable returns the table with the largest row of a result.
func (o *outcome) sourceTable(tx *Tx) (source shard.Table) {
	if o.effect >= replied { // the row of an answer belongs to no table
		return tx.tables[0].rows()
	}
	largest := -1
	o.eachRow(func(r *row) {
		if len(r.Value) > largest {
			source, largest = r.Key.Table(), len(r.Value)
		}
	})
	return source
}

// allowsShortReceipts reports whether all nodes can read shortened receipts. The level of a sharded
// table's group does not say so, because it is never raised.
func (tx *Tx) allowsShortReceipts(ctx context.Context) bool {
	if tx.store.scope == nil {
		view, err := tx.raw.View()
		return err == nil && view.AllowsShortReceipts()
	}
	view, _, err := tx.store.scope.table.store.data.View(ctx, strong.Read{Local: true})
	if err != nil {
		return false
	}
	defer view.Close()
	return view.AllowsShortReceipts()
}

// resultKey returns where the result of a shortened receipt is stored.
func (r *receipt) resultKey(tx *Tx, place shard.Key) shard.Key {
	if tx.store.scope != nil {
		return place + "r"
	}
	return rowFor(results, r.source) + shard.Key(place.Name())
}

// fits reports whether the rest of the budget, the transaction and the node's memory have room for the
// whole receipt under another key.
func (r *receipt) fits(tx *Tx, key shard.Key, freeBytes int64) bool {
	// The size allows for the other fields, and for the shortened receipt.
	size := r.encodedBytes() + 2*len(key) + inlineReceiptBytes
	_, written := tx.raw.Written()
	return int64(size) <= freeBytes && tx.raw.Fits(2, size) && tx.memory.tryWrite(written+size)
}

// resultBudget returns how much of the shard's budget is in use.
func (tx *Tx) resultBudget() (used, budget int64, _ error) {
	view, err := tx.raw.View()
	if err != nil {
		return 0, 0, err
	}
	if tx.store.scope != nil {
		size, err := view.StoredSize(sharding.Receipts)
		return beyondBareReceipts(size), shardResultBudgetBytes, err
	}
	inline, err := view.StoredSize(receipts)
	apart, apartErr := view.StoredSize(results)
	return beyondBareReceipts(inline) + apart.Bytes, tx.store.resultBudgetBytes(), cmp.Or(err, apartErr)
}

func beyondBareReceipts(z shard.Size) int64 { return z.Bytes - z.Keys*bareReceiptBytes }

func (s *Store) resultBudgetBytes() int64 {
	if s.isVolatile {
		return s.memory.ScaleDownTo(resultBudgetBytes, resultBudgetBytes/4)
	}
	return resultBudgetBytes
}

// loadResult completes a shortened receipt, if its result still exists.
func (r *receipt) loadResult(tx *Tx, place shard.Key) error {
	if !r.isShortened {
		return nil
	}
	found, err := tx.memory.read(func() (row, error) {
		e, err := getOrAbsent(tx.raw, r.resultKey(tx, place))
		return row{Entry: e}, err
	})
	if err != nil || found.Version != r.version {
		return err
	}
	r.source = 0
	return decode(found.Entry, r.code)
}

// sweepResults deletes some of the results that come from a dropped table, and reports whether there
// were any.
func (s *Store) sweepResults(ctx context.Context, data *shard.View, source shard.Table) (hadAny bool, _ error) {
	size := batchSize{maxBytes: batchBytes}
	var deletes []shard.Write
	err := data.Scan(shard.Span{From: rowFor(results, source), To: rowFor(results, source+1)}, store.Ascending, func(e shard.Entry) bool {
		deletes = append(deletes, shard.Write{Key: e.Key, Delete: true})
		size.add(e.Value)
		return !size.isFull()
	})
	if err != nil || len(deletes) == 0 {
		return false, err
	}
	if err := s.data.Discard(ctx, results); err != nil { // nobody reads results from the change log
		return true, err
	}
	_, err = s.data.Write(ctx, nil, deletes...)
	return true, err
}

// ReceiptStats describes the receipts of unsharded tables. It is for internal use.
type ReceiptStats struct {
	// Bytes is the size of the receipts, and ResultBytes that of the results which are stored apart.
	Bytes, ResultBytes, BudgetBytes int64
	// NumOmitted counts the results that this node had no room to store, also in sharded tables.
	NumOmitted uint64
}

// ReceiptStats reads the local replica. It is for internal use.
func (s *Store) ReceiptStats(ctx context.Context) (ReceiptStats, error) {
	view, _, err := s.data.View(ctx, strong.Read{Local: true})
	if err != nil {
		return ReceiptStats{}, err
	}
	defer view.Close()
	small, err := view.StoredSize(receipts)
	large, largeErr := view.StoredSize(results)
	return ReceiptStats{small.Bytes, large.Bytes, s.resultBudgetBytes(), s.numOmittedResults.Load()}, cmp.Or(err, largeErr)
}

// codeShortening codes the flags of a receipt. A node that does not know shortened receipts cannot read
// one, so it neither applies the write again nor returns an empty result.
func (r *receipt) codeShortening(c *codec.Coder) {
	if c.Flags(&r.waitsForAll, &r.isShortened); r.isShortened {
		codec.Number(c, &r.source)
	}
}
