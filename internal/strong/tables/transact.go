package tables

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/bag"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/internal/sharding"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// NoTableError wraps the kv.ErrNoTable of a transaction, and names the missing table. Its text is
// that of Err.
type NoTableError struct {
	Table string
	Err   error
}

// Error implements error.
func (e *NoTableError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *NoTableError) Unwrap() error { return e.Err }

// Transact is like [strong.Client.Transact], for named tables.
func (s *Store) Transact(ctx context.Context, o strong.TxOptions, do func(*Tx) error) error {
	_, err := s.transactInGroup(ctx, o, request{"transact"}, do)
	return err
}

// transactInGroup runs a user's function, in the key group that the options or the context name, if any.
func (s *Store) transactInGroup(ctx context.Context, o strong.TxOptions, req request, do func(*Tx) error) (outcome, error) {
	group, runs := cmp.Or(o.KeyGroup, kv.CallOptionsOf(ctx).KeyGroup), 0
	return inGroup(ctx, s, group.Table, group.Key, func(s *Store) (outcome, error) {
		return s.transact(ctx, o, req, func(tx *Tx, _ *outcome) error {
			if tx.refusesRedis = true; group.Table != "" {
				if _, err := tx.table(group.Table); err != nil {
					return err
				}
			}
			// The attempts at other shards and on lost views count too.
			if runs++; group.Table != "" && o.Attempts > 0 && runs > o.Attempts {
				return fmt.Errorf("%w: the key group has moved to another shard or node", kv.ErrConflict)
			}
			return do(tx)
		})
	})
}

// txFunc is the body of a transaction. It records its results in the outcome.
type txFunc func(*Tx, *outcome) error

// outcome holds everything needed to build the reply to a write.
type outcome struct {
	version shard.Version
	rows    []row
	// pages are the results of the scans of a kv.Txn. numRows and bytes include their rows.
	pages          []page
	numRows, bytes int
	effect         effect
	// waitsForAll says that the write must reach all connected replicas, not just a majority.
	waitsForAll bool
	// isOptional says that the caller needs none of the rows.
	isOptional bool
	// isShortened says that the rows and pages are missing, because they were stored apart from their
	// receipt or not at all. source is the table that they come from. See receipt_results.go.
	isShortened bool
	source      shard.Table
}

// expect records the acknowledgement level of a write: the given one, or else the table's default.
func (o *outcome) expect(level kv.AckLevel, t record) error {
	o.waitsForAll = cmp.Or(level, t.options.Ack) == kv.AckAll
	if o.waitsForAll && t.hasShards() {
		return errShardedAck
	}
	if level == kv.AckRemote {
		return kinds.Strong.CheckExcluded(kv.TableOptions{Ack: level})
	}
	return tablerules.CheckAck(level)
}

// effect says what a write did to its keys. For a kv.Txn, the effect is stored if the Then branch
// ran, and untouched if the Else branch did.
type effect uint8

// The effects. Their numbers are stored on disk.
const (
	stored effect = iota
	deleted
	untouched
	// The remaining effects are the answers of a command; see outcome.setAnswer.
	replied
	refused
	trapped
)

func (o *outcome) add(r row) error {
	o.rows = append(o.rows, r)
	return o.count(r)
}

// count returns an error if a further row makes the answer too large.
func (o *outcome) count(r row) error {
	if r.isBag {
		o.bytes += bagValueBytes * bag.Count(r.Value)
	}
	switch o.numRows, o.bytes = o.numRows+1, o.bytes+len(r.Value); {
	case o.numRows > kv.MaxBatch:
		return kv.ErrTxnTooLarge
	case o.bytes > kv.MaxBatchBytes:
		return errLargeAnswer
	}
	return nil
}

// runner runs a function as a transaction on the data shard, and returns its version.
type runner func(ctx context.Context, do func(*strong.Tx) error) (shard.Version, error)

// unqueued returns a runner for a transaction that has its own commit.
func (s *Store) unqueued(o strong.TxOptions) runner {
	return func(ctx context.Context, do func(*strong.Tx) error) (shard.Version, error) {
		var aborted error
		run := func(raw *strong.Tx) error {
			aborted = do(raw)
			return aborted
		}
		began := s.clock.Now()
		version, err := s.data.Transact(ctx, o, run)
		for o.Attempts == 0 && s.awaitWritable(ctx, began, err) {
			version, err = s.data.Transact(ctx, o, run)
		}
		if errors.Is(err, kv.ErrConflict) && aborted == nil && o.Attempts == 0 {
			err = kv.ErrLocked // no condition failed: other transactions kept winning until the deadline
		}
		return version, err
	}
}

// optimistic returns a runner whose first run may see stale data. It must not be used for verbs
// that call a user's function.
func (s *Store) optimistic() runner { return s.unqueued(strong.TxOptions{Guess: true}) }

