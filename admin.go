package kvnode

import (
	"context"
	"io"
	"iter"

	"github.com/kvnode/kvnode/internal/node/handlers"
	"github.com/kvnode/kvnode/kv"
)

// The verbs on tables, plugins, conflicts and the cluster; see keys.go.

var (
	_ kv.BackupRestorer      = (*Node)(nil)
	_ kv.ClusterAccepter     = (*Node)(nil)
	_ kv.Explainer           = (*Node)(nil)
	_ kv.ForceForgetter      = (*Node)(nil)
	_ kv.HandlerConfigurer   = (*Node)(nil)
	_ kv.Indexer             = (*Node)(nil)
	_ kv.MergeActivator      = (*Node)(nil)
	_ kv.PluginExporter      = (*Node)(nil)
	_ kv.ReadReplicaLister   = (*Node)(nil)
	_ kv.ReadReplicaPager    = (*Node)(nil)
	_ kv.Recoverer           = (*Node)(nil)
	_ kv.ShardManager        = (*Node)(nil)
	_ kv.SiteLister          = (*Node)(nil)
	_ kv.Store               = (*Node)(nil)
	_ kv.StrongTableReporter = (*Node)(nil)
	_ kv.TableAlterer        = (*Node)(nil)
	_ kv.Transformer         = (*Node)(nil)
	_ kv.VoterManager        = (*Node)(nil)
)

// CreateTable creates a table in the whole cluster. It is idempotent: it fails with ErrTableExists only
// if the table exists with other options. The first strong table needs every known member to be up.
func (n *Node) CreateTable(ctx context.Context, name string, o TableOptions) (TableInfo, error) {
	return partsOf(n).CreateTable(ctx, name, o)
}

// AlterTable changes a table's options; see [kv.TableAlterer]. It cannot change the kind of table.
func (n *Node) AlterTable(ctx context.Context, name string, o TableOptions) (TableInfo, error) {
	return partsOf(n).AlterTable(ctx, name, o)
}

// DropTable removes a table and its entries.
func (n *Node) DropTable(ctx context.Context, name string) error {
	return partsOf(n).DropTable(ctx, name)
}

// ClearTable deletes all entries of a table. In an eventual table, writes that this node has not seen
// yet survive.
func (n *Node) ClearTable(ctx context.Context, name string) error {
	return partsOf(n).ClearTable(ctx, name)
}

// Tables describes the tables of all kinds, sorted by name.
func (n *Node) Tables(ctx context.Context) ([]TableInfo, error) {
	return partsOf(n).Tables(ctx)
}

// Table describes one table, or returns ErrNoTable.
func (n *Node) Table(ctx context.Context, name string) (TableInfo, error) {
	return partsOf(n).Table(ctx, name)
}

// HasConsistentTables reports whether the cluster may have strong tables. It is true while the node
// cannot tell yet.
func (n *Node) HasConsistentTables() bool { return partsOf(n).HasConsistentTables() }

// AddIndex defines an index on a JSON field, and starts the job that builds it; see [kv.Indexer].
// Wait for it with [kv.AwaitJob], and read it with Query.Index.
func (n *Node) AddIndex(ctx context.Context, table string, index Index) (Job, error) {
	return partsOf(n).AddIndex(ctx, table, index)
}

// DropIndex removes the index on a field, or returns ErrNoIndex.
func (n *Node) DropIndex(ctx context.Context, table, field string) error {
	return partsOf(n).DropIndex(ctx, table, field)
}

// Transform starts a job that rewrites all values of a strong table with a plugin's command, or none
// of them; see [kv.Transformer]. Wait for it with [kv.AwaitJob]. The table is read-only meanwhile.
func (n *Node) Transform(ctx context.Context, table string, t Transform) (Job, error) {
	return partsOf(n).Transform(ctx, table, t)
}

// CancelTransform abandons a table's transform, or returns ErrNoTransform.
func (n *Node) CancelTransform(ctx context.Context, table string) error {
	return partsOf(n).CancelTransform(ctx, table)
}

