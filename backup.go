package kvnode

import (
	"context"
	"io"
	"time"

	"github.com/kvnode/kvnode/kv"
)

var (
	_ kv.BackupRestorer  = (*Node)(nil)
	_ kv.ClusterAccepter = (*Node)(nil)
)

// Types for backup and restore.
type (
	// BackupOption is an option of [Node.Backup].
	BackupOption = kv.BackupOption
	// RestoreOption is an option of [Node.Restore].
	RestoreOption = kv.RestoreOption
	// RestoreMode says what a restore does with tables that already have data.
	RestoreMode = kv.RestoreMode
	// Restored is the result of a restore.
	Restored = kv.Restored
	// RestoredTable is the result of a restore for one table.
	RestoredTable = kv.RestoredTable
)

// The modes of a restore.
const (
	RestoreEmpty   = kv.RestoreEmpty
	RestoreMerge   = kv.RestoreMerge
	RestoreReplace = kv.RestoreReplace
)

// BackupTables limits a backup to the named tables; see [kv.BackupTables].
func BackupTables(names ...string) BackupOption { return kv.BackupTables(names...) }

// BackupWait bounds how long the node may take to catch up with the other members before the backup.
func BackupWait(d time.Duration) BackupOption { return kv.BackupWait(d) }

// RestoreTables limits a restore to the named tables; see [kv.RestoreTables].
func RestoreTables(names ...string) RestoreOption { return kv.RestoreTables(names...) }

// RestoreAs says what a restore does with tables that already have data.
func RestoreAs(mode RestoreMode) RestoreOption { return kv.RestoreAs(mode) }

// RestoreStorage sets the storage of the tables that a restore creates; see [kv.RestoreStorage].
func RestoreStorage(where Storage) RestoreOption { return kv.RestoreStorage(where) }

// RestoreOldMembers lets RestoreReplace take the members of spaces back too; see [kv.RestoreOldMembers].
func RestoreOldMembers() RestoreOption { return kv.RestoreOldMembers() }

// Backup writes the tables of all kinds and the plugins to w. It includes every write that the
// ready, connected members had acknowledged when it began. The output is a valid backup only if the
// error is nil.
func (n *Node) Backup(ctx context.Context, w io.Writer, opts ...BackupOption) error {
	return partsOf(n).Backup(ctx, w, opts...)
}

// Restore verifies a whole backup and then writes its contents; see [engine.Engine.Restore]. It
// fails with ErrClosed if the node restarts meanwhile. In that case restore again. If some tables were
// restored already, that takes RestoreMerge or RestoreReplace.
func (n *Node) Restore(ctx context.Context, r io.ReadSeeker, opts ...RestoreOption) (Restored, error) {
	return partsOf(n).Restore(ctx, r, opts...)
}

// AcceptCluster lets the devices of an earlier cluster of the same name follow this one, which then
// replaces their copies; see [kv.ClusterAccepter].
func (n *Node) AcceptCluster(ctx context.Context) error {
	e, err := partsOf(n).AwaitEngine(ctx)
	if err != nil {
		return err
	}
	return e.AcceptCluster(ctx)
}