// queued returns a runner for a transaction that shares its commit with others on the same keys.
// argBytes is the size of the argument that it holds while it waits.
func (s *Store) queued(table string, keys []string, argBytes int) runner {
	// A table name contains neither a slash nor a space, so the queue name is unambiguous.
	name := table + "/" + keys[0]
	if len(keys) > 1 {
		name = fmt.Sprintf("%s %q", table, slices.Sorted(slices.Values(keys)))
	}
	if s.scope != nil {
		name = sharding.FormatID(s.scope.ID) + name
	}
	return func(ctx context.Context, do func(*strong.Tx) error) (shard.Version, error) {
		call := strong.QueuedCall{Queue: name, Token: kv.CallOptionsOf(ctx).IdempotencyKey, Bytes: len(name) + argBytes, Do: do, Client: &s.data}
		for began := s.clock.Now(); ; {
			if version, err := s.queues.Transact(ctx, call); !s.awaitWritable(ctx, began, err) {
				return version, err
			}
		}
	}
}

// maxQueuedValueBytes keeps large values from filling the queues, whose limit applies to all keys
// together.
const maxQueuedValueBytes = 16 << 10

// keyRunner returns the runner for a put or a removal of one item. In a bag or a table with indexes
// it reads its key, so concurrent writers of that key share commits instead of conflicting. Anything
// else gets the other runner. Both are correct, so the local replica may be stale.
func (s *Store) keyRunner(ctx context.Context, table string, item kv.KV, o kv.WriteOptions, other runner) runner {
	bytes := 0
	for _, value := range valuesOf(item) {
		bytes += len(value)
	}
	// A condition needs the key's version, which inside a series is not known before its commit.
	if hasCondition(o) || bytes > maxQueuedValueBytes {
		return other
	}
	if t := s.recentRecord(ctx, table); !t.hasManyValues() && len(t.indexes) == 0 {
		return other
	}
	return s.queued(table, []string{item.Key}, bytes)
}

// recentRecord returns what a table's record has recently been, or the zero value.
func (s *Store) recentRecord(ctx context.Context, table string) (t record) {
	if s.scope != nil {
		row, _ := s.scope.RecentDescriptor(ctx)
		t, _ = s.usable(fixedRow(row), table)
	} else if view := s.data.Guess(ctx); view != nil {
		defer view.Close()
		t, _ = s.usable(view, table)
	}
	return t
}

// transact runs the callback in a transaction that has its own commit.
func (s *Store) transact(ctx context.Context, o strong.TxOptions, req request, do txFunc) (outcome, error) {
	return s.transactBy(ctx, s.unqueued(o), req, do)
}

// transactBy is the common path of all transactions on named tables. It handles idempotency keys.
func (s *Store) transactBy(ctx context.Context, run runner, req request, do txFunc) (outcome, error) {
	var (
		tx *Tx
		r  receipt
	)
	defer func() {
		if tx != nil {
			tx.memory.release() // in case the callback panics
		}
	}()
	version, err := run(ctx, func(raw *strong.Tx) error {
		tx, r = s.nextRun(tx, raw), receipt{}
		err := r.once(ctx, tx, req, do)
		return cmp.Or(tx.abort, err)
	})
	if tx != nil {
		err = tx.finish(ctx, err)
	}
	switch {
	case errors.Is(err, kv.ErrNoTable) && tx.missing != "":
		return outcome{}, &NoTableError{tx.missing, err}
	case err != nil:
		return outcome{}, err
	}
	r.version = cmp.Or(r.version, version)
	for i := range r.rows { // A receipt stores the versions as its call read them, so make them absolute here.
		r.rows[i].Version = strong.AbsoluteVersion(r.rows[i].Version, r.version)
	}
	if s.report(ctx, r.version, 0); r.isShortened {
		return r.outcome, errResultGone(r.version)
	}
	return r.outcome, r.refusal
}

// nextRun returns the Tx for a run, and releases the memory of the previous one, if any. A queued call
// does not wait for memory, because that would hold up its queue.
func (s *Store) nextRun(previous *Tx, raw *strong.Tx) *Tx {
	tx := &Tx{store: s, raw: raw, memory: reservation{limit: s.memory, mayWait: !raw.IsQueued()}}
	if previous != nil {
		previous.memory.release()
		tx.memory.mayWait = previous.memory.mayWait
	}
	return tx
}

// finish follows the last run, and returns its error.
func (tx *Tx) finish(ctx context.Context, err error) error {
	if err == nil && tx.hasOmittedResult {
		tx.store.numOmittedResults.Add(1)
	}
	return tx.memory.finish(ctx, err)
}

// receiptTTL is how long an idempotency key is remembered.
const receiptTTL = time.Hour

var errKeyReused = fmt.Errorf("%w: its idempotency key was used for another request: give each write a key of its own", kv.ErrBadTxn)

// request is a verb and its arguments. Its digest detects the reuse of an idempotency key for a
// different write. Keys are included as bytes, because JSON would alter a string that is not valid
// UTF-8.
type request []any

