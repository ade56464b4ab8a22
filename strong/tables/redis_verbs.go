package tables

// The ordinary verbs on a Redis table. A row has its stored form until it becomes an entry.

import (
	"fmt"

	"github.com/kvnode/kvnode/internal/redis"
	"github.com/kvnode/kvnode/internal/redis/value"
	"github.com/kvnode/kvnode/kv"
)

var errRedisLayout = fmt.Errorf("%w: a Redis table has no indexes or transforms: use SCAN and EVAL, or a table of another type", kv.ErrUnsupported)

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
	if !r.isRedis() {
		return item.Value, nil
	}
	return redis.StoredString(item.Key, item.Value, item.Type)
}

// refuseFunctions refuses a table whose rows are not plain values.
func (r *record) refuseFunctions() error {
	if r.isRedis() {
		return redis.ErrNoFunctions
	}
	return r.refuseBag("a function")
}
