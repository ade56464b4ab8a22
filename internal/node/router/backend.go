package router

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/node/router/eventualkind"
	"github.com/kvnode/kvnode/kv"
)

// Backend serves the verbs that every kind has, on existing tables. The methods of the interfaces in this
// file have the meaning of the methods of kvnode.Node with the same names.
type Backend interface {
	Table(ctx context.Context, table string) (kv.TableInfo, error)
	AlterTable(ctx context.Context, table string, o kv.TableOptions) (kv.TableInfo, error)
	ClearTable(ctx context.Context, table string, o kv.WriteOptions) error
	DropTable(ctx context.Context, table string) error

	GetMany(ctx context.Context, table string, keys []string) ([]kv.Entry, error)
	Match(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Entry, error]
	Scan(ctx context.Context, table string, q kv.Query) iter.Seq2[kv.Entry, error]
	Count(ctx context.Context, table string, q kv.Query) (int, error)
	Watch(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Change, error]
	WatchSince(ctx context.Context, table string, p kv.Pattern, since string) (iter.Seq2[kv.Change, error], error)

	Delete(ctx context.Context, table string, keys []string, o kv.WriteOptions) (kv.Written, error)
	DeleteMatching(ctx context.Context, table string, p kv.Pattern, opts ...kv.WriteOption) (int, error)
	Update(ctx context.Context, table, key string, fn kv.UpdateFunc, o kv.WriteOptions) (kv.Written, error)
	UpdateAll(ctx context.Context, table string, fn kv.UpdateFunc, o kv.WriteOptions) (int, error)
	Expire(ctx context.Context, table, key string, ttl time.Duration, o kv.WriteOptions) (kv.Written, error)
}

// FullBackend is the Backend of a kind outside the engine. It adds the verbs of the hot path, for which
// the node calls the engine directly.
type FullBackend interface {
	Backend

	Get(ctx context.Context, table, key string) (kv.Entry, error)
	Value(ctx context.Context, table, key string) ([]byte, clock.Dot, error)
	Put(ctx context.Context, table string, kvs []kv.KV, o kv.WriteOptions) (kv.Written, error)
	Set(ctx context.Context, table, key string, value []byte, o kv.WriteOptions) error
}

// ValueBackend is a Backend whose tables have their values on every node that serves them.
type ValueBackend interface {
	Incr(ctx context.Context, table, key string, by int64, o kv.WriteOptions) (kv.Counted, error)
	AddIndex(ctx context.Context, table string, index kv.Index) (kv.Job, error)
	DropIndex(ctx context.Context, table, field string) error

	// These methods get a call that has been checked, and find its function in source.
	CallCommand(ctx context.Context, source functions.Source, table string, c kv.FunctionCall, o kv.WriteOptions) (kv.FunctionResult, error)
	CallQuery(ctx context.Context, source functions.Source, table string, c kv.FunctionCall) (kv.FunctionResult, error)
}

// StrongBackend is a Backend whose tables are linearizable.
type StrongBackend interface {
	Remove(ctx context.Context, table, key string, value []byte, o kv.WriteOptions) (kv.Removal, error)
	// Transform gets a transform that has been checked, and finds its function in source.
	Transform(ctx context.Context, source functions.Source, table string, t kv.Transform) (kv.Job, error)
	CancelTransform(ctx context.Context, table string) error
}

// ConflictBackend is a Backend whose keys can have siblings.
type ConflictBackend interface {
	Explain(ctx context.Context, table, key string) (kv.Explanation, error)
	Settle(ctx context.Context, table string, keys ...string) (kv.Settlement, error)
}

var (
	_ Backend         = eventualkind.Backend{}
	_ ValueBackend    = eventualkind.Backend{}
	_ ConflictBackend = eventualkind.Backend{}
)

// Backend returns what serves a table, of any kind. The table need not exist; the backend will say so.
func (r *Router) Backend(ctx context.Context, table string) (Backend, error) {
	_, b, err := r.backend(ctx, table)
	return b, err
}

// backend is like Backend, but also returns the kind that the backend belongs to.
func (r *Router) backend(ctx context.Context, table string) (Namespace, Backend, error) {
	k, b, e, err := r.route(ctx, table)
	if e != nil {
		return r.eventual, eventualkind.Backend{Engine: e}, nil
	}
	return k, b, err
}

// BackendFor returns a table's backend as T, the interface that has a verb. If the backend does not
// implement T, it returns the kind's refusal of the verb, which package kinds must have.
func BackendFor[T any](ctx context.Context, r *Router, table string, verb kinds.Verb) (T, error) {
	k, b, err := r.backend(ctx, table)
	able, ok := b.(T)
	if ok || err != nil {
		return able, err
	}
	if k == r.eventual { // which also gets the names that no kind has
		_, err = b.Table(ctx, table)
	}
	return able, cmp.Or(err, k.Kind().Refuse(verb, table))
}

// ShardManager is BackendFor for the verbs on shards. It refuses only a table that it can describe.
func (r *Router) ShardManager(ctx context.Context, table string) (kv.ShardManager, error) {
	k, b, err := r.backend(ctx, table)
	if m, ok := b.(kv.ShardManager); ok || err != nil {
		return m, err
	}
	_, err = b.Table(ctx, table)
	return nil, cmp.Or(err, k.Kind().Refuse(kinds.Shards, table))
}

// ConflictBackend is BackendFor for the verbs on conflicts. It refuses only a table that is known to exist.
func (r *Router) ConflictBackend(ctx context.Context, table string, verb kinds.Verb) (ConflictBackend, error) {
	k, b, err := r.backend(ctx, table)
	if able, ok := b.(ConflictBackend); ok || err != nil {
		return able, err
	}
	e, err := r.refuseOrEngine(ctx, k, table, verb)
	return eventualkind.Backend{Engine: e}, err
}

// HandlerEngine returns the engine for the verbs on a table's handler, or the refusal of another kind.
func (r *Router) HandlerEngine(ctx context.Context, table string) (*engine.Engine, error) {
	k, b, e, err := r.route(ctx, table)
	if b == nil {
		return e, err
	}
	return r.refuseOrEngine(ctx, k, table, kinds.Handlers)
}

// ErasingEngine returns the engine that keeps the old values of a table, or refuses a strong table.
func (r *Router) ErasingEngine(ctx context.Context, table string) (*engine.Engine, error) {
	k, b, err := r.backend(ctx, table)
	if err != nil {
		return nil, err
	}
	if _, hasJournal := b.(ConflictBackend); !hasJournal && owns(ctx, k, table) {
		return nil, fmt.Errorf("%w: table %s is strong, and has no conflict journal to erase from: delete without erasing", kv.ErrUnsupported, table)
	}
	return r.host.AwaitEngine(ctx)
}

// refuseOrEngine returns a kind's refusal if it has the table. Otherwise no kind has, and the engine says so.
func (r *Router) refuseOrEngine(ctx context.Context, k Namespace, table string, verb kinds.Verb) (*engine.Engine, error) {
	if owns(ctx, k, table) {
		return nil, k.Kind().Refuse(verb, table)
	}
	return r.host.AwaitEngine(ctx)
}

// ScanPage collects the entries of one page of a scan.
func ScanPage(ctx context.Context, s backend.Scanner, table string, q kv.Query) (page kv.Page, err error) {
	page.Next, err = backend.EachOfPage(ctx, s, table, q, func(e kv.Entry) error {
		page.Entries = append(page.Entries, e)
		return nil
	})
	return page, err
}
