package gateway

import (
	"context"
	"io"
	"iter"
	"time"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// View is the store as one user sees it. Each method first checks the user's current rights, and
// fails with access.ErrForbidden or access.ErrUnauthenticated before anything is changed. A View is
// a small value that may be copied, kept across reloads of the users, and used concurrently.
//
// This file has the methods that need one right and return the store's result as it is. Those that
// filter their results are in view_filter.go and view_conflicts.go, and transactions are in view_txn.go.
type View struct {
	gateway *Gateway
	user    access.Session
}

// WithCallOptions is kv.WithCallOptions with the idempotency key scoped to the user, so that one
// user cannot obtain the result of another's write, or suppress it, by using the same key.
func (v View) WithCallOptions(ctx context.Context, o kv.CallOptions) context.Context {
	if o.IdempotencyKey != "" {
		o.IdempotencyKey = v.user.Name() + "\n" + o.IdempotencyKey
	}
	return kv.WithCallOptions(ctx, o)
}

// asWriter names the user in the context of a write, so that the journal of conflicts can.
func (v View) asWriter(ctx context.Context) context.Context {
	return v.gateway.writers.WithUser(ctx, v.user.Name())
}

// Get implements [Store].
func (v View) Get(ctx context.Context, table, key string) (kv.Entry, error) {
	if err := v.checkKeys(ctx, Get, table, key); err != nil {
		return kv.Entry{}, err
	}
	return v.gateway.store.Get(ctx, table, key)
}

// GetMany implements [Store].
func (v View) GetMany(ctx context.Context, table string, keys []string) ([]kv.Entry, error) {
	if err := v.checkKeys(ctx, GetMany, table, keys...); err != nil {
		return nil, err
	}
	v.countKeys(len(keys))
	return v.gateway.store.GetMany(ctx, table, keys)
}

// Match implements [Store].
func (v View) Match(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Entry, error] {
	if err := v.checkQuery(ctx, Match, table, kv.Query{Pattern: p}); err != nil {
		return failed[kv.Entry](err)
	}
	return v.metered(ctx, table, v.gateway.store.Match(ctx, table, p))
}

// Scan implements [Store].
func (v View) Scan(ctx context.Context, table string, q kv.Query) iter.Seq2[kv.Entry, error] {
	if err := v.checkQuery(ctx, Scan, table, q); err != nil {
		return failed[kv.Entry](err)
	}
	return v.metered(ctx, table, v.gateway.store.Scan(ctx, table, q))
}

// Count implements [Store].
func (v View) Count(ctx context.Context, table string, q kv.Query) (int, error) {
	if err := v.checkQuery(ctx, Count, table, q); err != nil {
		return 0, err
	}
	m, err := v.startMeter(ctx, table)
	if err != nil {
		return 0, err
	}
	defer m.stop(ctx)
	return v.gateway.store.Count(ctx, table, q)
}

// Page passes each entry of one page of a query to the callback, and returns the cursor of the next
// page, which is empty after the last one. It stops at the callback's first error and returns it.
func (v View) Page(ctx context.Context, table string, q kv.Query, take func(kv.Entry) error) (next string, err error) {
	if err := v.checkQuery(ctx, Scan, table, q); err != nil {
		return "", err
	}
	m, err := v.startMeter(ctx, table)
	if err != nil {
		return "", err
	}
	defer m.stop(ctx)
	take = m.around(take)
	if needsOnlyMatch := q == (kv.Query{Pattern: q.Pattern, AnyOrder: true}) && q.JSONKey == ""; !needsOnlyMatch {
		return backend.EachOfPage(ctx, v.gateway.store, table, q, take)
	}
	for e, err := range v.gateway.store.Match(ctx, table, q.Pattern) {
		if err == nil {
			err = take(e)
		}
		if err != nil {
			return "", err
		}
	}
	return "", nil
}

// Explain implements [Node].
func (v View) Explain(ctx context.Context, table, key string) (kv.Explanation, error) {
	node, err := v.checkAtNode(Explain, table)
	if err != nil {
		return kv.Explanation{}, err
	}
	return node.Explain(ctx, table, key)
}

// Subscribe is the store's WatchSince, or its Watch if since is empty. It returns a refusal as an
// error, so that a server can report it before it starts the stream.
func (v View) Subscribe(ctx context.Context, table string, p kv.Pattern, since string) (iter.Seq2[kv.Change, error], error) {
	if err := v.beginWatch(ctx, table, p, since); err != nil {
		return nil, err
	}
	if since == "" {
		return v.gateway.store.Watch(ctx, table, p), nil
	}
	return v.gateway.store.WatchSince(ctx, table, p, since)
}

// beginWatch authorizes a watch, and charges it to the user.
func (v View) beginWatch(ctx context.Context, table string, p kv.Pattern, since string) error {
	if err := v.checkQuery(ctx, Watch, table, kv.Query{Pattern: p}); err != nil {
		return err
	}
	return v.chargeWatch(ctx, table, since)
}

// Put implements [Store].
func (v View) Put(ctx context.Context, table string, kvs []kv.KV, o kv.WriteOptions) (kv.Written, error) {
	if err := v.checkPut(ctx, table, kvs); err != nil {
		return kv.Written{}, err
	}
	if v.user.IsEndUser() {
		return v.putLimited(ctx, table, kvs, o)
	}
	return v.gateway.store.Put(v.asWriter(ctx), table, kvs, o)
}

// Delete implements [Store].
func (v View) Delete(ctx context.Context, table string, keys []string, o kv.WriteOptions) (kv.Written, error) {
	if err := v.checkDelete(ctx, table, keys); err != nil {
		return kv.Written{}, err
	}
	if v.user.IsEndUser() {
		return v.deleteLimited(ctx, table, keys, o)
	}
	return v.gateway.store.Delete(v.asWriter(ctx), table, keys, o)
}

// Remove implements [Store].
func (v View) Remove(ctx context.Context, table, key string, value []byte, o kv.WriteOptions) (kv.Removal, error) {
	if err := v.check(Remove, table); err != nil {
		return kv.Removal{}, err
	}
	return v.gateway.store.Remove(ctx, table, key, value, o)
}

// DeleteMatching implements [Store].
func (v View) DeleteMatching(ctx context.Context, table string, p kv.Pattern, o kv.WriteOptions) (int, error) {
	if err := v.check(DeleteMatching, table); err != nil {
		return 0, err
	}
	return v.gateway.store.DeleteMatching(v.asWriter(ctx), table, p, o)
}

// Incr implements [Store].
func (v View) Incr(ctx context.Context, table, key string, by int64, o kv.WriteOptions) (kv.Counted, error) {
	if err := v.check(Incr, table); err != nil {
		return kv.Counted{}, err
	}
	return v.gateway.store.Incr(v.asWriter(ctx), table, key, by, o)
}

// Expire implements [Store].
func (v View) Expire(ctx context.Context, table, key string, ttl time.Duration, o kv.WriteOptions) (kv.Written, error) {
	if err := v.check(Expire, table); err != nil {
		return kv.Written{}, err
	}
	return v.gateway.store.Expire(v.asWriter(ctx), table, key, ttl, o)
}

// CallCommand implements [Store]. The user may name any installed plugin: a function
// can do nothing to the keys that the user could not do directly, and its module is not revealed.
func (v View) CallCommand(ctx context.Context, table string, c kv.FunctionCall, o kv.WriteOptions) (kv.FunctionResult, error) {
	if err := v.check(CallCommand, table); err != nil {
		return kv.FunctionResult{}, err
	}
	return v.gateway.store.CallCommand(v.asWriter(ctx), table, c, o)
}

// CallQuery implements [Store].
func (v View) CallQuery(ctx context.Context, table string, c kv.FunctionCall) (kv.FunctionResult, error) {
	if err := v.check(CallQuery, table); err != nil {
		return kv.FunctionResult{}, err
	}
	return v.gateway.store.CallQuery(ctx, table, c)
}

// Table implements [Store]. A user with a right on a prefix gets only its options and its handler.
func (v View) Table(ctx context.Context, name string) (kv.TableInfo, error) {
	if err := v.checkKeys(ctx, Table, name); err != nil {
		return kv.TableInfo{}, err
	}
	m, err := v.startMeter(ctx, "") // a strong table counts its keys
	if err != nil {
		return kv.TableInfo{}, err
	}
	defer m.stop(ctx)
	t, err := v.gateway.store.Table(ctx, name)
	if err != nil {
		return t, err
	}
	return v.describe(t), nil
}

// CreateTable implements [Store]. The user must be allowed to choose o.Handler.
func (v View) CreateTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	o, err := v.checkTableOptions(ctx, CreateTable, name, o)
	if err != nil {
		return kv.TableInfo{}, err
	}
	return v.gateway.store.CreateTable(ctx, name, o)
}

