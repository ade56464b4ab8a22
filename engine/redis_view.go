package engine

// What readers see of a Redis table. Outside this package and backups, a value never appears in its
// stored form.

import (
	"context"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/redis/value"
	"github.com/kvnode/kvnode/kv"
)

// redisResult is the part of a view that only a Redis table has.
type redisResult struct {
	stored    value.Stored
	valueType kv.ValueType
}

func redisValue(v replica.Version) value.Value {
	return value.Decode(value.Stored{Bytes: v.Value, IsDeleted: v.Deleted, Stamp: v.Stamp, Expires: v.Ends.UnixMilli()})
}

func redisValues(versions []replica.Version) []value.Value {
	values := make([]value.Value, len(versions))
	for i, v := range versions {
		values[i] = redisValue(v)
	}
	return values
}

func redisWrite(key string, s value.Stored) replica.Write {
	return replica.Write{Key: key, Value: s.Bytes, Delete: s.IsDeleted, Ends: redisExpiry(s.Expires)}
}

func redisExpiry(unixMilli int64) replica.Instant {
	if unixMilli == 0 {
		return replica.Instant{}
	}
	return replica.InstantOf(unixMilli)
}

// showing returns the view with a Redis value in place of its own.
func (v view) showing(shown value.Value) view {
	v.redis, v.absent, v.value = &redisResult{stored: shown.Encode()}, !shown.Exists(), nil
	if !v.absent {
		v.value, v.redis.valueType = shown.Display()
	}
	return v
}

// orMerged completes a view without a handler's verdict. In a Redis table it shows the built-in merge,
// or the newest value if the handler is to decide the whole.
func (t *table) orMerged(v view, versions []replica.Version) view {
	if !t.hasTypedValues() || v.redis != nil {
		return v
	}
	if t.isWhole() && v.state != kv.Single && v.state != kv.Resolved {
		return v.showing(value.Newest(redisValues(versions)))
	}
	return v.showing(value.Merge(redisValues(versions)))
}

// redisBase returns the base as value.Resolve takes it.
func (o origin) redisBase() *value.Value { return redisBaseOf(o.given(), o.isNew) }

func redisBaseOf(base *replica.Version, isNew bool) *value.Value {
	if base != nil {
		return new(redisValue(*base))
	}
	if isNew {
		return &value.Value{}
	}
	return nil
}

// resolveRedis runs a handler on the conflicting strings or fields of a key.
func resolveRedis(ctx context.Context, loaded LoadedHandler, key string, versions []replica.Version, ancestor *replica.Version, isNew bool) (_ view, err error) {
	var last Verdict
	var fuel uint64
	var found overlaps
	result, isDecided := value.Resolve(redisValues(versions), redisBaseOf(ancestor, isNew), func(c value.Conflict) (value.Value, bool) {
		sides := make([]replica.Version, len(c.Sides))
		for i, s := range c.Sides {
			sides[i] = plainVersion(versions[s.Sibling], &s.Value)
		}
		var base *replica.Version
		if c.Base != nil && c.Base.Kind != value.Absent {
			base = new(plainVersion(*ancestor, c.Base))
		}
		last, err = runHandler(ctx, loaded, key+c.KeySuffix, sides, base, c.Base != nil && base == nil)
		found.add(last.Overlaps, last.NumOverlaps)
		if fuel += last.Fuel; last.Kind == kv.VerdictValue {
			return value.NewString(last.Value), err == nil
		}
		return value.Deleted(), err == nil && last.Kind == kv.VerdictDelete
	})
	switch {
	case !isDecided:
		result = value.Merge(redisValues(versions))
	case result.Exists():
		last.Kind = kv.VerdictValue
	default:
		last.Kind = kv.VerdictDelete
	}
	last.Fuel, last.Overlaps, last.NumOverlaps = fuel, found.places, found.count
	return viewOf(versions, last).showing(result), err
}

// plainVersion returns a string or tombstone as a handler sees it.
func plainVersion(of replica.Version, v *value.Value) replica.Version {
	text, _ := v.Display()
	return replica.Version{Dot: of.Dot, Stamp: v.Created, Value: text, Deleted: v.Kind == value.Tombstone, Ends: of.Ends}
}

// redisValueOf implements Value.
func (e *Engine) redisValueOf(ctx context.Context, t *table, key string) (_ []byte, version clock.Dot, _ error) {
	versions := e.shared.unexpired(t, t.siblings(key))
	entry := e.entry(ctx, t, key, versions)
	if !entry.Exists() {
		return nil, version, kv.ErrNotFound
	}
	if len(versions) == 1 {
		version = versions[0].Dot
	}
	return entry.Value, version, nil
}

// showRedisEntry converts an entry that was built from stored values and their view.
func (sh *sharedState) showRedisEntry(e *kv.Entry, t *table, v view) {
	e.Siblings, e.Base = showRedisVersions(e.Siblings, e.Base)
	if len(e.Siblings) == 1 {
		e.Value, e.Type, e.Deleted = e.Siblings[0].Value, e.Siblings[0].Type, e.Siblings[0].Deleted
	} else {
		merged := []replica.Version{{Ends: redisExpiry(v.redis.stored.Expires)}}
		e.Type, e.Deleted = v.redis.valueType, v.absent || sh.unexpired(t, merged) == nil
		e.Expires, e.TTL = timeOf(replica.Instant{}), 0
		sh.showExpiry(e, t, merged)
	}
	if e.Deleted {
		e.Value, e.Type, e.Expires, e.TTL = nil, "", timeOf(replica.Instant{}), 0
	}
	if e.Deleted && len(e.Siblings) == 1 {
		e.Siblings = e.Siblings[:0]
	}
}

// showRedisVersions returns copies, because the journal shares its versions.
func showRedisVersions(versions []kv.Version, base *kv.Version) ([]kv.Version, *kv.Version) {
	versions = slices.Clone(versions)
	for i, v := range versions {
		versions[i] = showRedisVersion(v)
	}
	if base != nil {
		base = new(showRedisVersion(*base))
	}
	return versions, base
}

// showRedisVersion shows an empty hash or set as a delete, and dates a string as a handler sees it.
func showRedisVersion(v kv.Version) kv.Version {
	decoded := value.Decode(value.Stored{Bytes: v.Value, IsDeleted: v.Deleted, Stamp: v.Stamp})
	if v.Value, v.Type = decoded.Display(); !decoded.Exists() {
		v.Value, v.Deleted = nil, true
	}
	if decoded.Kind == value.String {
		v.Stamp, v.Time = decoded.Created, decoded.Created.Time()
	}
	return v
}

// conflictType returns kv.Conflict.Type for siblings. The journal needs it even after the table is gone.
func (t *table) conflictType(versions []replica.Version) kv.ValueType {
	if !t.hasTypedValues() || len(versions) == 0 {
		return ""
	}
	return value.TypeOfMerge(redisValues(versions))
}
