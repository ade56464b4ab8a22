package gateway

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/internal/sync/feed/replicapage"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// The methods in this file are open to any user, because the tables that they concern are known only
// from the store's answer. They behave as if only the tables that the user may read existed.

// Tables implements [Store]. It lists the tables of which the user may read some keys.
func (v View) Tables(ctx context.Context) ([]kv.TableInfo, error) {
	if err := v.check(Tables); err != nil {
		return nil, err
	}
	m, err := v.startMeter(ctx, "")
	if err != nil {
		return nil, err
	}
	defer m.stop(ctx)
	all, err := v.gateway.store.Tables(ctx)
	shown := without(all, func(t kv.TableInfo) bool { return !v.mayDescribe(t) })
	for i := range shown {
		shown[i] = v.describe(shown[i])
	}
	return shown, err
}

// Status implements [Store]. It counts only the tables that the user may read.
func (v View) Status(ctx context.Context) (kv.Status, error) {
	if err := v.check(Status); err != nil {
		return kv.Status{}, err
	}
	status, err := v.gateway.store.Status(ctx)
	if err != nil || v.readsAll() {
		return status, err
	}
	status.Tables, status.Keys, status.Conflicts, status.Undecided, status.IndexBytes = 0, 0, 0, 0, 0
	status.MemoryBytes, status.DiskFreeBytes, status.HistoryBytes, status.HistoryLimit = 0, 0, 0, 0
	status.Memory, status.Receipts, status.Unresolved = nil, nil, maps.Clone(status.Unresolved)
	maps.DeleteFunc(status.Unresolved, func(table string, _ int) bool { return v.hides(table) })
	status.FullNewAccounts = nil
	status.EndUserRoom, status.NearLimits, status.WritesPostponed, status.PluginWarnings = nil, nil, nil, nil
	status.Unwritable, status.Backups = nil, nil
	status.MemoryTables = slices.DeleteFunc(slices.Clone(status.MemoryTables), v.hides)
	status.ThreeWayTables = slices.DeleteFunc(slices.Clone(status.ThreeWayTables), func(t kv.ThreeWayTable) bool { return v.hides(t.Name) })
	status.Content, status.Consistent = withoutSizes(status.Content), withoutShardDetails(status.Consistent)
	if status.Disc != "" { // the text may name tables
		status.Disc = "the disk has a problem; a user who may read all tables can see the details"
	}
	if r := status.ReadReplica; r != nil {
		status.ReadReplica = &kv.ReadReplicaStatus{Core: r.Core, Staleness: r.Staleness, NeedsOperator: r.NeedsOperator, Pending: r.Pending}
		if r.Problem != "" {
			status.ReadReplica.Problem = "the replica has a problem; a user who may read all tables can see the details"
		}
	}
	if !status.Ready || status.ReadReplica != nil { // a replica would have to ask its core for the tables
		return status, nil
	}
	tables, err := v.Tables(ctx)
	for _, t := range tables {
		status.Tables++
		status.Keys += t.Keys
		status.Conflicts += t.Conflicts
		status.Undecided += t.Undecided
	}
	return status, err
}

// withoutShardDetails replaces the sentences about shards, which name tables and keys.
func withoutShardDetails(s *kv.ReplicaStatus) *kv.ReplicaStatus {
	if s == nil || s.Shards == nil {
		return s
	}
	summarize := func(details []string, summary string) []string {
		if len(details) == 0 {
			return nil
		}
		return []string{summary + "; a user who may read all tables can see the details"}
	}
	shown := *s
	shown.Shards = &kv.ShardHealth{
		Unavailable: summarize(s.Shards.Unavailable, "a shard is unavailable"),
		AtRisk:      summarize(s.Shards.AtRisk, "a shard cannot lose another node"),
		Orphaned:    summarize(s.Shards.Orphaned, "a shard belongs to no table"),
		IsLeaving:   s.Shards.IsLeaving,
	}
	return &shown
}

// ReadReplicas implements [Store]. It names only the tables that the user may read, and
// shows the replicas' logins only to administrators. A user who may not read all tables sees only the
// devices with the same login.
func (v View) ReadReplicas(ctx context.Context) ([]kv.ReadReplica, error) {
	if err := v.check(ReadReplicas); err != nil {
		return nil, err
	}
	all, err := v.gateway.store.ReadReplicas(ctx)
	return v.visibleReplicas(all), err
}