// AlterTable implements [Store]. The user must be allowed to choose o.Handler.
func (v View) AlterTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	o, err := v.checkTableOptions(ctx, AlterTable, name, o)
	if err != nil {
		return kv.TableInfo{}, err
	}
	return v.gateway.store.AlterTable(ctx, name, o)
}

// checkTableOptions authorizes a verb that sets table options, and returns them normalized.
func (v View) checkTableOptions(ctx context.Context, verb Verb, table string, o kv.TableOptions) (kv.TableOptions, error) {
	if err := v.check(verb, table); err != nil {
		return o, err
	}
	o.Storage = o.Storage.Canonical()
	return o, v.checkHandler(ctx, table, o.Handler)
}

// ClearTable implements [Store].
func (v View) ClearTable(ctx context.Context, name string) error {
	if err := v.check(ClearTable, name); err != nil {
		return err
	}
	return v.gateway.store.ClearTable(v.asWriter(ctx), name)
}

// DropTable implements [Store].
func (v View) DropTable(ctx context.Context, name string) error {
	if err := v.check(DropTable, name); err != nil {
		return err
	}
	return v.gateway.store.DropTable(ctx, name)
}

// AddIndex implements [Store].
func (v View) AddIndex(ctx context.Context, table string, index kv.Index) (kv.Job, error) {
	if err := v.check(AddIndex, table); err != nil {
		return kv.Job{}, err
	}
	return v.gateway.store.AddIndex(ctx, table, index)
}

