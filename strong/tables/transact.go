package tables

import (
	"cmp"
	"context"
	"errors"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
)

// NoTableError is the kv.ErrNoTable of a transaction, with the same text.
type NoTableError struct {
	Table string
	Err   error
}

// Error implements error.
func (e *NoTableError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *NoTableError) Unwrap() error { return e.Err }

// Transact is [strong.Client.Transact] for tables with names.
func (s *Store) Transact(ctx context.Context, o strong.TxOptions, do func(*Tx) error) error {
	_, err := s.transact(ctx, o, request{"transact"}, func(tx *Tx, _ *outcome) error { return do(tx) })
	return err
}

// work is the function of a transaction. It notes what the answer is made of.
type work func(*Tx, *outcome) error

// outcome is all that an answer is made of.
type outcome struct {
	version shard.Version
	rows    []row
	bytes   int
	effect  effect
	// waitsForAll says that a majority is not enough.
	waitsForAll bool
}

// expect notes the level of a write: the one that is given, or else the table's.
func (o *outcome) expect(level kv.AckLevel, t record) error {
	o.waitsForAll = cmp.Or(level, t.options.Ack) == kv.AckAll
	return checkAck(level)
}

// effect is what a write has done to its keys, or a kv.Txn to those of its Then.
type effect uint8

// The effects. Their numbers are on disc.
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

// omitValues keeps what nobody looks at out of a receipt, where it would count against the transaction's size.
func (o *outcome) omitValues(omit bool) {
	for i := 0; omit && i < len(o.rows); i++ {
		o.rows[i].Value = nil
	}
}

// runner runs a function as a transaction of the data, and returns its version.
type runner func(ctx context.Context, do func(*strong.Tx) error) (shard.Version, error)

// alone returns the runner of a transaction that has a commit of its own.
func (s *Store) alone(o strong.TxOptions) runner {
	return func(ctx context.Context, do func(*strong.Tx) error) (shard.Version, error) {
		var aborted error
		version, err := s.data.Transact(ctx, o, func(raw *strong.Tx) error {
			aborted = do(raw)
			return aborted
		})
		if errors.Is(err, kv.ErrConflict) && aborted == nil && o.Attempts == 0 {
			err = kv.ErrLocked // no condition has failed: others were quicker until the time was up
		}
		return version, err
	}
}

// guessing is alone for the verbs that call no function of their caller, which must not be shown the past.
func (s *Store) guessing() runner { return s.alone(strong.TxOptions{Guess: true}) }

// queued returns the runner of a transaction that shares its commit with others on the same key.
func (s *Store) queued(table, key string) runner {
	return func(ctx context.Context, do func(*strong.Tx) error) (shard.Version, error) {
		// No table has a slash in its name.
		return s.queues.Transact(ctx, strong.QueuedCall{Queue: table + "/" + key, Token: kv.CallOptionsOf(ctx).IdempotencyKey, Do: do})
	}
}

// transact does some work in a transaction that has a commit of its own.
func (s *Store) transact(ctx context.Context, o strong.TxOptions, asked request, do work) (outcome, error) {
	return s.transactBy(ctx, s.alone(o), asked, do)
}

// transactBy is the one door of all writes to tables with names.
func (s *Store) transactBy(ctx context.Context, run runner, asked request, do work) (outcome, error) {
	var (
		tx *Tx
		r  receipt
	)
	version, err := run(ctx, func(raw *strong.Tx) error {
		tx, r = &Tx{store: s, raw: raw}, receipt{}
		return r.once(tx, kv.CallOptionsOf(ctx).IdempotencyKey, asked, do)
	})
	switch {
	case errors.Is(err, kv.ErrNoTable) && tx.missing != "":
		return outcome{}, &NoTableError{tx.missing, err}
	case err != nil:
		return outcome{}, err
	}
	r.version = cmp.Or(r.version, version)
	for i := range r.rows { // a receipt keeps them as its call has read them
		r.rows[i].Version = strong.AbsoluteVersion(r.rows[i].Version, r.version)
	}
	report(ctx, r.version, 0)
	return r.outcome, r.refusal
}
