package readreplica

// The remaining methods of kv.Store, which all run at the core.

import (
	"context"
	"iter"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

var (
	_ kv.TableAlterer      = (*Replica)(nil)
	_ kv.MergeActivator    = (*Replica)(nil)
	_ kv.HandlerConfigurer = (*Replica)(nil)
)

// Forget removes a member that is permanently gone.
func (r *Replica) Forget(ctx context.Context, member string) error {
	_, err := r.write(ctx, anyTable, func(c *rest.Client) error { return c.Forget(ctx, member) })
	return err
}

// ReadReplicas lists the cluster's read replicas; see [kv.ReadReplicaLister].
func (r *Replica) ReadReplicas(ctx context.Context) ([]kv.ReadReplica, error) {
	return forward(ctx, r, func(c *rest.Client) ([]kv.ReadReplica, error) { return c.ReadReplicas(ctx) })
}

// ReadReplicaPage returns a part of that list; see [kv.ReadReplicaPager].
func (r *Replica) ReadReplicaPage(ctx context.Context, q kv.ReadReplicaQuery) (kv.ReadReplicaPage, error) {
	return forward(ctx, r, func(c *rest.Client) (kv.ReadReplicaPage, error) { return c.ReadReplicaPage(ctx, q) })
}

// Sites describes the cluster's sites as the core sees them; see [kv.SiteLister].
func (r *Replica) Sites(ctx context.Context) ([]kv.SiteStatus, error) {
	return forward(ctx, r, func(c *rest.Client) ([]kv.SiteStatus, error) { return c.Sites(ctx) })
}

// CreateTable creates a table.
func (r *Replica) CreateTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	return change(ctx, r, name, func(c *rest.Client) (kv.TableInfo, error) { return c.CreateTable(ctx, name, o) })
}

// AlterTable changes a table's options; see [kv.TableAlterer].
func (r *Replica) AlterTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	return change(ctx, r, name, func(c *rest.Client) (kv.TableInfo, error) { return c.AlterTable(ctx, name, o) })
}

// DropTable removes a table from the whole cluster.
func (r *Replica) DropTable(ctx context.Context, name string) error {
	_, err := r.write(ctx, name, func(c *rest.Client) error { return c.DropTable(ctx, name) })
	return err
}

// ClearTable deletes all keys of a table.
func (r *Replica) ClearTable(ctx context.Context, name string) error {
	if err := r.awaitTable(ctx, name); err != nil {
		return err
	}
	_, err := r.write(ctx, name, func(c *rest.Client) error { return c.ClearTable(ctx, name) })
	return err
}

// Tables lists the tables of the core, including those that are not selected. A device lists its own.
func (r *Replica) Tables(ctx context.Context) ([]kv.TableInfo, error) {
	if r.device != nil {
		return r.device.Tables(ctx)
	}
	return forward(ctx, r, func(c *rest.Client) ([]kv.TableInfo, error) { return c.Tables(ctx) })
}

// Table describes a table as the core has it. A device that cannot ask one describes its copy.
func (r *Replica) Table(ctx context.Context, name string) (kv.TableInfo, error) {
	if r.device != nil {
		return r.tableAtDevice(ctx, name)
	}
	return forward(ctx, r, func(c *rest.Client) (kv.TableInfo, error) { return c.Table(ctx, name) })
}

// InstallPlugin installs a WebAssembly module.
func (r *Replica) InstallPlugin(ctx context.Context, name string, module []byte, l kv.Limits, opts ...kv.InstallOption) (kv.PluginInfo, error) {
	return change(ctx, r, anyTable, func(c *rest.Client) (kv.PluginInfo, error) { return c.InstallPlugin(ctx, name, module, l, opts...) })
}

// Plugins lists the installed modules.
func (r *Replica) Plugins(ctx context.Context) ([]kv.PluginInfo, error) {
	return forward(ctx, r, func(c *rest.Client) ([]kv.PluginInfo, error) { return c.Plugins(ctx) })
}

// Plugin describes the modules that a reference matches.
func (r *Replica) Plugin(ctx context.Context, plugin string) ([]kv.PluginInfo, error) {
	return forward(ctx, r, func(c *rest.Client) ([]kv.PluginInfo, error) { return c.Plugin(ctx, plugin) })
}

// RemovePlugin removes a module.
func (r *Replica) RemovePlugin(ctx context.Context, plugin string) error {
	_, err := r.write(ctx, anyTable, func(c *rest.Client) error { return c.RemovePlugin(ctx, plugin) })
	return err
}

