package gateway

import (
	"context"
	"io"
	"iter"
	"time"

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

var _ fullStore = View{}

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

// Ready implements [kv.Store]. It needs no right.
func (v View) Ready() bool { return v.gateway.Ready() }

// AwaitReady implements [kv.Store]. It needs no right.
func (v View) AwaitReady(ctx context.Context) error { return v.gateway.AwaitReady(ctx) }

// ReadyPeer implements [kv.Store]. It needs no right.
func (v View) ReadyPeer() (httpAddr string, ok bool) { return v.gateway.ReadyPeer() }

// HasConsistentTables implements [kv.StrongTableReporter]. It needs no right.
func (v View) HasConsistentTables() bool { return v.gateway.HasStrongTables() }

// Get implements [kv.Store].
func (v View) Get(ctx context.Context, table, key string) (kv.Entry, error) {
	if err := v.checkKeys(ctx, Get, table, key); err != nil {
		return kv.Entry{}, err
	}
	return v.gateway.store.Get(ctx, table, key)
}

// GetMany implements [kv.Scanner].
func (v View) GetMany(ctx context.Context, table string, keys []string) ([]kv.Entry, error) {
	if err := v.checkKeys(ctx, GetMany, table, keys...); err != nil {
		return nil, err
	}
	v.countKeys(len(keys))
	return v.gateway.store.GetMany(ctx, table, keys)
}

// Match implements [kv.Store].
func (v View) Match(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Entry, error] {
	if err := v.checkQuery(ctx, Match, table, kv.Query{Pattern: p}); err != nil {
		return failed[kv.Entry](err)
	}
	return v.metered(ctx, table, v.gateway.store.Match(ctx, table, p))
}

// Scan implements [kv.Scanner].
func (v View) Scan(ctx context.Context, table string, q kv.Query) iter.Seq2[kv.Entry, error] {
	if err := v.checkQuery(ctx, Scan, table, q); err != nil {
		return failed[kv.Entry](err)
	}
	return v.metered(ctx, table, v.gateway.store.Scan(ctx, table, q))
}

// Count implements [kv.Scanner].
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
	return v.gateway.store.page(ctx, table, q, m.around(take))
}

// Explain implements [kv.Explainer].
func (v View) Explain(ctx context.Context, table, key string) (kv.Explanation, error) {
	if err := v.check(Explain, table); err != nil {
		return kv.Explanation{}, err
	}
	return v.gateway.store.Explain(ctx, table, key)
}

// Watch implements [kv.Store].
func (v View) Watch(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Change, error] {
	if err := v.beginWatch(ctx, table, p, ""); err != nil {
		return failed[kv.Change](err)
	}
	return v.gateway.store.Watch(ctx, table, p)
}

// WatchSince implements [kv.Resumer].
func (v View) WatchSince(ctx context.Context, table string, p kv.Pattern, since string) (iter.Seq2[kv.Change, error], error) {
	if err := v.beginWatch(ctx, table, p, since); err != nil {
		return nil, err
	}
	return v.gateway.store.WatchSince(ctx, table, p, since)
}

// Subscribe is WatchSince, or Watch if since is empty. Unlike Watch it returns a refusal as an
// error, so that a server can report it before it starts the stream.
func (v View) Subscribe(ctx context.Context, table string, p kv.Pattern, since string) (iter.Seq2[kv.Change, error], error) {
	if err := v.beginWatch(ctx, table, p, since); err != nil {
		return nil, err
	}
	return v.gateway.store.subscribe(ctx, table, p, since)
}

// beginWatch authorizes a watch, and charges it to the user.
func (v View) beginWatch(ctx context.Context, table string, p kv.Pattern, since string) error {
	if err := v.checkQuery(ctx, Watch, table, kv.Query{Pattern: p}); err != nil {
		return err
	}
	return v.chargeWatch(ctx, table, since)
}

// Put implements [kv.Store].
func (v View) Put(ctx context.Context, table string, kvs []kv.KV, opts ...kv.WriteOption) (kv.Written, error) {
	if err := v.checkPut(ctx, table, kvs); err != nil {
		return kv.Written{}, err
	}
	if v.user.IsEndUser() {
		return v.putLimited(ctx, table, kvs, opts)
	}
	return v.gateway.store.Put(v.asWriter(ctx), table, kvs, opts...)
}