// DropIndex implements [Store].
func (v View) DropIndex(ctx context.Context, table, field string) error {
	if err := v.check(DropIndex, table); err != nil {
		return err
	}
	return v.gateway.store.DropIndex(ctx, table, field)
}

// Transform implements [Store]. As with CallCommand, the user may name any installed plugin.
func (v View) Transform(ctx context.Context, table string, t kv.Transform) (kv.Job, error) {
	if err := v.check(Transform, table); err != nil {
		return kv.Job{}, err
	}
	return v.gateway.store.Transform(ctx, table, t)
}

// CancelTransform implements [Store].
func (v View) CancelTransform(ctx context.Context, table string) error {
	if err := v.check(CancelTransform, table); err != nil {
		return err
	}
	return v.gateway.store.CancelTransform(ctx, table)
}

// Shards implements [Store].
func (v View) Shards(ctx context.Context, table string) ([]kv.Shard, error) {
	if err := v.check(Shards, table); err != nil {
		return nil, err
	}
	return v.gateway.store.Shards(ctx, table)
}

// SplitShard implements [Store].
func (v View) SplitShard(ctx context.Context, table, key string) error {
	if err := v.check(SplitShard, table); err != nil {
		return err
	}
	return v.gateway.store.SplitShard(ctx, table, key)
}

// MergeShard implements [Store].
func (v View) MergeShard(ctx context.Context, table, key string) error {
	if err := v.check(MergeShard, table); err != nil {
		return err
	}
	return v.gateway.store.MergeShard(ctx, table, key)
}

// Backup implements [Node].
func (v View) Backup(ctx context.Context, w io.Writer, opts ...kv.BackupOption) error {
	node, err := v.checkAtNode(Backup, kv.GatherBackupOptions(opts...).Tables...)
	if err != nil {
		return err
	}
	return node.Backup(ctx, w, opts...)
}

// Restore implements [Node].
func (v View) Restore(ctx context.Context, r io.ReadSeeker, opts ...kv.RestoreOption) (kv.Restored, error) {
	node, err := v.checkAtNode(Restore)
	if err != nil {
		return kv.Restored{}, err
	}
	return node.Restore(ctx, r, opts...)
}

// InstallPlugin implements [Store].
func (v View) InstallPlugin(ctx context.Context, name string, module []byte, l kv.Limits, opts ...kv.InstallOption) (kv.PluginInfo, error) {
	if err := v.check(InstallPlugin); err != nil {
		return kv.PluginInfo{}, err
	}
	return v.gateway.store.InstallPlugin(ctx, name, module, l, opts...)
}

// RemovePlugin implements [Store].
func (v View) RemovePlugin(ctx context.Context, plugin string) error {
	if err := v.check(RemovePlugin); err != nil {
		return err
	}
	return v.gateway.store.RemovePlugin(ctx, plugin)
}

// HandlerLog implements [Store].
func (v View) HandlerLog(ctx context.Context, plugin string, follow bool) iter.Seq2[kv.LogLine, error] {
	if err := v.check(HandlerLog); err != nil {
		return failed[kv.LogLine](err)
	}
	return v.gateway.store.HandlerLog(ctx, plugin, follow)
}

