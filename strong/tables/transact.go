package tables

import (
	"cmp"
	"context"
	"errors"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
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
	_, err := s.transact(ctx, o, request{"transact"}, func(tx *Tx, _ *outcome) error { return do(tx) })
	return err
}

// txFunc is the body of a transaction. It records its results in the outcome.
type txFunc func(*Tx, *outcome) error

// outcome holds everything needed to build the reply to a write.
type outcome struct {
	version shard.Version
	rows    []row
	bytes   int
	effect  effect
	// waitsForAll says that the write must reach all connected replicas, not just a majority.
	waitsForAll bool
}

// expect records the acknowledgement level of a write: the given one, or else the table's default.
func (o *outcome) expect(level kv.AckLevel, t record) error {
	o.waitsForAll = cmp.Or(level, t.options.Ack) == kv.AckAll
	return checkAck(level)
}

// effect says what a write did to its keys. For a kv.Txn, stored means that Then was run, and
// untouched that Else was.
type effect uint8

// The effects. Their numbers are stored on disk.
const (
	stored effect = iota
	deleted
	untouched
)

func (o *outcome) add(r row) error {
	o.rows = append(o.rows, r)
	switch o.bytes += len(r.Value); {
	case len(o.rows) > kv.MaxBatch:
		return kv.ErrTxnTooLarge
	case o.bytes > kv.MaxBatchBytes:
		return errLargeAnswer
	}
	return nil
}

// omitValues drops values that the caller does not need. In a receipt they would count against the
// transaction's size limit.
func (o *outcome) omitValues(omit bool) {
	for i := 0; omit && i < len(o.rows); i++ {
		o.rows[i].Value = nil
	}
}

// runner runs a function as a transaction on the data shard, and returns its version.
type runner func(ctx context.Context, do func(*strong.Tx) error) (shard.Version, error)

// unqueued returns a runner for a transaction that has its own commit.
func (s *Store) unqueued(o strong.TxOptions) runner {
	return func(ctx context.Context, do func(*strong.Tx) error) (shard.Version, error) {
		var aborted error
		version, err := s.data.Transact(ctx, o, func(raw *strong.Tx) error {
			aborted = do(raw)
			return aborted
		})
		if errors.Is(err, kv.ErrConflict) && aborted == nil && o.Attempts == 0 {
			err = kv.ErrLocked // no condition failed: other transactions kept winning until the deadline
		}
		return version, err
	}
}

// optimistic returns a runner whose first run may see stale data. It must not be used for verbs
// that call a user's function.
func (s *Store) optimistic() runner { return s.unqueued(strong.TxOptions{Guess: true}) }

// queued returns a runner for a transaction that shares its commit with others on the same key.
func (s *Store) queued(table, key string) runner {
	return func(ctx context.Context, do func(*strong.Tx) error) (shard.Version, error) {
		// A table name cannot contain a slash, so the queue name is unambiguous.
		return s.queues.Transact(ctx, strong.QueuedCall{Queue: table + "/" + key, Token: kv.CallOptionsOf(ctx).IdempotencyKey, Do: do})
	}
}

// transact runs do in a transaction that has its own commit.
func (s *Store) transact(ctx context.Context, o strong.TxOptions, req request, do txFunc) (outcome, error) {
	return s.transactBy(ctx, s.unqueued(o), req, do)
}

// transactBy is the common path of all transactions on named tables. It handles idempotency keys.
func (s *Store) transactBy(ctx context.Context, run runner, req request, do txFunc) (outcome, error) {
	var (
		tx *Tx
		r  receipt
	)
	version, err := run(ctx, func(raw *strong.Tx) error {
		tx, r = &Tx{store: s, raw: raw}, receipt{}
		return r.once(tx, kv.CallOptionsOf(ctx).IdempotencyKey, req, do)
	})
	switch {
	case errors.Is(err, kv.ErrNoTable) && tx.missing != "":
		return outcome{}, &NoTableError{tx.missing, err}
	case err != nil:
		return outcome{}, err
	}
	r.version = cmp.Or(r.version, version)
	for i := range r.rows { // a receipt stores the versions as its call read them
		r.rows[i].Version = strong.AbsoluteVersion(r.rows[i].Version, r.version)
	}
	report(ctx, r.version, 0)
	return r.outcome, r.refusal
}
