package kv

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"iter"
)

// ScanCaller is what [CallAll] needs of a store. kvnode.Node and rest.Client implement it.
type ScanCaller interface {
	FunctionCaller

	// Scan is as in [Scanner].
	Scan(ctx context.Context, table string, q Query) iter.Seq2[Entry, error]
}

// RangeCall describes a command that [CallAll] calls on many keys, one at a time.
type RangeCall struct {
	// Plugin and Arg are as in [FunctionCall].
	Plugin string
	Arg    []byte
	// Prefix and From select the keys, as in [Query]. Empty means all.
	Prefix, From string
	// Report, if not nil, is called for each key whose command has succeeded or was refused.
	// refusal is nil after a success. Report runs in the caller's goroutine.
	Report func(key string, result FunctionResult, refusal *FunctionError)
}

// CallCounts counts the keys that [CallAll] has finished, by outcome.
type CallCounts struct {
	Succeeded int `json:"succeeded"`
	Refused   int `json:"refused"`
	// Gone counts the keys that were deleted, or expired, between the scan and their call.
	Gone int `json:"gone"`
}

// CallAllError reports where [CallAll] stopped.
type CallAllError struct {
	// Key is the first key that is not finished. Pass it as RangeCall.From to continue. Err says
	// whether its command may have been applied.
	Key string
	Err error
}

// Error implements error.
func (e *CallAllError) Error() string { return fmt.Sprintf("stopped at key %q: %v", e.Key, e.Err) }

// Unwrap returns Err.
func (e *CallAllError) Unwrap() error { return e.Err }

// CallAll calls a command on each selected key of a table, in key order. It never creates a key,
// and it is not atomic: keys that are created meanwhile may or may not be called.
//
// It counts refusals and continues. Any other error stops it, and is a [*CallAllError] unless
// nothing was called. The counts are valid even then.
//
// An idempotency key in ctx is combined with each key. On a strong table the whole run can
// therefore be repeated for an hour, without applying any command twice. A trap is repeated too,
// even if the plugin has been corrected, so continue after one with a new idempotency key.
func CallAll(ctx context.Context, store ScanCaller, table string, c RangeCall, opts ...WriteOption) (CallCounts, error) {
	run := rangeRun{store: store, table: table, call: c, opts: opts}
	keys, next, err := run.readPage(ctx, c.From)
	if err != nil {
		return CallCounts{}, err
	}
	for {
		for _, key := range keys {
			if err := run.callKey(ctx, key); err != nil {
				return run.counts, &CallAllError{Key: key, Err: err}
			}
		}
		if next == "" {
			return run.counts, nil
		}
		from := next
		if keys, next, err = run.readPage(ctx, from); err != nil {
			return run.counts, &CallAllError{Key: from, Err: err}
		}
	}
}

// rangeRun is the state of one CallAll.
type rangeRun struct {
	store  ScanCaller
	table  string
	call   RangeCall
	opts   []WriteOption
	counts CallCounts
}

// readPage returns up to MaxBatch keys, which take at most 10 MiB, and the first key of the next
// page if there is one. The scan ends before the first call, because an open scan pins a snapshot,
// and a server disconnects a client that stops reading.
func (r *rangeRun) readPage(ctx context.Context, from string) (keys []string, next string, _ error) {
	for e, err := range r.store.Scan(ctx, r.table, Query{Prefix: r.call.Prefix, From: from, KeysOnly: true, Limit: MaxBatch + 1}) {
		switch {
		case err != nil:
			return nil, "", err
		case len(keys) == MaxBatch:
			next = e.Key
		default:
			keys = append(keys, e.Key)
		}
	}
	return keys, next, nil
}

func (r *rangeRun) callKey(ctx context.Context, key string) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	call := FunctionCall{Plugin: r.call.Plugin, Keys: []string{key}, Arg: r.call.Arg, IfExists: true}
	result, err := r.store.CallCommand(scopeIdempotencyKey(ctx, key), r.table, call, r.opts...)
	refusal, isFromFunction := errors.AsType[*FunctionError](err)
	switch {
	case err == nil:
		r.counts.Succeeded++
	case isFromFunction && !refusal.Trapped:
		r.counts.Refused++
	case errors.Is(err, ErrNotFound):
		r.counts.Gone++
		return nil
	default:
		return err
	}
	if r.call.Report != nil {
		r.call.Report(key, result, refusal)
	}
	return nil
}

// scopeIdempotencyKey derives the idempotency key of the call on one key. It is a hash, so that it
// is short and valid in an HTTP header whatever the key is. The derivation must never change, or a
// run that is repeated by a newer client would apply its commands again.
func scopeIdempotencyKey(ctx context.Context, key string) context.Context {
	o := CallOptionsOf(ctx)
	if o.IdempotencyKey == "" {
		return ctx
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%d:%s%s", len(o.IdempotencyKey), o.IdempotencyKey, key))
	o.IdempotencyKey = hex.EncodeToString(sum[:])
	return WithCallOptions(ctx, o)
}