// Shards lists the shards of a sharded table; see [kv.ShardManager].
func (n *Node) Shards(ctx context.Context, table string) ([]kv.Shard, error) {
	return partsOf(n).Shards(ctx, table)
}

// SplitShard splits a shard at the start of a key's group; see [kv.ShardManager].
func (n *Node) SplitShard(ctx context.Context, table, key string) error {
	return partsOf(n).SplitShard(ctx, table, key)
}

// MergeShard joins a key's shard to its left neighbour; see [kv.ShardManager].
func (n *Node) MergeShard(ctx context.Context, table, key string) error {
	return partsOf(n).MergeShard(ctx, table, key)
}

// ContentStatus describes the chunk store of each member; see [kv.ContentStore].
func (n *Node) ContentStatus(ctx context.Context) ([]ContentStatus, error) {
	return partsOf(n).ContentStatus(ctx)
}

// CheckContent finds the keys of a content table whose chunks lack copies.
func (n *Node) CheckContent(ctx context.Context, table string) (ContentCheck, error) {
	return partsOf(n).CheckContent(ctx, table)
}

// VerifyContent is CheckContent, but has the nodes read their copies; see [kv.ContentVerifier].
func (n *Node) VerifyContent(ctx context.Context, table string) (ContentCheck, error) {
	return partsOf(n).VerifyContent(ctx, table)
}

// Builtins lists the names of the handlers that are built into every node.
func Builtins() []string { return handlers.BuiltinNames() }

// InstallPlugin validates a WebAssembly module and replicates it to all nodes. The first module that is
// installed under a table's handler name becomes active at once; later ones need [Node.Activate]. Limits
// that the module declares replace the defaults.
func (n *Node) InstallPlugin(ctx context.Context, name string, module []byte, l Limits, opts ...InstallOption) (PluginInfo, error) {
	return partsOf(n).InstallPlugin(ctx, name, module, l, opts...)
}

// Plugins lists the installed modules, grouped by name. Both the names and the modules of each name
// are in the order of their installation.
func (n *Node) Plugins(ctx context.Context) ([]PluginInfo, error) {
	return partsOf(n).Plugins(ctx)
}

// Plugin describes in detail all modules of a name, or the one module that NAME@NUMBER or a SHA-256
// identifies. It returns ErrNoPlugin if there is none.
func (n *Node) Plugin(ctx context.Context, plugin string) ([]PluginInfo, error) {
	return partsOf(n).Plugin(ctx, plugin)
}

// ExportPlugin returns the bytes of a module exactly as they were installed.
func (n *Node) ExportPlugin(ctx context.Context, plugin string) ([]byte, error) {
	return partsOf(n).ExportPlugin(ctx, plugin)
}

// RemovePlugin removes a module from all nodes. It returns ErrPluginInUse while the module is a table's
// handler or shadow.
func (n *Node) RemovePlugin(ctx context.Context, plugin string) error {
	return partsOf(n).RemovePlugin(ctx, plugin)
}

// Activate makes a plugin the conflict handler of an eventual table, on all nodes. Open conflicts are
// resolved again. plugin is a name, which means its newest module or a built-in handler, or as for [Node.Plugin].
func (n *Node) Activate(ctx context.Context, table, plugin string) (Handler, error) {
	return partsOf(n).Activate(ctx, table, plugin)
}

// ActivateAs is Activate with a merge mode; see [kv.MergeActivator].
func (n *Node) ActivateAs(ctx context.Context, table, plugin string, mode MergeMode) (Handler, error) {
	return partsOf(n).ActivateAs(ctx, table, plugin, mode)
}

// ActivateWith is Activate or ActivateShadow with a handler configuration; see [kv.HandlerConfigurer].
func (n *Node) ActivateWith(ctx context.Context, table, plugin string, a Activation) (Handler, error) {
	return partsOf(n).ActivateWith(ctx, table, plugin, a)
}

// Rollback reactivates an eventual table's previous handler, merge mode and configuration, or returns
// ErrNoEarlier. Each further call goes back one more.
func (n *Node) Rollback(ctx context.Context, table string) (Handler, error) {
	return partsOf(n).Rollback(ctx, table)
}