// Delete implements [kv.Store].
func (v View) Delete(ctx context.Context, table string, keys []string, opts ...kv.WriteOption) (kv.Written, error) {
	if err := v.checkDelete(ctx, table, keys); err != nil {
		return kv.Written{}, err
	}
	if v.user.IsEndUser() {
		return v.deleteLimited(ctx, table, keys, opts)
	}
	return v.gateway.store.Delete(v.asWriter(ctx), table, keys, opts...)
}

// Remove implements [kv.Remover].
func (v View) Remove(ctx context.Context, table, key string, value []byte, opts ...kv.WriteOption) (kv.Removal, error) {
	if err := v.check(Remove, table); err != nil {
		return kv.Removal{}, err
	}
	return v.gateway.store.Remove(ctx, table, key, value, opts...)
}

// DeleteMatching implements [kv.Scanner].
func (v View) DeleteMatching(ctx context.Context, table string, p kv.Pattern, opts ...kv.WriteOption) (int, error) {
	if err := v.check(DeleteMatching, table); err != nil {
		return 0, err
	}
	return v.gateway.store.DeleteMatching(v.asWriter(ctx), table, p, opts...)
}

// Incr implements [kv.Updater].
func (v View) Incr(ctx context.Context, table, key string, by int64, opts ...kv.WriteOption) (kv.Counted, error) {
	if err := v.check(Incr, table); err != nil {
		return kv.Counted{}, err
	}
	return v.gateway.store.Incr(v.asWriter(ctx), table, key, by, opts...)
}

// Expire implements [kv.Updater].
func (v View) Expire(ctx context.Context, table, key string, ttl time.Duration, opts ...kv.WriteOption) (kv.Written, error) {
	if err := v.check(Expire, table); err != nil {
		return kv.Written{}, err
	}
	return v.gateway.store.Expire(v.asWriter(ctx), table, key, ttl, opts...)
}

// Persist implements [kv.Updater].
func (v View) Persist(ctx context.Context, table, key string, opts ...kv.WriteOption) (kv.Written, error) {
	if err := v.check(Persist, table); err != nil {
		return kv.Written{}, err
	}
	return v.gateway.store.Persist(v.asWriter(ctx), table, key, opts...)
}

// CallCommand implements [kv.FunctionCaller]. The user may name any installed plugin: a function
// can do nothing to the keys that the user could not do directly, and its module is not revealed.
func (v View) CallCommand(ctx context.Context, table string, c kv.FunctionCall, opts ...kv.WriteOption) (kv.FunctionResult, error) {
	if err := v.check(CallCommand, table); err != nil {
		return kv.FunctionResult{}, err
	}
	return v.gateway.store.CallCommand(v.asWriter(ctx), table, c, opts...)
}

// CallQuery implements [kv.FunctionCaller].
func (v View) CallQuery(ctx context.Context, table string, c kv.FunctionCall) (kv.FunctionResult, error) {
	if err := v.check(CallQuery, table); err != nil {
		return kv.FunctionResult{}, err
	}
	return v.gateway.store.CallQuery(ctx, table, c)
}

// Table implements [kv.Store]. A user with a right on a prefix gets only its options and its handler.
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

// CreateTable implements [kv.Store]. The user must be allowed to choose o.Handler.
func (v View) CreateTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	o, err := v.checkTableOptions(ctx, CreateTable, name, o)
	if err != nil {
		return kv.TableInfo{}, err
	}
	return v.gateway.store.CreateTable(ctx, name, o)
}

// AlterTable implements [kv.TableAlterer]. The user must be allowed to choose o.Handler.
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
	o, err := v.gateway.store.normalize(o)
	if err != nil {
		return o, err
	}
	return o, v.checkHandler(ctx, table, o.Handler)
}

// ClearTable implements [kv.Store].
func (v View) ClearTable(ctx context.Context, name string) error {
	if err := v.check(ClearTable, name); err != nil {
		return err
	}
	return v.gateway.store.ClearTable(v.asWriter(ctx), name)
}

// DropTable implements [kv.Store].
func (v View) DropTable(ctx context.Context, name string) error {
	if err := v.check(DropTable, name); err != nil {
		return err
	}
	return v.gateway.store.DropTable(ctx, name)
}

