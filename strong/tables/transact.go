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

// transact is the one door of all writes to tables with names.
func (s *Store) transact(ctx context.Context, o strong.TxOptions, asked request, do work) (outcome, error) {
	var (
		tx      *Tx
		r       receipt
		aborted error
	)
	version, err := s.data.Transact(ctx, o, func(raw *strong.Tx) error {
		tx, r = &Tx{store: s, raw: raw}, receipt{}
		aborted = r.once(tx, kv.TermsOf(ctx).IdempotencyKey, asked, do)
		return aborted
	})
	switch {
	case errors.Is(err, kv.ErrNoTable) && tx.missing != "":
		return outcome{}, &NoTableError{tx.missing, err}
	case errors.Is(err, kv.ErrConflict) && aborted == nil && o.Attempts == 0:
		return outcome{}, kv.ErrLocked // no condition has failed: others were quicker until the time was up
	case err != nil:
		return outcome{}, err
	}
	r.version = cmp.Or(r.version, version)
	report(ctx, r.version, 0)
	return r.outcome, r.refusal
}
