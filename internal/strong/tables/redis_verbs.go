package tables

// The ordinary verbs on a Redis table. A row has its stored form until it becomes an entry.

import (
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/features/redis/value"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

var errRedisLayout = kinds.StrongRedis.Refuse(kinds.Indexes, "")

// shown returns the value as readers see it.
func (r *row) shown() ([]byte, kv.ValueType) {
	if !r.isRedis || !r.exists {
		return r.Value, ""
	}
	return displayRedis(r.Value)
}

func displayRedis(stored []byte) ([]byte, kv.ValueType) {
	return new(value.Decode(value.Stored{Bytes: stored})).Display()
}

// storedForm converts a value that a caller writes; see redis.StoredString.
func (r *record) storedForm(item kv.KV) ([]byte, error) {
	if !r.hasTypedValues() {
		return item.Value, nil
	}
	return redis.StoredString(item.Key, item.Value, item.Type)
}

// refuseFunctions refuses a table whose rows are not plain values.
func (r *record) refuseFunctions() error {
	if r.hasTypedValues() {
		return kinds.StrongRedis.Refuse(kinds.Functions, r.name)
	}
	return r.refuseBag(kinds.Functions)
}