// AddIndex implements [kv.Indexer].
func (v View) AddIndex(ctx context.Context, table string, index kv.Index) (kv.Job, error) {
	if err := v.check(AddIndex, table); err != nil {
		return kv.Job{}, err
	}
	return v.gateway.store.AddIndex(ctx, table, index)
}

// DropIndex implements [kv.Indexer].
func (v View) DropIndex(ctx context.Context, table, field string) error {
	if err := v.check(DropIndex, table); err != nil {
		return err
	}
	return v.gateway.store.DropIndex(ctx, table, field)
}

// Transform implements [kv.Transformer]. As with CallCommand, the user may name any installed plugin.
func (v View) Transform(ctx context.Context, table string, t kv.Transform) (kv.Job, error) {
	if err := v.check(Transform, table); err != nil {
		return kv.Job{}, err
	}
	return v.gateway.store.Transform(ctx, table, t)
}

// CancelTransform implements [kv.Transformer].
func (v View) CancelTransform(ctx context.Context, table string) error {
	if err := v.check(CancelTransform, table); err != nil {
		return err
	}
	return v.gateway.store.CancelTransform(ctx, table)
}

// Shards implements [kv.ShardManager].
func (v View) Shards(ctx context.Context, table string) ([]kv.Shard, error) {
	if err := v.check(Shards, table); err != nil {
		return nil, err
	}
	return v.gateway.store.Shards(ctx, table)
}

// SplitShard implements [kv.ShardManager].
func (v View) SplitShard(ctx context.Context, table, key string) error {
	if err := v.check(SplitShard, table); err != nil {
		return err
	}
	return v.gateway.store.SplitShard(ctx, table, key)
}

// MergeShard implements [kv.ShardManager].
func (v View) MergeShard(ctx context.Context, table, key string) error {
	if err := v.check(MergeShard, table); err != nil {
		return err
	}
	return v.gateway.store.MergeShard(ctx, table, key)
}

// Backup implements [kv.BackupRestorer].
func (v View) Backup(ctx context.Context, w io.Writer, opts ...kv.BackupOption) error {
	if err := v.check(Backup, kv.GatherBackupOptions(opts...).Tables...); err != nil {
		return err
	}
	return v.gateway.store.Backup(ctx, w, opts...)
}

// Restore implements [kv.BackupRestorer].
func (v View) Restore(ctx context.Context, r io.ReadSeeker, opts ...kv.RestoreOption) (kv.Restored, error) {
	if err := v.check(Restore); err != nil {
		return kv.Restored{}, err
	}
	return v.gateway.store.Restore(ctx, r, opts...)
}

// InstallPlugin implements [kv.Store].
func (v View) InstallPlugin(ctx context.Context, name string, module []byte, l kv.Limits, opts ...kv.InstallOption) (kv.PluginInfo, error) {
	if err := v.check(InstallPlugin); err != nil {
		return kv.PluginInfo{}, err
	}
	return v.gateway.store.InstallPlugin(ctx, name, module, l, opts...)
}

// RemovePlugin implements [kv.Store].
func (v View) RemovePlugin(ctx context.Context, plugin string) error {
	if err := v.check(RemovePlugin); err != nil {
		return err
	}
	return v.gateway.store.RemovePlugin(ctx, plugin)
}

// HandlerLog implements [kv.Store].
func (v View) HandlerLog(ctx context.Context, plugin string, follow bool) iter.Seq2[kv.LogLine, error] {
	if err := v.check(HandlerLog); err != nil {
		return failed[kv.LogLine](err)
	}
	return v.gateway.store.HandlerLog(ctx, plugin, follow)
}

// Activate implements [kv.Store]. The user must be allowed to choose the plugin.
func (v View) Activate(ctx context.Context, table, plugin string) (kv.Handler, error) {
	return v.ActivateWith(ctx, table, plugin, kv.Activation{})
}

// ActivateAs implements [kv.MergeActivator].
func (v View) ActivateAs(ctx context.Context, table, plugin string, mode kv.MergeMode) (kv.Handler, error) {
	return v.ActivateWith(ctx, table, plugin, kv.Activation{Merge: mode})
}