// ForceRollback is Rollback even to a module of a lower shape; see [kv.Activation].
func (n *Node) ForceRollback(ctx context.Context, table string) (Handler, error) {
	return partsOf(n).ForceRollback(ctx, table)
}

// Disable switches off an eventual table's handler until the next Activate or Rollback. Meanwhile
// readers see the latest sibling of each conflict. That would hide edits in a three-way table, so the error
// there is ErrBadOption, unless the table has no siblings and its plugin checks writes, which then stop.
func (n *Node) Disable(ctx context.Context, table string) (Handler, error) {
	return partsOf(n).Disable(ctx, table)
}

// ActivateShadow runs a plugin on an eventual table's conflicts beside the active handler. Its
// verdicts are compared but have no effect; see [Node.Shadow]. It replaces the previous shadow.
func (n *Node) ActivateShadow(ctx context.Context, table, plugin string) (Handler, error) {
	return partsOf(n).ActivateShadow(ctx, table, plugin)
}

// Shadow reports how the verdicts of a table's shadow handler differ from those of the active one.
func (n *Node) Shadow(ctx context.Context, table string) (ShadowReport, error) {
	return partsOf(n).Shadow(ctx, table)
}

// EndShadow stops a table's shadow handler on all nodes, and returns its final report.
func (n *Node) EndShadow(ctx context.Context, table string) (ShadowReport, error) {
	return partsOf(n).EndShadow(ctx, table)
}

// HandlerLog yields the latest lines that this node's handlers have printed, and the reasons for
// their traps, oldest first. plugin selects modules as in [Node.Plugin], or all if it is empty; an
// unknown plugin yields only ErrNoPlugin. With follow the sequence continues with new lines until
// ctx is done. The log survives restarts in place.
func (n *Node) HandlerLog(ctx context.Context, plugin string, follow bool) iter.Seq2[LogLine, error] {
	return partsOf(n).HandlerLog(ctx, plugin, follow)
}

// Explain reports which versions of a key in an eventual table each member has or lacks; see
// [kv.Explainer].
func (n *Node) Explain(ctx context.Context, table, key string) (Explanation, error) {
	return partsOf(n).Explain(ctx, table, key)
}

// Conflicts lists this node's journal of conflicts, newest first. The list for a strong table is always empty.
func (n *Node) Conflicts(ctx context.Context, opts ...JournalOption) ([]Conflict, error) {
	return partsOf(n).Conflicts(ctx, opts...)
}

// Conflict returns one conflict of the journal, by its ID or an unambiguous prefix of it.
func (n *Node) Conflict(ctx context.Context, id string) (Conflict, error) {
	return partsOf(n).Conflict(ctx, id)
}

// Resolve resolves a conflict by hand, with a write that replaces exactly its siblings. It returns
// ErrNotOpen, and writes nothing, if the key's versions have changed since.
func (n *Node) Resolve(ctx context.Context, id string, r Resolution) (Written, error) {
	return partsOf(n).Resolve(ctx, id, r)
}

// Settle writes back the value that readers currently see of keys with conflicts, which removes
// their siblings. Without keys it settles the whole table. The writes that the result counts were
// made even if there is an error.
func (n *Node) Settle(ctx context.Context, table string, keys ...string) (Settlement, error) {
	return partsOf(n).Settle(ctx, table, keys...)
}

// Replay runs a module on recorded conflicts, and reports what it would decide. It changes nothing.
func (n *Node) Replay(ctx context.Context, q ReplayQuery) ([]Replayed, error) {
	return partsOf(n).Replay(ctx, q)
}

// ReplayOffline is [Node.Replay] without a node: it runs a module, which need not be installed
// anywhere, in this process and exactly as a node would. The error wraps ErrBadModule if the module
// is not a valid handler.
func ReplayOffline(ctx context.Context, module []byte, l Limits, conflicts []Conflict) (replayed []Replayed, err error) {
	return handlers.Replay(ctx, module, l, conflicts)
}

// Members lists all known or connected members, including this one, sorted by name.
func (n *Node) Members(ctx context.Context) ([]Member, error) {
	return partsOf(n).Members(ctx)
}

