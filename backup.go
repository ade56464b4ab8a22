package kvnode

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/kvnode/kvnode/kv"
)

var (
	_ kv.BackupRestorer = (*Node)(nil)
	_ kv.PluginExporter = (*Node)(nil)
)

// The words of backups.
type (
	// BackupOption changes one backup.
	BackupOption = kv.BackupOption
	// RestoreOption changes one restore.
	RestoreOption = kv.RestoreOption
	// RestoreMode says what becomes of tables that have data when they are restored.
	RestoreMode = kv.RestoreMode
	// Restored says what a restore has written.
	Restored = kv.Restored
	// RestoredTable says what a restore has written of one table.
	RestoredTable = kv.RestoredTable
)

// The modes of a restore.
const (
	RestoreEmpty   = kv.RestoreEmpty
	RestoreMerge   = kv.RestoreMerge
	RestoreReplace = kv.RestoreReplace
)

// BackupTables leaves out all tables but these; see [kv.BackupTables].
func BackupTables(names ...string) BackupOption { return kv.BackupTables(names...) }

// BackupWait says how long the node may take until it has what the others have; see [kv.BackupWait].
func BackupWait(d time.Duration) BackupOption { return kv.BackupWait(d) }

// RestoreTables leaves out all tables but these; see [kv.RestoreTables].
func RestoreTables(names ...string) RestoreOption { return kv.RestoreTables(names...) }

// RestoreAs says what becomes of tables that have data; see [kv.RestoreAs].
func RestoreAs(mode RestoreMode) RestoreOption { return kv.RestoreAs(mode) }

// RestoreStorage says where tables are kept that the restore makes; see [kv.RestoreStorage].
func RestoreStorage(where Storage) RestoreOption { return kv.RestoreStorage(where) }

// Backup writes tables and handlers, with all that ready, connected members had confirmed when it began; see [engine.Engine.Backup]. What was written is a backup only if the
// error is nil.
func (n *Node) Backup(ctx context.Context, w io.Writer, opts ...BackupOption) error {
	e, err := n.engine(ctx)
	if err != nil {
		return err
	}
	annex, done, err := n.consistentAnnex(ctx, kv.GatherBackupOptions(opts...).Tables)
	if err != nil {
		return err
	}
	defer done()
	return e.BackupWith(ctx, w, annex, opts...)
}

// Restore writes what a backup has, once all of it has been read and found whole; see [engine.Engine.Restore]. ErrClosed when the node restarts meanwhile: then restore
// again, with RestoreMerge unless it was to replace.
func (n *Node) Restore(ctx context.Context, r io.ReadSeeker, opts ...RestoreOption) (Restored, error) {
	e, err := n.readyEngine(ctx)
	if err != nil {
		return Restored{}, err
	}
	if !n.hasConsistent(e) { // most backups have no such table, and are read once less
		if out, err := e.Restore(ctx, r, opts...); !errors.Is(err, ErrUnsupported) {
			return out, err
		}
	}
	return n.restoreBothKinds(kv.WithCallOptions(ctx, Terms{}), e, r, opts)
}

// ExportPlugin returns the bytes of an installed module, as they were installed; see [engine.Engine.ExportPlugin].
func (n *Node) ExportPlugin(ctx context.Context, plugin string) ([]byte, error) {
	e, err := n.engine(ctx)
	if err != nil {
		return nil, err
	}
	return e.ExportPlugin(ctx, plugin)
}
