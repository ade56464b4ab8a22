package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/features/redis/value"
	"github.com/kvnode/kvnode/kv"
)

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
//   - Batches that change large values wait in a queue, and share their commits (redis_home.go).
//   - Siblings are merged when they are read, as in other tables (redis_view.go).
//   - The ordinary verbs write at the same home, as the matching commands would (redis_verbs.go).
//   - The home removes keys that are stored although they read as absent (redis_deletes.go).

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

// keyspace implements redis.Keyspace on this node's copy of a table.
type keyspace struct {
	ctx    context.Context //nolint:containedctx // it lives for one batch
	engine *Engine
	shared *sharedState
	now    int64
	t      *table
	// reads is filled only for a batch that will be validated.
	isValidated bool
	reads       []keyRead
	// contexts has the causal context of each read, if the table's scope is the site.
	contexts []clock.Context
	// edits has the keys in reads, in a table with kv.MergeWhole; see editOfRead.
	edits map[string]*merge.Edit
}

// keyRead is the versions that a batch has read of a key.
type keyRead struct {
	key      string
	p        *partition
	versions []replica.Version
}

func (r keyRead) hasChangedLocked() bool {
	if len(r.versions) == 1 {
		v, isSole := r.p.rep.Sole(r.key)
		return !isSole || v.Dot != r.versions[0].Dot
	}
	return !slices.EqualFunc(r.p.rep.Get(r.key), r.versions, func(a, b replica.Version) bool { return a.Dot == b.Dot })
}

func (k *keyspace) begin(ctx context.Context, e *Engine, t *table, isValidated bool) {
	k.ctx, k.engine, k.shared, k.t, k.isValidated = ctx, e, e.shared, t, isValidated
	k.now = k.shared.time().UnixMilli()
}

func (k *keyspace) end() { *k = keyspace{reads: emptied(k.reads), contexts: emptied(k.contexts)} }

func (k *keyspace) Now() int64 { return k.now }

func (k *keyspace) Elapsed() time.Duration {
	return time.Duration(k.shared.time().UnixMilli()-k.now) * time.Millisecond
}

func (k *keyspace) MaxWriteBytes() int { return redis.MaxBytes }

func (k *keyspace) Load(key string) (redis.Row, error) {
	p := k.t.partition(key)
	if !k.isValidated {
		if v, isSole := p.sole(key); isSole {
			k.shared.store.caches.noteRead(k.t, key)
			return redis.Row{Value: redisValue(v)}, nil
		}
	}
	if k.t.isThreeWay() {
		return k.loadWhole(p, key)
	}
	versions := k.read(p, key)
	if len(versions) > 0 {
		k.shared.store.caches.noteRead(k.t, key)
	}
	row := k.rowOf(key, versions)
	if k.isValidated {
		row.Handle, k.reads = len(k.reads), append(k.reads, keyRead{key, p, versions})
	}
	return row, nil
}

func (k *keyspace) read(p *partition, key string) []replica.Version {
	if !k.isValidated || !k.t.isPerSite() {
		return p.versions(key)
	}
	versions, seen := p.read(key)
	k.contexts = append(k.contexts, seen)
	return versions
}

func (k *keyspace) rowOf(key string, versions []replica.Version) redis.Row {
	switch len(versions) {
	case 0:
		return redis.Row{}
	case 1:
		return redis.Row{Value: redisValue(versions[0])}
	}
	row, _ := k.rowAndView(key, versions)
	return row
}

// rowAndView is rowOf, and also returns the view if it has needed one.
func (k *keyspace) rowAndView(key string, versions []replica.Version) (redis.Row, view) {
	switch {
	case len(versions) < 2:
		return k.rowOf(key, versions), view{}
	case replica.IsAbsent(k.shared.unexpired(k.t, versions)):
		return redis.Row{Value: value.Merge(redisValues(versions))}, view{}
	}
	v := k.shared.viewOfSiblings(k.ctx, k.t, strings.Clone(key), replica.Canonical(versions))
	return redis.Row{Value: value.Decode(v.redis.stored), IsUndecided: v.state != kv.Single && v.state != kv.Resolved}, v
}

func (k *keyspace) Version(key string) uint64 {
	return xxh3.HashStringSeed(string(replica.VersionTagOf(k.watchedVersions(key))), k.t.epoch)
}

// watchedVersions returns the versions of a key that has been loaded. If the table's scope is the site,
// the batch may commit although they have changed since, and must not have watched the newer ones.
func (k *keyspace) watchedVersions(key string) []replica.Version {
	for i := range slices.Backward(k.contexts) {
		if k.reads[i].key == key {
			return k.reads[i].versions
		}
	}
	return k.t.partition(key).versions(key)
}

func (k *keyspace) Author(_ string, loaded *redis.Row) (by value.Author) {
	read := k.reads[loaded.Handle]
	read.p.update(func(*replica.Replica) {
		by = k.shared.authorLocked(k.t, read.p, read.versions, loaded.Created)
		if k.t.isPerSite() && read.hasChangedLocked() {
			by.Horizon = 0 // the batch may commit beside a version that the horizon has passed
		}
	})
	return by
}

func (k *keyspace) Deletion() value.Deletion { return k.shared.deletionIn(k.t) }

// authorLocked returns the author of a change to a key with these versions. A handler's verdict is
// created after all of them.
func (sh *sharedState) authorLocked(t *table, p *partition, versions []replica.Version, created clock.Timestamp) value.Author {
	floor := created
	for _, v := range versions {
		floor = max(floor, v.Stamp)
	}
	return value.Author{
		Origin: sh.cfg.Actor.Origin(), Stamp: p.rep.NextStamp(sh.stamp(), floor), Horizon: p.rep.Horizon(),
		Deletion: sh.deletionIn(t),
	}
}
