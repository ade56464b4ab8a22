package engine

// Redis tables.
//
// The engine stores and replicates a Redis table like any other with visible deletes. Package
// internal/features/redis has the commands, and the values with their merge.
//
//   - A batch of commands that only reads runs on the local copy.
//   - Any other runs at the table's one home node (home_table.go), outside the step and under a mutex,
//     with its writes buffered. The commit (redis_commit.go) then locks the partitions, and checks that
//     the node has been the home all along and that no key that was read has changed. If not, the
//     batch is routed again. Batches from other members arrive through the step (redis_home.go).
//   - Batches that change large values wait in a queue, and share their commits (redis_large.go).
//   - Siblings are merged when they are read, as in other tables (redis_view.go).
//   - The ordinary verbs write at the same home, as the matching commands would (redis_verbs.go).
//   - The home removes keys that are stored although they read as absent (redis_cleanup.go).

import (
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/features/redis/value"
)

// RedisTables returns the access to an engine's Redis tables. It is for package kvnode.
func RedisTables(e *Engine) redis.Tables { return redisTables{e} }

type redisTables struct{ engine *Engine }

// redisReader runs a batch that only reads.
type redisReader struct {
	tx       redis.Tx
	keyspace keyspace
}

func (ts redisTables) table(ctx context.Context, name string) (*table, error) {
	t, err := ts.engine.readable(ctx, name)
	if err == nil && !t.hasTypedValues() {
		return nil, redis.ErrNotRedis
	}
	return t, err
}

func (ts redisTables) Run(ctx context.Context, name string, b *redis.Batch, r *redis.Result) error {
	t, err := ts.table(ctx, name)
	switch {
	case err != nil:
		return err
	case b.IsPlainRead():
		return ts.runReads(ctx, t, b, r)
	}
	if g := t.batches.grant.Load(); g != nil {
		if err := ts.engine.runGranted(ctx, t, g, b, r); !errors.Is(err, errStaleBatch) && largeWriteOf(err) == nil {
			return err
		}
	}
	return ts.engine.forwardBatch(ctx, t, b, r)
}

func (ts redisTables) runReads(ctx context.Context, t *table, b *redis.Batch, r *redis.Result) error {
	reader, ok := ts.engine.redisReaders.Get().(*redisReader)
	if !ok {
		reader = new(redisReader)
	}
	reader.keyspace.begin(ctx, ts.engine, t, false)
	err := reader.tx.Run(&reader.keyspace, b, r)
	t.counts.addReads(reader.tx.Reads())
	reader.tx.Release()
	reader.keyspace.end()
	ts.engine.redisReaders.Put(reader)
	return err
}

func (ts redisTables) Scan(ctx context.Context, name string, cursor uint64, count int, visit func(string, value.Kind) bool) (uint64, error) {
	t, err := ts.table(ctx, name)
	if err != nil {
		return 0, err
	}
	var k keyspace
	k.begin(ctx, ts.engine, t, false)
	for page := []storedKey{}; count > 0 && cursor < endOfKeys; count -= len(page) {
		if err := ctx.Err(); err != nil {
			return 0, fmt.Errorf("read the keys: %w", err)
		}
		page, cursor = t.pageAt(cursor, min(count, mostKeys), page[:0])
		if !k.visitExisting(page, visit) {
			break
		}
	}
	return min(cursor, endOfKeys) % endOfKeys, nil
}

func (k *keyspace) visitExisting(page []storedKey, visit func(string, value.Kind) bool) bool {
	now := k.Now()
	for _, s := range page {
		row := k.rowOf(s.key, s.versions)
		if row.ExpireAt(now); row.Exists() && !visit(s.key, row.Kind) {
			return false
		}
	}
	return true
}

// A cursor is a partition followed by a prefix of a key's hash. It has 52 bits, which JavaScript's
// numbers can hold, and means the same at every node.
const (
	cursorHashBits        = 48
	endOfKeys      uint64 = Partitions << cursorHashBits
)

type storedKey struct {
	key      string
	versions []replica.Version
}

// pageAt appends about limit keys of one partition, and returns the cursor of the next page.
func (t *table) pageAt(cursor uint64, limit int, page []storedKey) (_ []storedKey, next uint64) {
	const droppedBits = 64 - cursorHashBits
	index := cursor >> cursorHashBits
	next = (index + 1) << cursorHashBits
	t.parts[index].view(func(r *replica.Replica) {
		r.FromHash(cursor<<droppedBits, func(hash uint64, key string, versions []replica.Version) bool {
			position := index<<cursorHashBits | hash>>droppedBits
			if len(page) >= limit && position != cursor {
				next = position
				return false
			}
			page, cursor = append(page, storedKey{key, versions}), position
			return true
		})
	})
	return page, next
}
