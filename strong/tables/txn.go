package tables

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
)

var (
	_ kv.Transactor            = (*Store)(nil)
	_ kv.InteractiveTransactor = (*Store)(nil)
)

// Txn implements kv.Transactor.
func (s *Store) Txn(ctx context.Context, t kv.Txn) (kv.TxnResult, error) {
	req, err := requestOf(t)
	if err != nil {
		return kv.TxnResult{}, err
	}
	if callOpts := kv.CallOptionsOf(ctx); callOpts.IdempotencyKey != "" && !writes(t) {
		callOpts.IdempotencyKey = "" // a receipt is a write, which the caller may not be allowed
		ctx = kv.WithCallOptions(ctx, callOpts)
	}
	out, err := s.transact(ctx, strong.TxOptions{Guess: writes(t)}, req, func(tx *Tx, out *outcome) error { return tx.runTxn(t, out) })
	if err != nil {
		return kv.TxnResult{}, err
	}
	for i, r := range out.rows {
		out.rows[i].Version = cmp.Or(r.Version, out.version)
	}
	return kv.TxnResult{Succeeded: out.effect == stored, Version: uint64(out.version), Entries: s.entries(out.rows)}, nil
}

// Converse implements kv.InteractiveTransactor.
func (s *Store) Converse(ctx context.Context, session func(kv.TxnPart) error) (uint64, error) {
	if err := refuseIdempotencyKey(ctx, "an interactive transaction"); err != nil {
		return 0, err
	}
	out, err := s.transact(ctx, strong.TxOptions{Attempts: 1}, nil, func(tx *Tx, _ *outcome) error { return session(tx.part) })
	return uint64(out.version), err
}

func (tx *Tx) part(t kv.Txn) (kv.TxnResult, error) {
	var out outcome
	_, err := requestOf(t)
	if err == nil {
		err = tx.Nest(func(tx *Tx) error { return tx.runTxn(t, &out) })
	}
	switch {
	case errors.Is(err, kv.ErrNoTable):
		return kv.TxnResult{}, &NoTableError{tx.missing, err}
	case err != nil:
		return kv.TxnResult{}, err
	}
	return kv.TxnResult{Succeeded: out.effect == stored, Entries: tx.store.entries(out.rows)}, nil
}

func writes(t kv.Txn) bool {
	return slices.ContainsFunc(slices.Concat(t.Then, t.Else), func(s kv.Step) bool { return s.Op != kv.OpGet })
}

// requestOf validates a transaction, and returns the request that identifies it for idempotency.
func requestOf(t kv.Txn) (request, error) {
	switch most := max(len(t.If), len(t.Then), len(t.Else)); {
	case most == 0:
		return nil, fmt.Errorf("%w: it is empty: give a condition or a step", kv.ErrBadTxn)
	case most > kv.MaxBatch:
		return nil, kv.ErrTxnTooLarge
	}
	req := request{"txn", t}
	for i, c := range t.If {
		if c.Version == nil && c.Exists == nil && c.Value == nil && c.Min == nil && c.Max == nil {
			return nil, fmt.Errorf("%w: condition %d needs a version, exists, value, min or max", kv.ErrBadTxn, i+1)
		}
		req = append(req, []byte(c.Key))
	}
	for i, step := range slices.Concat(t.Then, t.Else) {
		if err := checkStep(step); err != nil {
			return nil, fmt.Errorf("step %d: %w", i+1, err)
		}
		req = append(req, []byte(step.Key))
	}
	return req, nil
}

func checkStep(s kv.Step) error {
	switch isPut, isIncr := s.Op == kv.OpPut, s.Op == kv.OpIncr; {
	case !isPut && !isIncr && s.Op != kv.OpGet && s.Op != kv.OpDelete:
		return fmt.Errorf("%w: op is get, put, del or incr, not %.40q", kv.ErrBadTxn, s.Op)
	case s.Value != nil && !isPut, s.By != 0 && !isIncr, s.TTL != "" && !isPut && !isIncr:
		return fmt.Errorf("%w: value is for put, by for incr, and ttl for these two", kv.ErrBadTxn)
	}
	_, err := s.TTL.Duration()
	return err
}

func (tx *Tx) runTxn(t kv.Txn, out *outcome) error {
	for _, step := range slices.Concat(t.Then, t.Else) { // report a bad table or key whichever branch is taken
		if _, _, err := tx.locate(step.Table, step.Key); err != nil {
			return err
		}
	}
	branch := t.Then
	for _, c := range t.If {
		if isMet, err := tx.evaluate(c); err != nil {
			return err
		} else if !isMet {
			branch, out.effect = t.Else, untouched
		}
	}
	for _, step := range branch {
		if err := tx.applyStep(step, out); err != nil {
			return err
		}
	}
	return nil
}

func (tx *Tx) evaluate(c kv.Condition) (bool, error) {
	r, err := tx.get(c.Table, c.Key)
	switch {
	case err != nil,
		c.Version != nil && *c.Version != uint64(r.Version),
		c.Exists != nil && *c.Exists != r.exists,
		c.Value != nil && (!r.exists || !bytes.Equal(c.Value, r.Value)):
		return false, err
	case c.Min == nil && c.Max == nil:
		return true, nil
	}
	n, err := r.number()
	return *cmp.Or(c.Min, &n) <= n && n <= *cmp.Or(c.Max, &n), err
}

func (tx *Tx) applyStep(s kv.Step, out *outcome) error {
	var ttl *time.Duration
	if d, _ := s.TTL.Duration(); s.TTL != "" { // validated by checkStep
		ttl = &d
	}
	switch s.Op {
	case kv.OpPut:
		return tx.put(s.Table, s.Key, s.Value, ttl)
	case kv.OpDelete:
		return tx.Delete(s.Table, s.Key)
	case kv.OpIncr:
		if _, err := tx.incr(s.Table, s.Key, s.By, ttl); err != nil {
			return err
		}
	case kv.OpGet:
	}
	return tx.appendRow(out, s.Table, s.Key)
}
