package engine

import (
	"context"

	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv"
)

// Set is Put for one key, for callers that need neither what it replaces nor a token. Options and
// errors are those of Put. The value is copied.
func (e *Engine) Set(ctx context.Context, table, key string, value []byte, opts ...WriteOption) error {
	if err := checkValue(key, value); err != nil {
		return err
	}
	o, ws, kvs := GatherOptions(opts...), []replica.Write{{Key: key, Value: value}}, []KV{{Key: key, Value: value}}
	t, err := e.writable(ctx, table, ws, o)
	if err != nil {
		return err
	}
	if o.Context != "" || o.Exists != nil || t.options.Order == kv.HomeOrder {
		_, err := e.Put(ctx, table, kvs, opts...)
		return err
	}
	if err := e.core.applyTTL(t, ws, kvs, o); err != nil {
		return err
	}
	return e.set(ctx, t, ws, operationFor(t, o).Level)
}

// set is writeTo for one write that replaces all that is known of its key.
func (e *Engine) set(ctx context.Context, t *table, ws []replica.Write, level AckLevel) error {
	var done replica.Done
	err := e.core.admitWrites(t, ws, level)
	if err == nil {
		err = e.withRoom(ctx, t, ws, func(parts []*partition) (err error) {
			done, err = e.core.setLocked(t, ws, parts)
			return err
		})
	}
	if err != nil {
		return err
	}
	if done.New && done.NumPrevious > 1 {
		e.post(conflictNoticed{t: t, key: ws[0].Key})
	}
	_, err = e.awaitAcks(ctx, t, ws, []replica.Written{{Dot: done.Dot}}, level)
	return err
}

func (en *env) setLocked(t *table, ws []replica.Write, parts []*partition) (replica.Done, error) {
	if err := en.checkWritableLocked(parts); err != nil {
		return replica.Done{}, err
	}
	en.prepareWrites(t, ws)
	done, err := parts[0].rep.Set(ws[0])
	if err != nil {
		return done, refusal(ws[0].Key, err)
	}
	en.queue(t, ws, parts)
	return done, nil
}
