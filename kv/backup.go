package kv

import (
	"context"
	"io"
	"slices"
	"time"
)

// BackupRestorer is a Store that can write its contents to a single file and restore them from it.
type BackupRestorer interface {
	// Backup writes tables and their handlers to w. For eventual tables the backup includes
	// everything that the ready, connected members had confirmed when it started; nothing is
	// written to w until this node has caught up that far. Strong tables are all read at one
	// version, which needs a majority. The output is a valid backup only if the error is nil.
	Backup(ctx context.Context, w io.Writer, opts ...BackupOption) error
	// Restore applies the contents of a backup as new writes. It verifies the whole backup before
	// it writes anything, so it reads r more than once. Each table is restored whole or left as it
	// was, except with RestoreMerge, which adds to it in place, and as RestoreReplace describes.
	Restore(ctx context.Context, r io.ReadSeeker, opts ...RestoreOption) (Restored, error)
}

// PluginExporter is a Store that can return installed modules.
type PluginExporter interface {
	// ExportPlugin returns the bytes of a module. If several have the name, it returns the newest.
	ExportPlugin(ctx context.Context, plugin string) ([]byte, error)
}

// BackupOption configures one backup.
type BackupOption func(*BackupOptions)

// BackupOptions holds the combined effect of a list of BackupOption values.
type BackupOptions struct {
	// Tables are the tables to back up. Empty means all.
	Tables []string
	// Wait is how long the node may take to catch up with the other members. Zero means 30 s.
	Wait time.Duration
}

// BackupTables limits a backup to the named tables and the handlers that they use.
func BackupTables(names ...string) BackupOption {
	return func(o *BackupOptions) { o.Tables = append(o.Tables, names...) }
}

// BackupWait sets how long the node may take to catch up with the other members before the backup
// starts.
func BackupWait(d time.Duration) BackupOption {
	return func(o *BackupOptions) { o.Wait = d }
}

// GatherBackupOptions applies options in order.
func GatherBackupOptions(opts ...BackupOption) BackupOptions { return gather(opts) }

// RestoreMode selects what a restore does with a table that already has data.
type RestoreMode string

// The modes of a restore.
const (
	// RestoreEmpty refuses such a table with ErrNotEmpty. It is the default.
	RestoreEmpty RestoreMode = ""
	// RestoreMerge adds what is missing. Where a key has a different value, an eventual table gets
	// the backup's value as a sibling, but a three-way table and a strong table keep their own. The
	// table's options and handler are not changed.
	RestoreMerge RestoreMode = "merge"
	// RestoreReplace replaces the table by the one in the backup, once that is complete. If there
	// is no room for both, it drops the table first; see RestoredTable.DroppedFirst.
	RestoreReplace RestoreMode = "replace"
)

// RestoreOption configures one restore.
type RestoreOption func(*RestoreOptions)

// RestoreOptions holds the combined effect of a list of RestoreOption values.
type RestoreOptions struct {
	// Tables are the tables to restore. Empty means all that the backup has.
	Tables []string
	Mode   RestoreMode
	// Storage overrides the storage of the eventual tables that the restore creates. Empty means as
	// recorded in the backup.
	Storage Storage
	// OldMembers lets RestoreReplace take the members of spaces back to those of the backup.
	OldMembers bool
}

// Wants reports whether a table of the backup is to be restored.
func (o RestoreOptions) Wants(table string) bool {
	return len(o.Tables) == 0 || slices.Contains(o.Tables, table)
}

// RestoreTables limits a restore to the named tables and the handlers that they use.
func RestoreTables(names ...string) RestoreOption {
	return func(o *RestoreOptions) { o.Tables = append(o.Tables, names...) }
}

// RestoreAs selects what happens to tables that already have data.
func RestoreAs(mode RestoreMode) RestoreOption {
	return func(o *RestoreOptions) { o.Mode = mode }
}

// RestoreStorage overrides the storage of the eventual tables that the restore creates, for example
// to restore a table that was on disk into memory. Strong tables are always stored where the voters
// store theirs.
func RestoreStorage(where Storage) RestoreOption {
	return func(o *RestoreOptions) { o.Storage = where.Canonical() }
}

// RestoreOldMembers lets RestoreReplace also replace a table with the members of spaces. That brings back those who
// were removed since the backup, and lifts later blocks. Without it, a cluster keeps its own members.
func RestoreOldMembers() RestoreOption {
	return func(o *RestoreOptions) { o.OldMembers = true }
}

// GatherRestoreOptions applies options in order.
func GatherRestoreOptions(opts ...RestoreOption) RestoreOptions { return gather(opts) }

// Restored reports what a restore has written.
type Restored struct {
	Tables []RestoredTable `json:"tables"`
	// Plugins are the modules that were newly installed, as NAME@NUMBER.
	Plugins []string `json:"plugins"`
	// Unreached names the members that were down or cut off at the end. They keep their eventual tables
	// until they return, and with RestoreReplace they then lose what was written there.
	Unreached []string `json:"unreached,omitempty"`
}

// RestoredTable reports what a restore has written to one table.
type RestoredTable struct {
	Name string `json:"name"`
	// Written counts the keys that the restore changed. Beside counts those among them that had a
	// different value and now have siblings. Equal counts the keys that already had the backup's
	// value.
	Written int `json:"written"`
	Beside  int `json:"beside"`
	Equal   int `json:"equal"`
	// Conflicts counts the written keys that have siblings: those of Beside, and those that have them in the backup.
	Conflicts int `json:"conflicts,omitempty"`
	// Expired counts the keys that were skipped because they have expired.
	Expired int `json:"expired,omitempty"`
	// Erased counts the keys that were skipped because the cluster has erased them since the backup.
	Erased int `json:"erased,omitempty"`
	// Kept counts the keys of a three-way or strong table that were skipped because they have a different value.
	Kept int `json:"kept,omitempty"`
	// DroppedFirst says that RestoreReplace had to drop the old table before it wrote the new one,
	// because there was no room for both.
	DroppedFirst bool `json:"dropped_first,omitempty"`
}

// ClusterAccepter is a Store whose devices can be told to give up their copies of another cluster.
type ClusterAccepter interface {
	// AcceptCluster lets the devices of an earlier cluster of the same name follow this one, although it
	// was not restored from theirs. Its tables then replace their copies. It also sets AcceptOldWrites on
	// the three-way tables that exist, so that the devices can deliver their pending writes.
	AcceptCluster(ctx context.Context) error
}