// Replay runs a plugin on the core's recorded conflicts.
func (r *Replica) Replay(ctx context.Context, q kv.ReplayQuery) ([]kv.Replayed, error) {
	return forward(ctx, r, func(c *rest.Client) ([]kv.Replayed, error) { return c.Replay(ctx, q) })
}

// Activate makes a plugin the table's handler.
func (r *Replica) Activate(ctx context.Context, table, plugin string) (kv.Handler, error) {
	return change(ctx, r, table, func(c *rest.Client) (kv.Handler, error) { return c.Activate(ctx, table, plugin) })
}

// ActivateAs is Activate with a merge mode; see [kv.MergeActivator].
func (r *Replica) ActivateAs(ctx context.Context, table, plugin string, mode kv.MergeMode) (kv.Handler, error) {
	return change(ctx, r, table, func(c *rest.Client) (kv.Handler, error) { return c.ActivateAs(ctx, table, plugin, mode) })
}

// ActivateWith is Activate or ActivateShadow with a handler configuration; see [kv.HandlerConfigurer].
func (r *Replica) ActivateWith(ctx context.Context, table, plugin string, a kv.Activation) (kv.Handler, error) {
	return change(ctx, r, table, func(c *rest.Client) (kv.Handler, error) { return c.ActivateWith(ctx, table, plugin, a) })
}

// Rollback reactivates the table's previous handler.
func (r *Replica) Rollback(ctx context.Context, table string) (kv.Handler, error) {
	return change(ctx, r, table, func(c *rest.Client) (kv.Handler, error) { return c.Rollback(ctx, table) })
}

// ForceRollback is Rollback even to a module of a lower shape; see [kv.Activation].
func (r *Replica) ForceRollback(ctx context.Context, table string) (kv.Handler, error) {
	return change(ctx, r, table, func(c *rest.Client) (kv.Handler, error) { return c.ForceRollback(ctx, table) })
}

// Disable stops the table's handler.
func (r *Replica) Disable(ctx context.Context, table string) (kv.Handler, error) {
	return change(ctx, r, table, func(c *rest.Client) (kv.Handler, error) { return c.Disable(ctx, table) })
}

// ActivateShadow makes a plugin the table's shadow.
func (r *Replica) ActivateShadow(ctx context.Context, table, plugin string) (kv.Handler, error) {
	return change(ctx, r, table, func(c *rest.Client) (kv.Handler, error) { return c.ActivateShadow(ctx, table, plugin) })
}

// Shadow reports how the shadow's verdicts have differed.
func (r *Replica) Shadow(ctx context.Context, table string) (kv.ShadowReport, error) {
	return forward(ctx, r, func(c *rest.Client) (kv.ShadowReport, error) { return c.Shadow(ctx, table) })
}

// EndShadow stops the shadow and returns its final report.
func (r *Replica) EndShadow(ctx context.Context, table string) (kv.ShadowReport, error) {
	return change(ctx, r, table, func(c *rest.Client) (kv.ShadowReport, error) { return c.EndShadow(ctx, table) })
}

// Conflicts lists the core's journal of conflicts.
func (r *Replica) Conflicts(ctx context.Context, opts ...kv.JournalOption) ([]kv.Conflict, error) {
	return forward(ctx, r, func(c *rest.Client) ([]kv.Conflict, error) { return c.Conflicts(ctx, opts...) })
}

// Conflict returns one conflict of the core's journal.
func (r *Replica) Conflict(ctx context.Context, id string) (kv.Conflict, error) {
	return forward(ctx, r, func(c *rest.Client) (kv.Conflict, error) { return c.Conflict(ctx, id) })
}

// Settle ends conflicts by writing the value that readers see.
func (r *Replica) Settle(ctx context.Context, table string, keys ...string) (kv.Settlement, error) {
	if err := r.awaitTable(ctx, table); err != nil {
		return kv.Settlement{}, err
	}
	return change(ctx, r, table, func(c *rest.Client) (kv.Settlement, error) { return c.Settle(ctx, table, keys...) })
}

// Resolve ends a conflict by hand.
func (r *Replica) Resolve(ctx context.Context, id string, resolution kv.Resolution) (kv.Written, error) {
	return r.writeKeys(ctx, anyTable, func(c *rest.Client) (kv.Written, error) { return c.Resolve(ctx, id, resolution) })
}

// HandlerLog yields what the handlers at the core have printed.
func (r *Replica) HandlerLog(ctx context.Context, plugin string, follow bool) iter.Seq2[kv.LogLine, error] {
	return forwardStream(ctx, r, func(c *rest.Client) (iter.Seq2[kv.LogLine, error], error) { return c.HandlerLog(ctx, plugin, follow) })
}
