package tables

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

var errTakesNoCondition = fmt.Errorf("%w (contexts and conditions are for a put or delete of one key)", kv.ErrBadContext)

// Put writes values in one transaction. A context in the options is a condition on the key's
// version.
// In a sharded table, the write is atomic only for each key group.
func (s *Store) Put(ctx context.Context, table string, kvs []kv.KV, o kv.WriteOptions) (kv.Written, error) {
	return dispatch(ctx, s, table,
		func() (kv.Written, error) { return s.put(ctx, table, kvs, o) },
		func(t shardedTable) (kv.Written, error) { return t.put(ctx, kvs, o) })
}

func (s *Store) put(ctx context.Context, table string, kvs []kv.KV, o kv.WriteOptions) (kv.Written, error) {
	switch {
	case len(kvs) != 1:
		return s.putAll(ctx, s.optimistic(), table, kvs, o)
	case kv.CallOptionsOf(ctx).OmitPrevious:
		written, blindAt, err := s.putOne(ctx, table, kvs[0], o)
		if blindAt != 0 {
			written.Contexts = []string{contextOf(blindAt)}
		}
		return written, err
	}
	return s.putAll(ctx, s.keyRunner(ctx, table, kvs[0], o, s.optimistic()), table, kvs, o)
}

// keysOf returns the keys of a put, or an error if an item has siblings.
func keysOf(kvs []kv.KV) ([]string, error) {
	keys := make([]string, len(kvs))
	for i, item := range kvs {
		if keys[i] = item.Key; len(item.Siblings) > 0 {
			return nil, fmt.Errorf("%w: key %.64q: a strong table has one value for each key", kv.ErrBadSiblings, item.Key)
		}
	}
	return keys, nil
}

func (s *Store) putAll(ctx context.Context, run runner, table string, kvs []kv.KV, o kv.WriteOptions) (kv.Written, error) {
	keys, err := keysOf(kvs)
	if err != nil {
		return kv.Written{}, err
	}
	omit := kv.CallOptionsOf(ctx).OmitPrevious
	return s.write(ctx, run, table, keys, o, omit, request{"put", kvs, omit}, func(tx *Tx, _ *outcome) error {
		t, err := tx.table(table)
		items := kvs
		if t.hasManyValues() {
			items = joinValues(kvs)
		}
		for i := 0; err == nil && i < len(items); i++ {
			item := items[i]
			if item.Value, err = t.storedForm(item); err == nil {
				err = tx.putKV(t, item, o.TTL)
			}
		}
		return err
	})
}

// putKV writes an item whose value is in its stored form.
func (tx *Tx) putKV(t record, item kv.KV, ttl *time.Duration) error {
	if err := t.checkValues(item); err != nil {
		return err
	}
	switch {
	case !item.Expires.IsZero():
		if ttl = new(min(time.Until(item.Expires), kv.MaxTTL+1)); *ttl < kv.MinTTL {
			return tx.Delete(t.name, item.Key)
		}
	case item.Persistent:
		ttl = new(kv.Forever)
	}
	if t.hasManyValues() {
		return tx.add(t.name, item.Key, valuesOf(item), ttl)
	}
	return tx.set(t.name, item.Key, item.Value, ttl)
}

// Delete removes keys in one transaction, or in a sharded table atomically for each key group.
func (s *Store) Delete(ctx context.Context, table string, keys []string, o kv.WriteOptions) (kv.Written, error) {
	return dispatch(ctx, s, table,
		func() (kv.Written, error) { return s.delete(ctx, table, keys, o) },
		func(t shardedTable) (kv.Written, error) { return t.delete(ctx, keys, o) })
}

