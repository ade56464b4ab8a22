package tables

// Function calls.
//
// A query is a read whose values are passed to the function. A command is a transaction that reads
// the call's keys, runs the function on this node, and commits the writes that it returns. Commands
// on the same keys wait in one queue and share commits (strong.Queues), which also holds back every
// answer until the values behind it are confirmed.
//
// To the transaction, a refusal or a trap is not an error but an answer without writes. With an
// idempotency key it therefore gets a receipt, just like a reply.
//
// Functions run on the caller's goroutine or on that of their queue, never on the event loop. One
// that is slow, or waits for an instance, delays only the calls on the same keys.

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// CallCommand runs a plugin's command as a transaction; see [kv.FunctionCaller]. The caller must
// have checked the call's shape and limits.
func (s *Store) CallCommand(ctx context.Context, source functions.Source, table string, c kv.FunctionCall, o kv.WriteOptions) (kv.FunctionResult, error) {
	if err := checkCondition(o, nil); err != nil {
		return kv.FunctionResult{}, err
	}
	// Find may compile the module, which must not hold up a queue. Its error is returned only once
	// it is known that the call has no receipt (see transact.go): a retry must get the first answer
	// even if the plugin has been removed since.
	fn, unavailable := source.Find(ctx, c.Plugin, functions.Command)
	var req request
	if kv.CallOptionsOf(ctx).IdempotencyKey != "" {
		req = requestOfCall(table, c, o.Ack)
	} else if unavailable != nil {
		return kv.FunctionResult{}, unavailable
	}
	runCtx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	out, err := inGroup(ctx, s, table, c.Keys[0], func(s *Store) (outcome, error) {
		return s.transactBy(ctx, s.queued(table, c.Keys, len(c.Arg)), req, func(tx *Tx, out *outcome) error {
			t, err := tx.table(table)
			if err := cmp.Or(err, t.refuseFunctions(), unavailable, out.expect(o.Ack, t)); err != nil {
				return err
			}
			return tx.runCommand(runCtx, fn, table, c, out)
		})
	})
	if err != nil {
		return kv.FunctionResult{}, err
	}
	result, err := out.answer()
	if err == nil {
		_, err = s.awaitReplicas(ctx, out)
	}
	return result, err
}

// CallQuery runs a plugin's query on one version of the keys; see [kv.FunctionCaller]. The caller
// must have checked the call's shape and limits.
func (s *Store) CallQuery(ctx context.Context, source functions.Source, table string, c kv.FunctionCall) (kv.FunctionResult, error) {
	fn, err := source.Find(ctx, c.Plugin, functions.Query)
	if err != nil {
		return kv.FunctionResult{}, err
	}
	var input memlimit.Account // the rows are in use until the function has run
	defer input.Release()
	ctx = memlimit.WithAccount(ctx, &input)
	in, err := inGroup(ctx, s, table, c.Keys[0], func(s *Store) (functions.Input, error) {
		rows, err := s.getMany(ctx, table, c.Keys, func(t record) error { return t.refuseFunctions() })
		if err == nil && countExisting(rows) == 0 {
			err = kv.ErrNotFound
		}
		return s.input(c.Arg, rows), err
	})
	if err != nil {
		return kv.FunctionResult{}, err
	}
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	output, err := fn.Run(ctx, in)
	if err != nil {
		return kv.FunctionResult{}, err
	}
	return kv.FunctionResult{Reply: output.Reply, SHA256: fn.SHA256()}, nil
}

// requestOfCall returns the request that identifies a command for idempotency. It has the plugin as
// the client named it, not the module that the name refers to now. The argument is hashed once
// here, rather than in each attempt that the queue makes.
func requestOfCall(table string, c kv.FunctionCall, level kv.AckLevel) request {
	arg := sha256.Sum256(c.Arg)
	req := request{"call", table, []byte(c.Plugin), arg[:], c.IfExists, level}
	for _, key := range c.Keys {
		req = append(req, []byte(key))
	}
	return req
}