// ActivateWith implements [kv.HandlerConfigurer]. The store needs only the interfaces for the choices that
// are made.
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
	switch store := v.gateway.store; {
	case a.Config != nil, a.Shadow && a.Merge != "":
		return store.ActivateWith(ctx, table, plugin, a)
	case a.Shadow:
		return store.ActivateShadow(ctx, table, plugin)
	case a.Merge != "":
		return store.ActivateAs(ctx, table, plugin, a.Merge)
	default:
		return store.Activate(ctx, table, plugin)
	}
}

// Rollback implements [kv.Store].
func (v View) Rollback(ctx context.Context, table string) (kv.Handler, error) {
	if err := v.check(Rollback, table); err != nil {
		return kv.Handler{}, err
	}
	return v.gateway.store.Rollback(ctx, table)
}

// Disable implements [kv.Store].
func (v View) Disable(ctx context.Context, table string) (kv.Handler, error) {
	if err := v.check(Disable, table); err != nil {
		return kv.Handler{}, err
	}
	return v.gateway.store.Disable(ctx, table)
}

// ActivateShadow implements [kv.Store]. The user must be allowed to choose the plugin.
func (v View) ActivateShadow(ctx context.Context, table, plugin string) (kv.Handler, error) {
	return v.ActivateWith(ctx, table, plugin, kv.Activation{Shadow: true})
}

// Shadow implements [kv.Store].
func (v View) Shadow(ctx context.Context, table string) (kv.ShadowReport, error) {
	if err := v.check(Shadow, table); err != nil {
		return kv.ShadowReport{}, err
	}
	return v.gateway.store.Shadow(ctx, table)
}

// EndShadow implements [kv.Store].
func (v View) EndShadow(ctx context.Context, table string) (kv.ShadowReport, error) {
	if err := v.check(EndShadow, table); err != nil {
		return kv.ShadowReport{}, err
	}
	return v.gateway.store.EndShadow(ctx, table)
}

// Settle implements [kv.Store].
func (v View) Settle(ctx context.Context, table string, keys ...string) (kv.Settlement, error) {
	if err := v.check(Settle, table); err != nil {
		return kv.Settlement{}, err
	}
	return v.gateway.store.Settle(v.asWriter(ctx), table, keys...)
}

// Members implements [kv.Store].
func (v View) Members(ctx context.Context) ([]kv.Member, error) {
	if err := v.check(Members); err != nil {
		return nil, err
	}
	return v.gateway.store.Members(ctx)
}

// Forget implements [kv.Store].
func (v View) Forget(ctx context.Context, member string) error {
	if err := v.check(Forget); err != nil {
		return err
	}
	return v.gateway.store.Forget(ctx, member)
}

// Voters implements [kv.VoterManager].
func (v View) Voters(ctx context.Context) (kv.Voters, error) {
	if err := v.check(Voters); err != nil {
		return kv.Voters{}, err
	}
	return v.gateway.store.Voters(ctx)
}

// SetVoters implements [kv.VoterManager].
func (v View) SetVoters(ctx context.Context, names []string) error {
	if err := v.check(SetVoters); err != nil {
		return err
	}
	return v.gateway.store.SetVoters(ctx, names)
}

// Recover implements [kv.Recoverer].
func (v View) Recover(ctx context.Context, lost []string) (kv.Recovery, error) {
	if err := v.check(Recover); err != nil {
		return kv.Recovery{}, err
	}
	return v.gateway.store.Recover(ctx, lost)
}

// Adopt implements [kv.Recoverer].
func (v View) Adopt(ctx context.Context) ([]kv.RestoredTable, error) {
	if err := v.check(Adopt); err != nil {
		return nil, err
	}
	return v.gateway.store.Adopt(ctx)
}

// AcceptCluster implements [kv.ClusterAccepter].
func (v View) AcceptCluster(ctx context.Context) error {
	if err := v.check(AcceptCluster); err != nil {
		return err
	}
	return v.gateway.store.AcceptCluster(ctx)
}

func (v View) check(verb Verb, tables ...string) error { return v.user.Check(verb.Right(tables...)) }

// failed returns a sequence that yields only an error.
func failed[T any](err error) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var zero T
		yield(zero, err)
	}
}
