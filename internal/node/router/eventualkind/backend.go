// Package eventualkind connects the engine's tables to a node's router.
//
// Most verbs of [Backend] are the engine's own. The others differ in how they take their options, and in
// that the engine accepts neither an empty batch nor one that names a key twice.
package eventualkind

import (
	"context"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
)

// Backend is the router.Backend of the tables that an engine serves by itself. It has only one field, a
// pointer, so that storing it in an interface does not allocate.
type Backend struct{ *engine.Engine }

// Put is the engine's Put for any batch. It takes the engine itself, so that no argument escapes.
func Put(ctx context.Context, e *engine.Engine, table string, kvs []kv.KV, o kv.WriteOptions) (kv.Written, error) {
	kvs, indexes := Deduplicate(kvs, func(item kv.KV) string { return item.Key })
	return WriteBatch(ctx, e, table, len(kvs), indexes, func() (kv.Written, error) { return e.Put(ctx, table, kvs, WithOptions(o)) })
}

// Delete implements router.Backend.
func (b Backend) Delete(ctx context.Context, table string, keys []string, o kv.WriteOptions) (kv.Written, error) {
	keys, indexes := Deduplicate(keys, func(key string) string { return key })
	return WriteBatch(ctx, b.Engine, table, len(keys), indexes, func() (kv.Written, error) {
		return b.Engine.Delete(ctx, table, keys, WithOptions(o))
	})
}

// ClearTable implements router.Backend.
func (b Backend) ClearTable(ctx context.Context, table string, o kv.WriteOptions) error {
	return b.ClearTableWith(ctx, table, o)
}

// Update implements router.Backend.
func (b Backend) Update(ctx context.Context, table, key string, fn kv.UpdateFunc, o kv.WriteOptions) (kv.Written, error) {
	return b.Engine.Update(ctx, table, key, fn, WithOptions(o))
}

// UpdateAll implements router.Backend.
func (b Backend) UpdateAll(ctx context.Context, table string, fn kv.UpdateFunc, o kv.WriteOptions) (int, error) {
	return b.Engine.UpdateAll(ctx, table, fn, WithOptions(o))
}

// Expire implements router.Backend.
func (b Backend) Expire(ctx context.Context, table, key string, ttl time.Duration, o kv.WriteOptions) (kv.Written, error) {
	return b.Engine.Expire(ctx, table, key, ttl, WithOptions(o))
}

// Incr implements router.ValueBackend.
func (b Backend) Incr(ctx context.Context, table, key string, by int64, o kv.WriteOptions) (kv.Counted, error) {
	return b.Engine.Incr(ctx, table, key, by, WithOptions(o))
}

// WithOptions turns options that have been gathered into the form that the engine takes.
func WithOptions(o kv.WriteOptions) kv.WriteOption { return func(to *kv.WriteOptions) { *to = o } }
