package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/backend"
)

// needsHome says whether writes are decided by the homes of their keys.
func (s *store) needsHome(t *table, ws []replica.Write, op operation) bool {
	return op.Lease != 0 || (ws[0].If != nil || t.options.Order == kv.HomeOrder) && s.hasHomes(t)
}

// writeAtHome lets the homes of the keys write, and waits for their answers.
func (e *Engine) writeAtHome(ctx context.Context, t *table, ws []replica.Write, op operation) (Written, error) {
	if size := sizeOf(ws); len(ws) > 1 && size > maxHomeBytes {
		return Written{}, &backend.BatchTooLargeError{Size: size, Limit: maxHomeBytes, Unit: "bytes in a table with order home"}
	}
	r := newForwardedCall(t, op, slices.Clone(ws)...)
	for i := range r.ws {
		r.ws[i].Value = slices.Clone(r.ws[i].Value) // the errand may outlast the call
	}
	if err := e.forward(ctx, r); err != nil {
		return unknownOutcome(len(ws), err), err
	}
	return e.outcome(ctx, t, r)
}

// unknownOutcome is the outcome of writes of which no home has told. With ErrNotAcknowledged callers count on
// a place for each key.
func unknownOutcome(keys int, err error) Written {
	if !errors.Is(err, ErrNotAcknowledged) {
		return Written{}
	}
	return Written{Previous: make([]Entry, keys), Contexts: make([]string, keys)}
}

// forward waits until an errand is over. The error says why nobody waited so long.
func (e *Engine) forward(ctx context.Context, r *forwardedCall) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("ask the home of the key: %w", err)
	}
	e.post(r)
	why := ErrClosed
	select {
	case <-r.finished:
		return nil
	case <-ctx.Done():
		if e.ctx.Err() == nil { // if both have ended, chance must not choose: simulations replay
			why = ctx.Err()
		}
	case <-e.ctx.Done():
	}
	select {
	case <-r.finished: // both have happened
		return nil
	default:
	}
	if r.writes() {
		e.post(cancelCall{r})
		return fmt.Errorf("%w: %w", errUnanswered, why)
	}
	return fmt.Errorf("ask the home of the key: %w", why)
}

// outcome is what the client of an errand is told.
func (e *Engine) outcome(ctx context.Context, t *table, r *forwardedCall) (out Written, err error) {
	if err = r.err(); !slices.ContainsFunc(r.done, func(d replica.Written) bool { return d.Context != nil }) {
		return unknownOutcome(len(r.ws), err), err
	}
	out = e.describe(ctx, t, r.ws, r.done)
	out.Acked = r.nodes
	return out, err
}

// err sums up the errors of an errand that is over.
func (call *forwardedCall) err() error {
	var refused kv.RefusedKeysError
	var unconfirmed error
	for i, err := range call.errs {
		switch {
		case errors.Is(err, ErrNotAcknowledged):
			unconfirmed = err
		case err != nil:
			refused.Keys, refused.Err = append(refused.Keys, call.ws[i].Key), err
		}
	}
	switch len(refused.Keys) {
	case 0:
		return unconfirmed
	case len(call.ws):
		return refused.Err
	}
	return errors.Join(&refused, unconfirmed)
}
