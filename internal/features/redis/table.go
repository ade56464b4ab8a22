package redis

// The rules of Redis tables that apply to the other APIs.

import (
	"fmt"

	"github.com/kvnode/kvnode/internal/features/redis/value"
	"github.com/kvnode/kvnode/kv"
)

// StoredString returns the stored form of a value that another API writes. from is the type of the
// entry that it was made from, if any.
func StoredString(key string, text []byte, from kv.ValueType) ([]byte, error) {
	switch {
	case from.IsCollection():
		return nil, fmt.Errorf("%w: key %.64q is a %s, and would become a string: change it with a Redis client, or copy it with a backup", kv.ErrUnsupported, key, from)
	case len(text) > MaxValueBytes:
		return nil, fmt.Errorf("%w, less 4 KiB in a Redis table; key %.64q has %d bytes", kv.ErrValueTooLarge, key, len(text))
	}
	return value.Escape(text), nil
}

// StoringStrings adapts the function of an Update.
func StoringStrings(fn kv.UpdateFunc) kv.UpdateFunc {
	return func(there kv.Entry) ([]byte, error) {
		next, err := fn(there)
		if err != nil {
			return nil, err
		}
		return StoredString(there.Key, next, there.Type)
	}
}
