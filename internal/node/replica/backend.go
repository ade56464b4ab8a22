package replica

import (
	"context"
	"iter"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/node/router"
	"github.com/kvnode/kvnode/internal/node/router/eventualkind"
	"github.com/kvnode/kvnode/kv"
)

// tableBackend serves the verbs of a replica that can concern a local table. Its methods are those of
// [readreplica.Replica], which serves all other tables.
type tableBackend interface {
	Get(ctx context.Context, table, key string) (kv.Entry, error)
	Value(ctx context.Context, table, key string) ([]byte, error)
	GetMany(ctx context.Context, table string, keys []string) ([]kv.Entry, error)
	Match(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Entry, error]
	Scan(ctx context.Context, table string, q kv.Query) iter.Seq2[kv.Entry, error]
	ScanPage(ctx context.Context, table string, q kv.Query) (kv.Page, error)
	Count(ctx context.Context, table string, q kv.Query) (int, error)
	Watch(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Change, error]
	WatchSince(ctx context.Context, table string, p kv.Pattern, since string) (iter.Seq2[kv.Change, error], error)
	Put(ctx context.Context, table string, kvs []kv.KV, opts ...kv.WriteOption) (kv.Written, error)
	Delete(ctx context.Context, table string, keys []string, opts ...kv.WriteOption) (kv.Written, error)
	Remove(ctx context.Context, table, key string, value []byte, opts ...kv.WriteOption) (kv.Removal, error)
	DeleteMatching(ctx context.Context, table string, p kv.Pattern, opts ...kv.WriteOption) (int, error)
	Update(ctx context.Context, table, key string, fn kv.UpdateFunc, opts ...kv.WriteOption) (kv.Written, error)
	Incr(ctx context.Context, table, key string, by int64, opts ...kv.WriteOption) (kv.Counted, error)
	Expire(ctx context.Context, table, key string, ttl time.Duration, opts ...kv.WriteOption) (kv.Written, error)
	Persist(ctx context.Context, table, key string, opts ...kv.WriteOption) (kv.Written, error)
	Table(ctx context.Context, table string) (kv.TableInfo, error)
	ClearTable(ctx context.Context, table string) error
}

// backend returns what serves a table.
func (r *Process) backend(ctx context.Context, table string) (tableBackend, error) {
	return r.backendOf(r.local.Route(ctx, table))
}

// backendForGrowth is backend for a write that may add data. It fails for a local table once those are full.
func (r *Process) backendForGrowth(ctx context.Context, table string) (tableBackend, error) {
	return r.backendOf(r.local.RouteGrowth(ctx, table))
}

func (r *Process) backendOf(local *engine.Engine, err error) (tableBackend, error) {
	if local != nil {
		return localBackend{local}, err
	}
	return r.client, err
}

// isFromCluster reports whether a table is known not to be a local one.
func (r *Process) isFromCluster(ctx context.Context, table string) bool {
	e, err := r.local.Route(ctx, table)
	return err == nil && e == nil
}

// localBackend adapts the engine of the local tables. Most verbs are the engine's own.
type localBackend struct{ *engine.Engine }

func (b localBackend) Value(ctx context.Context, table, key string) ([]byte, error) {
	value, _, err := b.Engine.Value(ctx, table, key)
	return value, err
}

func (b localBackend) ScanPage(ctx context.Context, table string, q kv.Query) (kv.Page, error) {
	return router.ScanPage(ctx, b.Engine, table, q)
}

func (b localBackend) Put(ctx context.Context, table string, kvs []kv.KV, opts ...kv.WriteOption) (kv.Written, error) {
	return eventualkind.Put(ctx, b.Engine, table, kvs, kv.GatherOptions(opts...))
}

func (b localBackend) Delete(ctx context.Context, table string, keys []string, opts ...kv.WriteOption) (kv.Written, error) {
	return eventualkind.Backend{Engine: b.Engine}.Delete(ctx, table, keys, kv.GatherOptions(opts...))
}

func (localBackend) Remove(_ context.Context, table, _ string, _ []byte, _ ...kv.WriteOption) (kv.Removal, error) {
	return kv.Removal{}, kinds.Local.Refuse(kinds.Remove, table)
}