func (r request) digest() (string, error) {
	hash := sha256.New()
	if err := json.NewEncoder(hash).Encode(r); err != nil {
		return "", fmt.Errorf("%w: %w", kv.ErrBadTxn, err)
	}
	return string(hash.Sum(nil)), nil
}

// receipt is the stored result of a write with an idempotency key. It is written by the same
// transaction as the write, after reading that no receipt exists, so at most one of all retries
// commits. The others return the receipt.
type receipt struct {
	outcome
	digest  string
	refusal error
}

// refusals lists the errors that depend on the stored data. They get a receipt too. Without one, an
// earlier try that is still in flight could commit after a later one was refused. Their indexes are
// stored on disk.
func refusals() []error {
	return []error{nil, kv.ErrConflict, kv.ErrNotFound, kv.ErrNotNumber, kv.ErrDuplicate}
}

func refusalCode(refusal error) int {
	return slices.IndexFunc(refusals(), func(known error) bool { return errors.Is(refusal, known) })
}

func (r *receipt) code(c *codec.Coder) {
	c.Format(format)
	codec.Bytes(c, &r.digest)
	codec.Number(c, &r.effect)
	r.codeShortening(c)
	codec.List(c, &r.rows, (*row).code)
	place := uint8(refusalCode(r.refusal))
	codec.Number(c, &place)
	isKnown := int(place) < len(refusals())
	if c.Require(isKnown); isKnown && c.Reads() {
		r.refusal = refusals()[place]
	}
	codec.Rest(c, &r.pages, (*page).code)
}

// once fills in the receipt from the one stored under the idempotency key. If there is none, it
// runs the callback and stores the receipt. Without a key it only runs the callback.
func (r *receipt) once(ctx context.Context, tx *Tx, req request, do txFunc) error {
	key := kv.CallOptionsOf(ctx).IdempotencyKey
	if key == "" {
		return do(tx, &r.outcome)
	}
	if err := tx.memory.write(req.valueBytes()); err != nil { // the digest encodes them too
		return err
	}
	digest, err := req.digest()
	if err != nil {
		return err
	}
	place, err := tx.receiptKey(key)
	if err != nil {
		return err
	}
	switch r.version, err = load(tx.raw, place, r.code); {
	case err != nil:
		return err
	case r.digest == digest:
		if err := r.loadResult(tx, place); err != nil {
			return err
		}
		return r.restoreExpiries(tx, place)
	case r.version != 0:
		return errKeyReused
	}
	r.digest, r.refusal = digest, tx.Nest(func(tx *Tx) error { return do(tx, &r.outcome) })
	if refusalCode(r.refusal) < 0 {
		return r.refusal
	}
	err = r.save(ctx, tx, place)
	if errors.Is(err, kv.ErrValueTooLarge) {
		return fmt.Errorf("%w (with an idempotency key the values that it reads or replaces count too)", kv.ErrTxnTooLarge)
	}
	return err
}

// encode returns the stored form of the receipt. In a sharded table its expiry times count from about
// an hour before the write, because the receipt may move to a shard with another clock. The hour keeps
// them above 0, which means that a row does not expire.
func (r *receipt) encode(s *Store) []byte {
	if s.scope != nil {
		origin := s.clock.shardTime() - shard.Time(receiptTTL)
		r.shiftExpiries(-origin)
		defer r.shiftExpiries(origin)
	}
	return codec.Append(make([]byte, 0, r.encodedBytes()+2*sha256.Size), r.code)
}

// restoreExpiries undoes encode. The receipt's own expiry time says when it was written, by the clock
// of the shard that has it now.
func (r *receipt) restoreExpiries(tx *Tx, place shard.Key) error {
	if tx.store.scope == nil {
		return nil
	}
	e, err := tx.raw.Get(place)
	r.shiftExpiries(e.Ends - 2*shard.Time(receiptTTL))
	return err
}

func (o *outcome) shiftExpiries(by shard.Time) {
	o.eachRow(func(r *row) {
		if r.Ends != 0 {
			r.Ends += by
		}
	})
}

// receiptKey returns where the receipt of an idempotency key is stored. In a sharded table that is
// with its key group, and the shard must be known to serve that before the receipt is read.
func (tx *Tx) receiptKey(key string) (shard.Key, error) {
	hash, sc := sha256.Sum256([]byte(key)), tx.store.scope
	if sc == nil {
		return receipts.Key(string(hash[:])), nil
	}
	_, err := tx.table(sc.table.Name)
	return sharding.ReceiptKey(sc.group.From, string(hash[:])), err
}

// isReceipt relies on the data shard never using the first hidden table.
func isReceipt(k shard.Key) bool {
	return k.Table() == receipts || k.Table() == results || k.Table() == sharding.Receipts
}

// refuseIdempotencyKey rejects an idempotency key, for verbs that consist of several transactions.
func refuseIdempotencyKey(ctx context.Context, verb string) error {
	if kv.CallOptionsOf(ctx).IdempotencyKey != "" {
		return fmt.Errorf("%w: %s takes no idempotency key: leave it out", kv.ErrUnsupported, verb)
	}
	return nil
}