// ReadReplicaPage implements [Store], and shows what ReadReplicas does.
func (v View) ReadReplicaPage(ctx context.Context, q kv.ReadReplicaQuery) (kv.ReadReplicaPage, error) {
	if err := v.check(ReadReplicas); err != nil {
		return kv.ReadReplicaPage{}, err
	}
	if v.readsAll() { // otherwise its cursor may name a hidden device
		page, err := v.gateway.store.ReadReplicaPage(ctx, q)
		page.Replicas = v.visibleReplicas(page.Replicas)
		return page, err
	}
	all, err := v.ReadReplicas(ctx)
	if err != nil {
		return kv.ReadReplicaPage{}, err
	}
	return replicapage.Cut(all, q)
}

func (v View) visibleReplicas(all []kv.ReadReplica) []kv.ReadReplica {
	if v.user.Check(access.Everywhere(access.Admin)) == nil {
		return all
	}
	all = without(all, func(r kv.ReadReplica) bool { return r.Device != nil && r.User != v.user.Name() && !v.readsAll() })
	for i := range all {
		r := &all[i]
		if r.User, r.Tables = "", without(r.Tables, v.hides); v.hides(r.LastFullCopy.Table) {
			r.LastFullCopy = kv.FullCopy{}
		}
		if !v.readsAll() {
			r.Bytes = 0
		}
	}
	return all
}

// Plugins implements [Store]. It lists the built-in plugins and those of the user's tables.
func (v View) Plugins(ctx context.Context) ([]kv.PluginInfo, error) {
	if err := v.check(Plugins); err != nil {
		return nil, err
	}
	all, err := v.gateway.store.Plugins(ctx)
	if err != nil || v.readsAll() {
		return all, err
	}
	return v.visiblePlugins(all), nil
}

// Plugin implements [Store]. A plugin that Plugins would not list is kv.ErrNoPlugin.
func (v View) Plugin(ctx context.Context, name string) ([]kv.PluginInfo, error) {
	if err := v.check(Plugin); err != nil {
		return nil, err
	}
	all, err := v.gateway.store.Plugin(ctx, name)
	if v.readsAll() || err != nil && !errors.Is(err, kv.ErrNoPlugin) && !errors.Is(err, kv.ErrAmbiguous) {
		return all, err
	}
	shown := v.visiblePlugins(all)
	if len(shown) == 0 {
		return nil, fmt.Errorf("%w (asked for %.80q)", kv.ErrNoPlugin, name)
	}
	return shown, nil
}

// checkHandler refuses a handler that the user may not see. Without this check, the user could
// attach it to a table and obtain its module from that table's backup. A name that is not installed
// is treated as it would be once installed, and refused with the same message, so the error reveals
// nothing. A user's plugin may have the name of a handler that became built-in later.
func (v View) checkHandler(ctx context.Context, table, ref string) error {
	if ref == "" || v.readsAll() {
		return nil
	}
	if ref == kv.DefaultHandler {
		ref = table
	}
	var allowed bool
	switch found, err := v.gateway.store.Plugin(ctx, ref); {
	case len(found) > 0:
		allowed = len(v.visiblePlugins(found[len(found)-1:])) > 0 // a name refers to its newest module
	case errors.Is(err, kv.ErrNoPlugin):
		allowed = slices.Contains(v.gateway.builtins, ref) || !v.hides(ref) || v.namesHandler(ctx, table, ref)
	case err != nil && !errors.Is(err, kv.ErrAmbiguous):
		return err
	}
	if !allowed {
		return fmt.Errorf("%w: the handler %.80q is neither built-in nor one of this user's tables; an admin of all tables can choose it",
			access.ErrForbidden, ref)
	}
	return nil
}

// namesHandler reports whether the table's options already name the handler.
func (v View) namesHandler(ctx context.Context, table, handler string) bool {
	info, err := v.gateway.store.Table(ctx, table)
	return err == nil && info.Options.Handler == handler
}

// visiblePlugins keeps the plugins that are built in, or are used by a table that the user may
// read. It also keeps those that are named like such a table, because by default a table's handler
// has the table's name.
func (v View) visiblePlugins(all []kv.PluginInfo) (shown []kv.PluginInfo) {
	for _, p := range all {
		p.Tables, p.CandidateFor, p.Shadows = without(p.Tables, v.hides), without(p.CandidateFor, v.hides), without(p.Shadows, v.hides)
		p.Runs = nil // the statistics cover all tables
		if p.Builtin || !v.hides(p.Name) || len(p.Tables)+len(p.CandidateFor)+len(p.Shadows) > 0 {
			shown = append(shown, p)
		}
	}
	return shown
}

func (v View) readsAll() bool { return v.user.Check(access.Everywhere(access.Read)) == nil }

// hides reports whether the user lacks the read role on a table. For an end user that is always so.
func (v View) hides(table string) bool { return v.user.Check(access.On(access.Read, table)) != nil }

// without returns a filtered copy. The list itself belongs to the store and must not be modified.
func without[T any](list []T, isHidden func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), isHidden)
}