func (s *Store) delete(ctx context.Context, table string, keys []string, o kv.WriteOptions) (kv.Written, error) {
	omit := kv.CallOptionsOf(ctx).OmitPrevious
	return s.write(ctx, s.optimistic(), table, keys, o, omit, request{"delete", omit}, func(tx *Tx, out *outcome) (err error) {
		out.effect = deleted
		for i := 0; err == nil && i < len(keys); i++ {
			err = tx.Delete(table, keys[i])
		}
		return err
	})
}

// Incr adds to the integer stored at a key; see [kv.Updater]. Concurrent unconditional calls for
// the same key on this node share a commit.
func (s *Store) Incr(ctx context.Context, table, key string, by int64, o kv.WriteOptions) (kv.Counted, error) {
	return inGroup(ctx, s, table, key, func(s *Store) (kv.Counted, error) {
		run := s.queued(table, []string{key}, 0)
		if hasCondition(o) { // the versions inside a series are not known before its commit
			run = s.optimistic()
		}
		w, err := s.write(ctx, run, table, []string{key}, o, false, request{"incr", by}, func(tx *Tx, out *outcome) error {
			if by == 0 {
				out.effect = untouched
			}
			_, err := tx.incr(table, key, by, o.TTL)
			return err
		})
		if w.Previous == nil {
			return kv.Counted{}, err
		}
		n, unreadable := w.Previous[0].Number()
		return kv.Counted{Written: w, Number: n + by}, cmp.Or(err, unreadable)
	})
}

// Expire sets a key's time to live; see [kv.Updater].
func (s *Store) Expire(ctx context.Context, table, key string, ttl time.Duration, o kv.WriteOptions) (kv.Written, error) {
	return inGroup(ctx, s, table, key, func(s *Store) (kv.Written, error) {
		o.TTL = &ttl
		return s.write(ctx, s.optimistic(), table, []string{key}, o, false, request{"expire"}, func(tx *Tx, out *outcome) error {
			if !out.rows[0].exists {
				return kv.ErrNotFound
			}
			return tx.set(table, key, out.rows[0].Value, o.TTL)
		})
	})
}

// Update replaces the value of a key with the result of fn.
func (s *Store) Update(ctx context.Context, table, key string, fn kv.UpdateFunc, o kv.WriteOptions) (kv.Written, error) {
	return inGroup(ctx, s, table, key, func(s *Store) (kv.Written, error) { return s.update(ctx, table, key, fn, o) })
}

func (s *Store) update(ctx context.Context, table, key string, fn kv.UpdateFunc, o kv.WriteOptions) (kv.Written, error) {
	return s.write(ctx, s.unqueued(strong.TxOptions{}), table, []string{key}, o, false, request{"update"}, func(tx *Tx, out *outcome) error {
		if err := tx.refuseBag(table, kinds.Update); err != nil {
			return err
		}
		change := fn
		if out.rows[0].isRedis {
			change = redis.StoringStrings(fn)
		}
		switch value, err := change(s.entry(out.rows[0])); {
		case errors.Is(err, kv.ErrLeaveKey):
			out.effect = untouched
			return nil
		case errors.Is(err, kv.ErrDeleteKey):
			out.effect = deleted
			return tx.Delete(table, key)
		case err != nil:
			return err
		default:
			return tx.replace(table, out.rows[0], value, o.TTL)
		}
	})
}

// UpdateAll calls Update for each key that still exists when its turn comes, each in its own
// transaction. It returns the number of keys that fn changed or deleted.
func (s *Store) UpdateAll(ctx context.Context, table string, fn kv.UpdateFunc, o kv.WriteOptions) (updated int, err error) {
	if err := refuseIdempotencyKey(ctx, "an update of all keys"); err != nil {
		return 0, err
	}
	var unread error
	keys := func(yield func(string) bool) {
		for e, err := range s.Scan(ctx, table, kv.Query{KeysOnly: true}) {
			if unread = err; err != nil || !yield(e.Key) {
				return
			}
		}
	}
	updated, err = backend.UpdateAll(keys, fn, func(key string, fn kv.UpdateFunc) (kv.Written, error) {
		return s.Update(ctx, table, key, fn, o)
	})
	return updated, cmp.Or(err, unread)
}