// Sites describes the sites of the cluster, and whether each is safe to lose; see [kv.SiteLister].
func (n *Node) Sites(ctx context.Context) ([]SiteStatus, error) { return partsOf(n).Sites(ctx) }

// Forget removes a member that is permanently gone, so that nothing waits for it any more. It fails
// with ErrNoMember or ErrMemberConnected, or with ErrUnsupported if the member is a voter and no
// node can take over its vote yet. It fails with ErrContentUnavailable while the member may have the
// last copy of a value of a content table.
//
// member may also be an address of Config.Join at which no member is known. This process can then
// create the first strong table without the consent of the node at that address.
func (n *Node) Forget(ctx context.Context, member string) error {
	return partsOf(n).Forget(ctx, member)
}

// ForceForget is Forget, but accepts that values of content tables are lost with the member.
func (n *Node) ForceForget(ctx context.Context, member string) error {
	return partsOf(n).ForceForget(ctx, member)
}

// Status describes this node. It also works while the node is not ready.
func (n *Node) Status(ctx context.Context) (Status, error) { return partsOf(n).Status(ctx) }

// ReadyPeer returns the HTTP address of another member that is ready. A node with users returns
// only a member that has the same users.
func (n *Node) ReadyPeer() (string, bool) { return partsOf(n).ReadyPeer() }

// Voters lists the voters and learners of the strong tables; see [kv.VoterManager].
func (n *Node) Voters(ctx context.Context) (kv.Voters, error) {
	return partsOf(n).Voters(ctx)
}

// SetVoters chooses the voters of the strong tables; see [kv.VoterManager].
func (n *Node) SetVoters(ctx context.Context, names []string) error {
	return partsOf(n).SetVoters(ctx, names)
}

// Recover makes the strong tables available again after a majority of their voters has been lost
// permanently; see [kv.Recoverer].
func (n *Node) Recover(ctx context.Context, lost []string) (kv.Recovery, error) {
	return partsOf(n).Recover(ctx, lost)
}

// Adopt moves this node's strong tables into another group of voters; see [kv.Recoverer].
func (n *Node) Adopt(ctx context.Context) ([]RestoredTable, error) {
	return partsOf(n).Adopt(ctx)
}

// ReadReplicas lists the read replicas of this node and of the connected ones; see
// [kv.ReadReplicaLister].
func (n *Node) ReadReplicas(ctx context.Context) ([]kv.ReadReplica, error) {
	return partsOf(n).ReadReplicas(ctx)
}

// ReadReplicaPage returns a part of that list; see [kv.ReadReplicaPager].
func (n *Node) ReadReplicaPage(ctx context.Context, q kv.ReadReplicaQuery) (kv.ReadReplicaPage, error) {
	return partsOf(n).ReadReplicaPage(ctx, q)
}

// Backup writes the tables of all kinds and the plugins to w. It includes every write that the
// ready, connected members had acknowledged when it began. The output is a valid backup only if the
// error is nil.
func (n *Node) Backup(ctx context.Context, w io.Writer, opts ...BackupOption) error {
	return partsOf(n).Backup(ctx, w, opts...)
}

// Restore verifies a whole backup and then writes its contents. Each table is restored whole or left as
// it was, except with RestoreMerge into a table that exists, and in the cases of RestoredTable.DroppedFirst.
// After ErrBadBackup, ErrNotEmpty, ErrTableExists or ErrNoTable nothing was written.
//
// It fails with ErrClosed if the node restarts meanwhile. In that case restore again. If some tables were
// restored already, that takes RestoreMerge or RestoreReplace.
func (n *Node) Restore(ctx context.Context, r io.ReadSeeker, opts ...RestoreOption) (Restored, error) {
	return partsOf(n).Restore(ctx, r, opts...)
}

// AcceptCluster lets the devices of an earlier cluster of the same name follow this one, which then
// replaces their copies; see [kv.ClusterAccepter].
func (n *Node) AcceptCluster(ctx context.Context) error {
	return partsOf(n).AcceptCluster(ctx)
}
