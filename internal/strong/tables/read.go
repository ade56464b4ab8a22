package tables

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/bag"
	"github.com/kvnode/kvnode/internal/base/readshare"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

var _ kv.Scanner = (*Store)(nil)

var errLargeAnswer = fmt.Errorf("%w (its answer, with the values that it reads or replaces, has at most 64 MiB)", kv.ErrTxnTooLarge)

// Get reads one key. The entry's Context is the key's version.
func (s *Store) Get(ctx context.Context, table, key string) (kv.Entry, error) {
	return inGroup(ctx, s, table, key, func(s *Store) (kv.Entry, error) {
		r, err := s.get(ctx, table, key)
		if err != nil {
			return kv.Entry{}, err
		}
		return found(s.entry(r))
	})
}

// Value is like Get, but builds no entry. The returned bytes must not be modified.
func (s *Store) Value(ctx context.Context, table, key string) (value []byte, version shard.Version, err error) {
	r, err := s.getAnywhere(ctx, table, key)
	switch {
	case err != nil:
		return nil, 0, err
	case r.isBag:
		return nil, 0, kinds.Bag.Refuse(kinds.Value, table)
	case !r.exists:
		return nil, 0, kv.ErrNotFound
	case r.isRedis:
		r.Value, _ = r.shown()
	case r.Value == nil:
		r.Value = []byte{}
	}
	return r.Value, r.Version, nil
}

// getAnywhere reads a key of any table. Without sharded tables it bypasses inGroup, because a read that
// has waited for a quorum pays noticeably for each function through which it returns.
func (s *Store) getAnywhere(ctx context.Context, table, key string) (row, error) {
	if s.shards.Load() == nil {
		r, err := s.get(ctx, table, key)
		if _, isSharded := errors.AsType[*shardedError](err); !isSharded {
			return r, err
		}
	}
	return inGroup(ctx, s, table, key, func(s *Store) (row, error) { return s.get(ctx, table, key) })
}

func (s *Store) get(ctx context.Context, table, key string) (_ row, err error) {
	var view *shard.View
	if readshare.IsInBatch(ctx) {
		view, err = s.sharedView(ctx)
	} else {
		view, err = s.view(ctx)
	}
	if err != nil {
		return row{}, err
	}
	defer view.Close()
	if found := s.usableAt(view, table); found != nil {
		return s.readRow(ctx, view, found.record, key)
	}
	t, err := s.usable(view, table)
	if err != nil {
		return row{}, err
	}
	return s.readRow(ctx, view, &t, key)
}

// readRow reads the one row of a call, and reserves its memory.
func (s *Store) readRow(ctx context.Context, view *shard.View, t *record, key string) (row, error) {
	memory := s.newReservation()
	r, err := memory.readNamed(&s.rowSizes, rowName{t.name, key}, func() (row, error) { return t.read(view, key) })
	return r, memory.finish(ctx, err)
}

// read reads a key of the table from a view.
func (r *record) read(view *shard.View, name string) (row, error) {
	k, err := r.key(name)
	if err != nil {
		return row{}, err
	}
	e, err := view.Get(k)
	return r.row(e, e.Version != 0), err
}

func found(e kv.Entry) (kv.Entry, error) {
	if !e.Exists() {
		return e, kv.ErrNotFound
	}
	return e, nil
}

// GetMany reads several keys, all at one version, or in a sharded table at one for each shard.
func (s *Store) GetMany(ctx context.Context, table string, keys []string) ([]kv.Entry, error) {
	return dispatch(ctx, s, table, func() ([]kv.Entry, error) {
		rows, err := s.getMany(ctx, table, keys, func(record) error { return nil })
		if err != nil {
			return nil, err
		}
		return s.entries(rows), nil
	}, func(t shardedTable) ([]kv.Entry, error) { return t.getMany(ctx, keys) })
}

// getMany reads rows, unless check refuses the table.
func (s *Store) getMany(ctx context.Context, table string, keys []string, check func(record) error) ([]row, error) {
	var out outcome
	memory := s.newReservation()
	err := s.read(ctx, table, func(view *shard.View, t record) error {
		if err := check(t); err != nil {
			return err
		}
		for _, name := range keys {
			r, err := memory.readNamed(&s.rowSizes, rowName{table, name}, func() (row, error) { return t.read(view, name) })
			if err := cmp.Or(err, out.add(r)); err != nil {
				return err
			}
		}
		return nil
	})
	return out.rows, memory.finish(ctx, err)
}

func (s *Store) entries(rows []row) []kv.Entry {
	entries := make([]kv.Entry, len(rows))
	for i, r := range rows {
		entries[i] = s.entry(r)
	}
	return entries
}

// absent is the context of a key that does not exist.
const absent = "0"

// row is the result of reading a key. If it exists with version 0, it is the transaction's own
// write.
type row struct {
	shard.Entry
	exists, isPersistent, isBag, isRedis bool
}

func (r *row) code(c *codec.Coder) {
	codec.Bytes(c, &r.Key)
	codec.Bytes(c, &r.Value)
	codec.Number(c, &r.Version)
	codec.Number(c, &r.Ends)
	c.Bool(&r.exists)
	c.Flags(&r.isPersistent, &r.isBag, &r.isRedis)
}

func (r *record) row(e shard.Entry, exists bool) row {
	if e.Version != 0 {
		e.Version = max(e.Version, r.restoredAt)
	}
	traits := kinds.TraitsOf(&r.options)
	return row{e, exists, e.Version != 0 && e.Ends == 0 && r.options.TTL != "", traits.Has(kinds.ManyValues), traits.Has(kinds.TypedValues)}
}

func (r *row) number() (int64, error) {
	text, _ := r.shown()
	return kv.Entry{Key: r.Key.Name(), Value: text}.Number()
}

func (s *Store) entry(r row) kv.Entry {
	if !r.exists {
		return kv.Entry{Key: r.Key.Name(), Deleted: true, Context: absent}
	}
	e := kv.Entry{Key: r.Key.Name(), State: kv.Single, Persistent: r.isPersistent}
	if e.Value, e.Type = r.shown(); r.isBag {
		e.Value, e.Values = nil, slices.Collect(bag.Values(r.Value))
	} else if e.Value == nil {
		e.Value = []byte{}
	}
	if r.Version != 0 {
		e.Context = contextOf(r.Version)
	}
	if r.Ends != 0 {
		e.TTL, e.Expires = s.expiryOf(r.Ends)
	}
	e.Siblings = []kv.Version{{Value: e.Value, Dot: e.Context, Expires: e.Expires, Type: e.Type}}
	return e
}

// expiryOf converts an expiry time of the shard into the remaining time to live, and a time on the
// local clock.
func (s *Store) expiryOf(expires shard.Time) (time.Duration, time.Time) {
	left := max(s.clock.until(expires), kv.MinTTL).Round(time.Millisecond)
	return left, time.Now().Add(left).UTC().Round(time.Millisecond)
}

func contextOf(v shard.Version) string { return strconv.FormatUint(uint64(v), 10) }