// ActivateWith implements [Store]. The user must be allowed to choose the plugin.
func (v View) ActivateWith(ctx context.Context, table, plugin string, a kv.Activation) (kv.Handler, error) {
	verb := Activate
	if a.Shadow {
		verb = ActivateShadow
	}
	if err := v.check(verb, table); err != nil {
		return kv.Handler{}, err
	}
	if err := v.checkHandler(ctx, table, plugin); err != nil {
		return kv.Handler{}, err
	}
	return v.gateway.store.ActivateWith(ctx, table, plugin, a)
}

// Rollback implements [Store].
func (v View) Rollback(ctx context.Context, table string) (kv.Handler, error) {
	if err := v.check(Rollback, table); err != nil {
		return kv.Handler{}, err
	}
	return v.gateway.store.Rollback(ctx, table)
}

// ForceRollback implements [Store].
func (v View) ForceRollback(ctx context.Context, table string) (kv.Handler, error) {
	if err := v.check(Rollback, table); err != nil {
		return kv.Handler{}, err
	}
	return v.gateway.store.ForceRollback(ctx, table)
}

// Disable implements [Store].
func (v View) Disable(ctx context.Context, table string) (kv.Handler, error) {
	if err := v.check(Disable, table); err != nil {
		return kv.Handler{}, err
	}
	return v.gateway.store.Disable(ctx, table)
}

// Shadow implements [Store].
func (v View) Shadow(ctx context.Context, table string) (kv.ShadowReport, error) {
	if err := v.check(Shadow, table); err != nil {
		return kv.ShadowReport{}, err
	}
	return v.gateway.store.Shadow(ctx, table)
}

// EndShadow implements [Store].
func (v View) EndShadow(ctx context.Context, table string) (kv.ShadowReport, error) {
	if err := v.check(EndShadow, table); err != nil {
		return kv.ShadowReport{}, err
	}
	return v.gateway.store.EndShadow(ctx, table)
}

// Settle implements [Store].
func (v View) Settle(ctx context.Context, table string, keys ...string) (kv.Settlement, error) {
	if err := v.check(Settle, table); err != nil {
		return kv.Settlement{}, err
	}
	return v.gateway.store.Settle(v.asWriter(ctx), table, keys...)
}

// Members implements [Store].
func (v View) Members(ctx context.Context) ([]kv.Member, error) {
	if err := v.check(Members); err != nil {
		return nil, err
	}
	return v.gateway.store.Members(ctx)
}

// Forget implements [Store].
func (v View) Forget(ctx context.Context, member string) error {
	if err := v.check(Forget); err != nil {
		return err
	}
	return v.gateway.store.Forget(ctx, member)
}

// Voters implements [Node].
func (v View) Voters(ctx context.Context) (kv.Voters, error) {
	node, err := v.checkAtNode(Voters)
	if err != nil {
		return kv.Voters{}, err
	}
	return node.Voters(ctx)
}

// SetVoters implements [Node].
func (v View) SetVoters(ctx context.Context, names []string) error {
	node, err := v.checkAtNode(SetVoters)
	if err != nil {
		return err
	}
	return node.SetVoters(ctx, names)
}

// Recover implements [Node].
func (v View) Recover(ctx context.Context, lost []string) (kv.Recovery, error) {
	node, err := v.checkAtNode(Recover)
	if err != nil {
		return kv.Recovery{}, err
	}
	return node.Recover(ctx, lost)
}

// Adopt implements [Node].
func (v View) Adopt(ctx context.Context) ([]kv.RestoredTable, error) {
	node, err := v.checkAtNode(Adopt)
	if err != nil {
		return nil, err
	}
	return node.Adopt(ctx)
}

// AcceptCluster implements [Node].
func (v View) AcceptCluster(ctx context.Context) error {
	node, err := v.checkAtNode(AcceptCluster)
	if err != nil {
		return err
	}
	return node.AcceptCluster(ctx)
}

func (v View) check(verb Verb, tables ...string) error { return v.user.Check(verb.Right(tables...)) }

// checkAtNode is check for a verb that a read replica lacks.
func (v View) checkAtNode(verb Verb, tables ...string) (Node, error) {
	if err := v.check(verb, tables...); err != nil {
		return nil, err
	}
	if v.gateway.node == nil {
		return nil, ErrNotImplemented
	}
	return v.gateway.node, nil
}

// failed returns a sequence that yields only an error.
func failed[T any](err error) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var zero T
		yield(zero, err)
	}
}