// write is the common path of single-table writes. It reads the keys into the outcome's rows,
// checks the condition in the options, and then runs the callback. With omitsValues, the rows have no
// values.
func (s *Store) write(ctx context.Context, run runner, table string, keys []string, o kv.WriteOptions, omitsValues bool, req request, do txFunc) (kv.Written, error) {
	if kv.CallOptionsOf(ctx).IdempotencyKey != "" { // the request is used only with an idempotency key
		req = append(req, table, o)
		for _, key := range keys {
			req = append(req, []byte(key))
		}
	}
	out, err := s.transactBy(ctx, run, req, func(tx *Tx, out *outcome) error {
		t, err := tx.table(table)
		if err == nil {
			err = tx.appendRows(out, t, keys, omitsValues)
		}
		if err := cmp.Or(err, out.expect(o.Ack, t), tablerules.CheckTTL(o.TTL), checkCondition(o, out.rows)); err != nil {
			return err
		}
		return do(tx, out)
	})
	if err != nil {
		return kv.Written{}, err
	}
	w := kv.Written{Previous: s.entries(out.rows)}
	switch out.effect {
	case stored:
		w.Contexts = slices.Repeat([]string{contextOf(out.version)}, len(keys))
	case deleted:
		w.Contexts = slices.Repeat([]string{absent}, len(keys))
	case untouched, replied, refused, trapped:
	}
	w.Acked, err = s.awaitReplicas(ctx, out)
	return w, err
}

// appendRows reads the keys of a write and adds them to the outcome. A batch names a key of a bag
// once for each value, so unless the caller needs the previous values, such a key is read only once.
func (tx *Tx) appendRows(out *outcome, t record, keys []string, omitsValues bool) (err error) {
	var first map[string]int
	if out.isOptional = omitsValues; omitsValues && t.hasManyValues() {
		first = map[string]int{}
	}
	for i := 0; err == nil && i < len(keys); i++ {
		if at, ok := first[keys[i]]; ok {
			err = out.add(out.rows[at])
			continue
		}
		if first != nil {
			first[keys[i]] = len(out.rows)
		}
		err = tx.appendRow(out, t.name, keys[i])
	}
	return err
}

// appendRow reads a key and adds it to the outcome. A value that the caller does not need is not kept,
// but counts as if it were, because every replica has to read it.
func (tx *Tx) appendRow(out *outcome, table, key string) error {
	if !out.isOptional {
		r, err := tx.memory.readNamed(&tx.store.rowSizes, rowName{table, key}, func() (row, error) { return tx.get(table, key) })
		out.rows = append(out.rows, r)
		return cmp.Or(err, out.count(r))
	}
	var found row
	r, err := tx.memory.read(func() (row, error) {
		r, err := tx.get(table, key)
		found, r.Value, r.isRedis = r, nil, false
		return r, err
	})
	out.rows = append(out.rows, r)
	return cmp.Or(err, out.count(found))
}

func hasCondition(o kv.WriteOptions) bool { return o.Context != "" || o.Unchanged || o.Exists != nil }

func checkCondition(o kv.WriteOptions, rows []row) error {
	hasVersions := o.Context != "" || o.Unchanged
	switch {
	case !hasCondition(o):
		return nil
	case len(rows) != 1:
		return errTakesNoCondition
	}
	versions, is := strings.Fields(o.Context), contextOf(rows[0].Version)
	switch {
	case hasVersions && !slices.ContainsFunc(versions, isVersion):
		return fmt.Errorf("%w (in a strong table that is the key's version, a number)", kv.ErrBadContext)
	case (!hasVersions || slices.Contains(versions, is)) && (o.Exists == nil || *o.Exists == rows[0].exists):
		return nil
	case !rows[0].exists:
		return fmt.Errorf("%w: the key does not exist", kv.ErrConflict)
	}
	return fmt.Errorf("%w: the key exists with version %s", kv.ErrConflict, is)
}

