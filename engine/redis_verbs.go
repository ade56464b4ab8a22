package engine

// The ordinary verbs on a Redis table. A put is a SET, and a delete is a DEL. They go to the table's
// home like the writes of a table with kv.HomeOrder.

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/features/redis/value"
	"github.com/kvnode/kvnode/kv"
)

var errNoVerdict = fmt.Errorf("%w: the table's handler has no verdict on the key: put a value, or resolve the conflict", kv.ErrConflict)

// storeAsStrings converts the writes that were built from the arguments of a put. Of an exported
// conflict between strings it keeps the siblings. Those of a counter would lose their lines.
func storeAsStrings(ws []replica.Write, kvs []kv.KV) (err error) {
	for i, given := range kvs {
		if ws[i].Value, err = redis.StoredString(given.Key, ws[i].Value, given.Type); err != nil {
			return err
		}
		if err = storeSiblingsAsStrings(ws[i].Fork, given); err != nil {
			return err
		}
	}
	return nil
}

func storeSiblingsAsStrings(f *replica.Fork, given kv.KV) error {
	for i, s := range given.Siblings {
		stored, err := redis.StoredString(given.Key, s.Value, s.Type)
		switch {
		case err != nil || f == nil:
			return err
		case s.Type == kv.CounterValue:
			return fmt.Errorf("%w: key %.64q has siblings of a counter: settle it before the export, or use a backup", kv.ErrUnsupported, given.Key)
		case !s.Deleted:
			f.Siblings[i].Value = stored
		}
	}
	if f != nil && f.Base != nil {
		f.Base.Value = value.Escape(f.Base.Value)
	}
	return nil
}

// rewriteRedis writes a key's merged value back, with a new time to live unless ttl is nil.
func (e *Engine) rewriteRedis(ctx context.Context, t *table, key string, op operation, ttl *time.Duration) (kv.Written, error) {
	return e.update(ctx, t, key, op, func(there kv.Entry) (replica.Write, error) {
		switch {
		case there.State == kv.Unavailable:
			return replica.Write{}, errUnavailable
		case !isDecided(there):
			return replica.Write{}, errNoVerdict
		case ttl != nil && !there.Exists():
			return replica.Write{}, kv.ErrNotFound
		}
		// If these are not the versions of the entry any more, the write's condition fails.
		w := t.mergedWrite(key, e.shared.viewOfSiblings(ctx, t, key, t.siblings(key)))
		if ttl != nil {
			w.Ends = e.shared.expiryAfter(*ttl)
		}
		return w, checkValue(key, w.Value)
	})
}

// countRedisLocked is countLocked as INCRBY does it. The requester merges any siblings first,
// unless they are small and need no handler, and the table's scope is the site.
func (en *env) countRedisLocked(t *table, r *request, mergesHere bool, now replica.Instant) (int64, error) {
	w := &r.ws[0]
	p := t.partition(w.Key)
	versions := p.rep.Get(w.Key)
	if len(versions) > 1 && !replica.IsAbsent(replica.Unexpired(versions, now)) && (!t.isPerSite() || t.isWhole() || !en.shared.canMergeInStep(versions, mergesHere)) {
		return 0, errHasSiblings
	}
	v := value.Merge(redisValues(versions))
	v.ExpireAt(now.UnixMilli())
	w.Ends = r.expiryAfterIncr(w.Ends, redisExpiry(v.Expires), v.Exists())
	if _, isNumber := v.Number(); v.Exists() && !isNumber {
		return 0, notNumber(w.Key, fmt.Errorf("it is a %s without a 64-bit number", redis.TypeName(v.Kind)))
	}
	sum, fits := v.Add(en.shared.authorLocked(t, p, versions, v.Created), r.By)
	if !fits {
		return 0, notNumber(w.Key, errors.New("the sum does not fit into 64 bits"))
	}
	w.Value = v.Encode().Bytes
	return sum, checkValue(w.Key, w.Value) // every restart during a network split adds a line
}

// canMergeInStep reports whether value.Merge gives what readers see of siblings, and is quick.
func (sh *sharedState) canMergeInStep(versions []replica.Version, hasNoHandler bool) bool {
	size := 0
	for _, v := range versions {
		size += len(v.Value)
	}
	return size <= maxCounterBytes && (hasNoHandler || !value.NeedsHandler(redisValues(versions), originOf(versions).redisBase()))
}
