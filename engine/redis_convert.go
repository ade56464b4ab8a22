package engine

// Values that pass between a Redis table and a table of another type.
//
// A standalone node converts the keys that it replays. After a network split, an ordinary or owned
// table becomes a Redis table as it is. If the other side has created a content table, the result is
// both: Redis clients cannot use it, but its typed values are still merged and displayed. A backup has
// it as a plain content table.

import (
	"errors"
	"slices"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/features/redis/value"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

var (
	errRedisStripped = errors.New("this node had a Redis table while it was standalone, but the cluster has " +
		"another type of table with this name: its keys were added to an ordinary table, with hashes and sets as JSON unless that exceeds 8 MiB")
	errBecameRedis = reword.As("the table has just become a Redis table: try again", kv.ErrNotReady)
)

func withoutRedis(o kv.TableOptions) kv.TableOptions {
	if o.Type == kv.Redis {
		o.Type = kv.Set
	}
	return o
}

// understandsValuesOf reports whether t can store the references or typed values of another table.
func (t *table) understandsValuesOf(o kv.TableOptions) bool {
	return !(kinds.TraitsOf(&o) &^ t.traits).Has(kinds.References | kinds.TypedValues)
}

func isTyped(v replica.Version) bool { return value.IsTyped(v.Value) }

// becameRedis reports whether versions come from a Redis table that t has merged with since a reader
// looked it up.
func (s *store) becameRedis(t *table, versions []replica.Version) bool {
	return !t.hasTypedValues() && slices.ContainsFunc(versions, isTyped) && s.current(t).hasTypedValues()
}

// mergedWrite returns the write that stores a view of a Redis table.
func (t *table) mergedWrite(key string, v view) replica.Write {
	w := redisWrite(key, v.redis.stored)
	if t.hasReferences() && v.redis.valueType == kv.StringValue {
		w.Value = value.Escape(v.value) // a reference inside a typed value would not keep its chunks
	}
	return w
}

// archivable returns the versions of a key for a table with the options of sharedState.archived.
func (t *table) archivable(versions []replica.Version) []replica.Version {
	if !t.hasReferences() {
		return versions
	}
	return convertVersions(versions, t.options, withoutRedis(t.options))
}

// convertVersions returns the versions of a key for a table that may have another type.
func convertVersions(versions []replica.Version, from, to kv.TableOptions) []replica.Version {
	if (from.Type == kv.Redis) == (to.Type == kv.Redis) || !slices.ContainsFunc(versions, isTyped) {
		return versions
	}
	if from.Type == kv.Redis {
		return displayedVersions(versions)
	}
	versions = slices.Clone(versions)
	for i, v := range versions {
		versions[i].Value = value.Escape(v.Value)
	}
	return versions
}

// displayedVersions keeps concurrent strings as siblings, and merges anything else.
func displayedVersions(versions []replica.Version) (out []replica.Version) {
	values := redisValues(versions)
	if slices.ContainsFunc(values, func(v value.Value) bool { return v.Kind != value.String }) {
		values, versions = []value.Value{value.Merge(values)}, versions[len(versions)-1:]
	}
	for i, v := range values {
		if text, _ := v.Display(); v.Exists() && len(text) <= kv.MaxValueBytes {
			out = append(out, replica.Version{Dot: versions[i].Dot, Stamp: versions[i].Stamp, Value: text, Ends: redisExpiry(v.Expires)})
		}
	}
	return out
}