// withDefaultTimeout bounds a function's wait for an instance, if the caller has set no deadline.
func withDefaultTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, hasDeadline := ctx.Deadline(); hasDeadline {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, strong.DefaultTimeout)
}

// runCommand runs a command once, buffers its writes, and records its answer in the outcome.
func (tx *Tx) runCommand(ctx context.Context, fn functions.Function, table string, c kv.FunctionCall, out *outcome) error {
	var read outcome
	defer tx.memory.releaseReads()
	for _, key := range c.Keys {
		if err := tx.appendRow(&read, table, key); err != nil {
			return err
		}
	}
	if c.IfExists && countExisting(read.rows) < len(read.rows) {
		return kv.ErrNotFound
	}
	output, err := fn.Run(ctx, tx.store.input(c.Arg, read.rows))
	switch failure, isFailure := errors.AsType[*kv.FunctionError](err); {
	case isFailure && failure.Trapped:
		out.setAnswer(trapped, fn.SHA256(), []byte(failure.Reason))
		return nil
	case isFailure:
		out.setAnswer(refused, fn.SHA256(), []byte(failure.Reason))
		return nil
	}
	for i := 0; err == nil && i < len(output.Writes); i++ {
		err = tx.applyAction(table, read.rows[i], output.Writes[i])
	}
	out.setAnswer(replied, fn.SHA256(), output.Reply)
	return err
}

func (tx *Tx) applyAction(table string, old row, w functions.Write) error {
	switch w.Action {
	case functions.Keep:
		return nil
	case functions.Set:
		return tx.replace(table, old, w.Value, nil)
	case functions.Delete:
		return tx.Delete(table, old.Key.Name())
	case functions.SetWithTTL:
		return tx.PutFor(table, old.Key.Name(), w.Value, cmp.Or(w.TTL, kv.Forever))
	}
	return fmt.Errorf("%w: a function has returned the action %d", kv.ErrUnsupported, w.Action)
}

func countExisting(rows []row) (n int) {
	for _, r := range rows {
		if r.exists {
			n++
		}
	}
	return n
}

// input returns what a function sees of the rows.
func (s *Store) input(arg []byte, rows []row) functions.Input {
	now := s.clock.shardTime()
	in := functions.Input{Arg: arg, Now: time.Unix(0, int64(now)), Records: make([]functions.Record, len(rows))}
	for i, r := range rows {
		in.Records[i] = functions.Record{Key: r.Key.Name(), Value: r.Value, IsAbsent: !r.exists}
		if r.exists && r.Ends != 0 { // the time is an estimate, but the result must be a valid time to live
			in.Records[i].TTL = min(max(time.Duration(r.Ends-now), kv.MinTTL), kv.MaxTTL)
		}
	}
	return in
}

// setAnswer records a command's answer as the outcome's only row. The row's key is the module's
// hash, and its value is the reply or the reason. The receipt thus has the same format as any
// other. A node whose release has no functions can still read it, and concludes that it belongs to
// another request.
func (o *outcome) setAnswer(e effect, module string, text []byte) {
	o.effect, o.rows = e, []row{{Key: shard.Key(module), Value: text}}
}

// answer returns what setAnswer has recorded.
func (o *outcome) answer() (kv.FunctionResult, error) {
	module, text := string(o.rows[0].Key), o.rows[0].Value
	if o.effect != replied {
		return kv.FunctionResult{}, &kv.FunctionError{Trapped: o.effect == trapped, Reason: string(text), SHA256: module}
	}
	// The text may be part of a stored receipt, which the caller must not be able to modify.
	return kv.FunctionResult{Reply: slices.Concat(text), SHA256: module}, nil
}

// smallReceiptBytes is the size up to which a command's receipt may be written to a full disk, so
// that commands that only delete keep working.
const smallReceiptBytes = 4 << 10

// storesLargeAnswer reports whether a write is the receipt of a command, and is not small.
func storesLargeAnswer(w shard.Write) bool {
	if !isReceipt(w.Key) || len(w.Value) <= smallReceiptBytes {
		return false
	}
	var r receipt
	return codec.Decode(w.Value, r.code) == nil && r.effect >= replied
}