func isVersion(text string) bool {
	_, err := strconv.ParseUint(text, 10, 64)
	return err == nil
}

// Set is like Put for one key, but returns no previous value. Unless its options require it, it
// does not read the key, so it is faster and never conflicts with another write to that key.
func (s *Store) Set(ctx context.Context, table, key string, value []byte, o kv.WriteOptions) error {
	_, err := inGroup(ctx, s, table, key, func(s *Store) (struct{}, error) {
		_, _, err := s.putOne(ctx, table, kv.KV{Key: key, Value: value}, o)
		return struct{}{}, err
	})
	return err
}

// putOne is Put for one key, for a caller that does not need the previous value. After a blind write
// it returns its version in place of the contexts, which Set does not need either.
func (s *Store) putOne(ctx context.Context, table string, item kv.KV, o kv.WriteOptions) (written kv.Written, blindAt shard.Version, err error) {
	began := s.clock.Now()
	if out, isDone, err := s.putBlindly(ctx, table, item, o); isDone {
		if err == nil {
			s.report(ctx, out.version, 0)
			written.Acked, err = s.awaitReplicas(ctx, out)
		}
		return written, out.version, err
	}
	callOpts := kv.CallOptionsOf(ctx)
	callOpts.OmitPrevious = true
	run := s.keyRunner(ctx, table, item, o, s.unqueued(strong.TxOptions{Guess: true, Spent: s.clock.Now() - began}))
	written, err = s.putAll(kv.WithCallOptions(ctx, callOpts), run, table, []kv.KV{item}, o)
	return written, 0, err
}

// putBlindly is the fast path for a plain put: a write whose only condition is that the table's
// record is unchanged. If isDone is false, the caller must use a transaction instead. That happens
// for any other put, for bags, Redis tables and tables with indexes or a transform, and for errors
// that were derived from the local replica.
func (s *Store) putBlindly(ctx context.Context, table string, item kv.KV, o kv.WriteOptions) (out outcome, isDone bool, err error) {
	isPlain := !hasCondition(o) && item.Expires.IsZero() && !item.Persistent && len(item.Siblings) == 0 && len(item.Values) == 0
	if !isPlain || kv.CallOptionsOf(ctx).IdempotencyKey != "" {
		return out, false, nil
	}
	memory := s.newReservation()
	defer memory.release()
	if err := memory.write(min(len(item.Value), kv.MaxValueBytes)); err != nil {
		return out, true, memory.finish(ctx, err)
	}
	out.version, isDone, err = s.writeBlindly(ctx, table, func(t *record) (shard.Write, bool) {
		if out.expect(o.Ack, *t) != nil || t.hasManyValues() || t.hasTypedValues() || len(t.indexes) > 0 || t.transform != 0 {
			return shard.Write{}, false
		}
		w, err := t.write(item.Key, bytes.Clone(item.Value), o.TTL)
		return w, err == nil
	})
	return out, isDone, err
}

// writeBlindly makes a write conditional on the table's record, which prepare must not modify.
func (s *Store) writeBlindly(ctx context.Context, table string, prepare func(*record) (shard.Write, bool)) (_ shard.Version, isDone bool, _ error) {
	if s.scope != nil {
		return s.scope.writeBlindly(ctx, func(from getter) (shard.Write, bool) {
			t, err := s.usable(from, table)
			if err != nil {
				return shard.Write{}, false
			}
			return prepare(&t)
		})
	}
	return s.data.WriteByGuess(ctx, func(view *shard.View) (shard.Read, shard.Write, bool) {
		found := s.usableAt(view, table)
		if found == nil {
			return shard.Read{}, shard.Write{}, false
		}
		w, ok := prepare(found.record)
		return found.read, w, ok
	})
}
