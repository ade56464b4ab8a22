package engine

import (
	"context"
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
