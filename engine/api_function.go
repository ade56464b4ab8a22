package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// Function calls.
//
// A command is an update (api_update.go) whose function is a plugin's. The receiving node acquires
// the key's lease, which also brings it the home's versions, runs the function, and asks the home
// to write the result if the key is unchanged. The home sees an ordinary conditional write, and
// needs to know nothing of functions. An answer that writes nothing, such as a refusal, is based on
// the home's versions too. A query reads the local copy, as Get does.

// CallCommand runs a plugin's command on one key, with the guarantees of Update; see
// [kv.FunctionCaller]. With ErrNotAcknowledged, the result is that of the run whose write may have
// been applied.
//
// It is for package kvnode, which supplies the source and validates the call.
func (e *Engine) CallCommand(ctx context.Context, source functions.Source, table string, c kv.FunctionCall, o kv.WriteOptions) (kv.FunctionResult, error) {
	key, err := e.soleKey(ctx, table, c)
	if err != nil {
		return kv.FunctionResult{}, err
	}
	t, err := e.updatable(ctx, table, key, o, "a command")
	if err := cmp.Or(err, refuseIdempotencyKey(ctx, "a command")); err != nil {
		return kv.FunctionResult{}, err
	}
	fn, err := source.Find(ctx, c.Plugin, functions.Command) // before the lease, since it may compile
	if err != nil {
		return kv.FunctionResult{}, err
	}
	var out functions.Output
	_, err = e.update(ctx, t, key, operationFor(t, o), func(there kv.Entry) (w replica.Write, err error) {
		if out, err = e.runFunction(ctx, fn, c, there); err != nil {
			return w, err
		}
		w, err = e.shared.commandWrite(t, there, out.Writes[0])
		return e.shared.checkRevision(ctx, t, there, w, err)
	})
	if err != nil && !errors.Is(err, kv.ErrNotAcknowledged) {
		return kv.FunctionResult{}, err
	}
	return kv.FunctionResult{Reply: out.Reply, SHA256: fn.SHA256()}, err
}

// CallQuery runs a plugin's query on this node's copy of one key; see CallCommand.
func (e *Engine) CallQuery(ctx context.Context, source functions.Source, table string, c kv.FunctionCall) (kv.FunctionResult, error) {
	key, err := e.soleKey(ctx, table, c)
	if err != nil {
		return kv.FunctionResult{}, err
	}
	fn, err := source.Find(ctx, c.Plugin, functions.Query)
	if err != nil {
		return kv.FunctionResult{}, err
	}
	there, err := e.Get(ctx, table, key)
	if err != nil {
		return kv.FunctionResult{}, err
	}
	out, err := e.runFunction(ctx, fn, c, there)
	if err != nil {
		return kv.FunctionResult{}, err
	}
	return kv.FunctionResult{Reply: out.Reply, SHA256: fn.SHA256()}, nil
}

// soleKey returns the key of a call, if the table exists and the call has exactly one.
func (e *Engine) soleKey(ctx context.Context, table string, c kv.FunctionCall) (string, error) {
	switch t, err := e.readable(ctx, table); {
	case err != nil:
		return "", err
	case t.hasTypedValues():
		return "", kinds.Redis.Refuse(kinds.Functions, table)
	}
	if len(c.Keys) != 1 {
		return "", fmt.Errorf("%w: %s is an eventual table, where a call names one key, not %d: use a strong table (--consistency strong) for several",
			kv.ErrUnsupported, table, len(c.Keys))
	}
	return c.Keys[0], nil
}

// runFunction runs a function on an entry, unless that has siblings which the function would not
// see.
func (e *Engine) runFunction(ctx context.Context, fn functions.Function, c kv.FunctionCall, there kv.Entry) (functions.Output, error) {
	switch {
	case there.State == kv.Unavailable:
		return functions.Output{}, errUnavailable
	case !isDecided(there):
		return functions.Output{}, errUnresolved(there)
	case c.IfExists && !there.Exists():
		return functions.Output{}, kv.ErrNotFound
	}
	record := functions.Record{Key: there.Key, IsAbsent: true}
	if there.Exists() {
		record = functions.Record{Key: there.Key, Value: there.Value, TTL: there.TTL}
	}
	return fn.Run(ctx, functions.Input{Arg: c.Arg, Now: timeOf(e.shared.time()), Records: []functions.Record{record}})
}

// errUnresolved refuses a call on a key with unresolved siblings.
func errUnresolved(there kv.Entry) error {
	why := ""
	if there.Reason != "" {
		why = fmt.Sprintf(" (handler %s: %.200q)", there.State, there.Reason)
	}
	return reword.As(fmt.Sprintf("conflict: key %.64q has %d unresolved versions%s, so the function was not run: %s",
		there.Key, len(there.Siblings), why, reword.AdviceForUnresolved(string(there.State), there.Conflict)), kv.ErrConflict)
}

// commandWrite converts what a command does to a key into the write for Engine.update. It returns
// kv.ErrLeaveKey if the command leaves the key unchanged.
func (sh *sharedState) commandWrite(t *table, there kv.Entry, w functions.Write) (replica.Write, error) {
	ends := instantAt(there.Expires)
	switch w.Action {
	case functions.Keep:
		return replica.Write{}, kv.ErrLeaveKey
	case functions.Delete:
		return replica.Write{Delete: true}, nil
	case functions.Set:
		if !there.Exists() {
			ends = sh.expiryAfter(ttlOf(t, kv.WriteOptions{}))
		}
	case functions.SetWithTTL:
		if ends = (replica.Instant{}); w.TTL > 0 {
			ends = sh.expiryAfter(w.TTL)
		}
	}
	return replica.Write{Value: w.Value, Ends: ends}, checkValue(there.Key, w.Value)
}
