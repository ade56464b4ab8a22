package tables

// Redis commands on strong tables.
//
// A batch that only reads runs on one linearizable view. Any other is one transaction. The keys of a
// script are not known in advance, so all batches of a table that a node receives wait in one queue,
// and share commits. Those that change large values move to another (redis_large.go).

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/features/redis/orderedscan"
	"github.com/kvnode/kvnode/internal/features/redis/value"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

const maxRedisReadBytes = 256 << 20

var errRedisReads = fmt.Errorf("%w (the values that it reads or deletes have at most 256 MiB)", kv.ErrTxnTooLarge)

// RedisTables returns the access to the tables of type kv.Redis. It is for internal use.
func (s *Store) RedisTables(scripts redis.Scripts) redis.Tables { return redisTables{s, scripts} }

type redisTables struct {
	store   *Store
	scripts redis.Scripts
}

func (s *Store) redisRecord(from getter, table string) (record, error) {
	if t, err := s.liveRecord(from, table); err == nil && !t.hasTypedValues() {
		return t, redis.ErrNotRedis
	}
	return s.usable(from, table)
}

func (all redisTables) Run(ctx context.Context, table string, b *redis.Batch, r *redis.Result) error {
	s, commands := all.store, &redis.Tx{Scripts: all.scripts}
	defer commands.Release()
	commands.Deadline, _ = ctx.Deadline()
	if !b.Writes {
		return s.readFound(ctx, table, s.redisRecord, func(view *shard.View, t record) error {
			k := s.newKeyspace(view, t, b)
			defer k.memory.release()
			return commands.Run(k, b, r)
		})
	}
	var out outcome
	err := redis.PredictLargeWrite(b.LargeKeys, table, b)
	if commands.LargeBytes = redis.LargeBytes; err == nil {
		run := func(k *keyspace) error { return commands.Run(k, b, r) }
		out, err = s.transactBy(ctx, s.queued(table, []string{""}, len(b.Commands)), nil, redisTransaction(table, commands, b, run))
	}
	if w, isLarge := errors.AsType[*redis.LargeWriteError](err); isLarge {
		call := redis.Call{Batch: b, Result: r, Deadline: commands.Deadline}
		commands.Release()
		out, err = all.runLarge(ctx, table, call, w)
	}
	if err == nil {
		_, err = s.awaitReplicas(ctx, out)
	}
	return err
}

// redisTransaction returns a transaction that calls run, and applies what that has written with commands.
func redisTransaction(table string, commands *redis.Tx, b *redis.Batch, run func(*keyspace) error) txFunc {
	return func(tx *Tx, out *outcome) error {
		t, err := tx.store.redisRecord(tx.raw, table)
		if err != nil {
			return err
		}
		commands.DefaultTTL, _ = t.options.TTL.Duration() // validated when it was set
		k := tx.store.newKeyspace(tx.raw, t, b)
		defer k.memory.release()
		if err := run(k); err != nil {
			return err
		}
		for key, row := range commands.Writes {
			if err := tx.apply(t, k.write(key, row)); err != nil {
				return err
			}
		}
		return out.expect("", t)
	}
}

func (all redisTables) Scan(ctx context.Context, table string, cursor uint64, count int, visit func(string, value.Kind) bool) (next uint64, err error) {
	err = all.store.readFound(ctx, table, all.store.redisRecord, func(view *shard.View, t record) (err error) {
		walk := func(from string, visit func(string, []byte) bool) error {
			err := view.Scan(shard.Span{From: t.rows().Key(from), To: t.rows().Span().To}, store.Ascending, func(e shard.Entry) bool {
				return ctx.Err() == nil && visit(e.Key.Name(), e.Value)
			})
			return cmp.Or(err, ctx.Err())
		}
		next, err = all.store.scanner.Scan(orderedscan.Table{ID: uint64(t.rows()), Walk: walk}, cursor, count, visit)
		return err
	})
	return next, err
}

// keyspace implements redis.Keyspace on a view or a transaction. Whether a key has expired is decided
// by the shard's time. The node's clock only converts between that and the times in commands.
type keyspace struct {
	from  getter
	table record
	clock *clock
	// The wall clock showed beganUnix at began on the node's own clock, and beganShard on the shard's.
	beganUnix  int64
	began      time.Duration
	beganShard shard.Time
	// retainedBytes counts the loaded values if retainsValues is set, as for a batch that writes.
	retainsValues bool
	retainedBytes int
	memory        reservation
	sizes         *rowSizes
}

func (s *Store) newKeyspace(from getter, t record, b *redis.Batch) *keyspace {
	return &keyspace{
		from: from, table: t, clock: &s.clock, retainsValues: !b.IsPlainRead(), memory: reservation{limit: s.memory, mayWait: !b.Writes},
		beganUnix: time.Now().UnixMilli(), began: s.clock.Now(), beganShard: s.clock.shardTime(), sizes: &s.rowSizes,
	}
}

func (k *keyspace) Now() int64 { return k.beganUnix }

func (k *keyspace) Elapsed() time.Duration { return k.clock.Now() - k.began }

func (k *keyspace) Load(key string) (redis.Row, error) {
	if !k.retainsValues {
		k.memory.reads = 0
	}
	e, err := k.memory.readNamed(k.sizes, rowName{k.table.name, key}, func() (row, error) {
		e, err := getOrAbsent(k.from, k.table.rows().Key(key))
		return row{Entry: e}, err
	})
	if err != nil || e.Version == 0 {
		return redis.Row{}, err
	}
	stored := value.Stored{Bytes: e.Value}
	if e.Ends != 0 {
		stored.Expires = k.beganUnix + max(time.Duration(e.Ends-k.beganShard).Milliseconds(), 1)
	}
	k.retainedBytes += len(e.Value)
	if k.retainsValues && k.retainedBytes > maxRedisReadBytes {
		return redis.Row{}, errRedisReads
	}
	return redis.Row{Value: value.Decode(stored)}, nil
}

// Version is relative for a key that an earlier batch of the same commit has written, and then differs
// from every watched one, as it should.
func (k *keyspace) Version(key string) uint64 {
	e, _ := getOrAbsent(k.from, k.table.rows().Key(key)) // Load has reported any error
	return uint64(e.Version)
}

func (*keyspace) Author(string, *redis.Row) value.Author { return value.Author{} }

func (*keyspace) Deletion() value.Deletion { return value.LeaveTombstone }

func (*keyspace) MaxWriteBytes() int { return kv.MaxValueBytes }

func (k *keyspace) write(key string, row *redis.Row) shard.Write {
	w := shard.Write{Key: k.table.rows().Key(key), Delete: !row.Exists(), RecordsPrevious: k.table.options.WatchPrevious}
	if w.Delete {
		return w
	}
	w.Value = row.Encode().Bytes
	switch {
	case row.Expires == 0:
	case !row.HasNewExpiry:
		w.TTL = shard.KeepTTL
	default:
		w.TTL = time.Duration(row.Expires-k.beganUnix) * time.Millisecond
	}
	return w
}
