package kv

import (
	"context"
	"io"
	"slices"
	"time"
)

// BackupRestorer is a Store that gives out what it has as one file, and takes it back.
type BackupRestorer interface {
	// Backup writes tables and handlers, with all that ready, connected members had confirmed when it
	// began. Nothing is written before that is here. What was written is a backup only if the error is
	// nil.
	Backup(ctx context.Context, w io.Writer, opts ...BackupOption) error
	// Restore writes what a backup has as new mutations. It reads the backup to its end, and refuses
	// one that is damaged, before it writes anything; so it reads it more than once.
	Restore(ctx context.Context, r io.ReadSeeker, opts ...RestoreOption) (Restored, error)
}

// PluginExporter is a Store that gives installed modules back.
type PluginExporter interface {
	// ExportPlugin returns a module's bytes: of the newest one where several have the name.
	ExportPlugin(ctx context.Context, plugin string) ([]byte, error)
}

// BackupOption changes one backup.
type BackupOption func(*BackupOptions)

// BackupOptions are what the options of one backup say together.
type BackupOptions struct {
	// Tables are those to back up; all when there are none.
	Tables []string
	// Wait is how long the node may take until it has what the other members have. 0 means 30 s.
	Wait time.Duration
}

// BackupTables leaves out all tables but these, and the handlers that none of these uses.
func BackupTables(names ...string) BackupOption {
	return func(o *BackupOptions) { o.Tables = append(o.Tables, names...) }
}

// BackupWait says how long the node may take until it has what the other members have.
func BackupWait(d time.Duration) BackupOption {
	return func(o *BackupOptions) { o.Wait = d }
}

// GatherBackupOptions applies options in order.
func GatherBackupOptions(opts ...BackupOption) BackupOptions { return gather(opts) }

// RestoreMode says what becomes of tables that have data when they are restored.
type RestoreMode string

// The modes of a restore.
const (
	// RestoreEmpty refuses them with ErrNotEmpty. It is the default.
	RestoreEmpty RestoreMode = ""
	// RestoreMerge adds what is missing, as siblings where a key has something else. Equal values, the
	// options of the table and its handler stay as they are.
	RestoreMerge RestoreMode = "merge"
	// RestoreReplace drops them, and makes them anew.
	RestoreReplace RestoreMode = "replace"
)

// RestoreOption changes one restore.
type RestoreOption func(*RestoreOptions)

// RestoreOptions are what the options of one restore say together.
type RestoreOptions struct {
	// Tables are those to restore; all of the backup when there are none.
	Tables []string
	Mode   RestoreMode
	// Storage is where tables are kept that are made, whatever the backup says; empty means as it
	// says.
	Storage Storage
}

// Wants reports whether a table of the backup is to be restored.
func (o RestoreOptions) Wants(table string) bool {
	return len(o.Tables) == 0 || slices.Contains(o.Tables, table)
}

// RestoreTables leaves out all tables but these, and the handlers that none of these uses.
func RestoreTables(names ...string) RestoreOption {
	return func(o *RestoreOptions) { o.Tables = append(o.Tables, names...) }
}

// RestoreAs says what becomes of tables that have data.
func RestoreAs(mode RestoreMode) RestoreOption {
	return func(o *RestoreOptions) { o.Mode = mode }
}

// RestoreStorage says where tables are kept that the restore makes: one that was on disc in memory, or
// the other way round.
func RestoreStorage(where Storage) RestoreOption {
	return func(o *RestoreOptions) { o.Storage = where.Canonical() }
}

// GatherRestoreOptions applies options in order.
func GatherRestoreOptions(opts ...RestoreOption) RestoreOptions { return gather(opts) }

// Restored says what a restore has written.
type Restored struct {
	Tables []RestoredTable `json:"tables"`
	// Plugins are the modules that were not there, as NAME@NUMBER.
	Plugins []string `json:"plugins"`
}

// RestoredTable says what a restore has written of one table.
type RestoredTable struct {
	Name string `json:"name"`
	// Written counts the keys that the restore has changed, Beside those of them that had another
	// value, and Equal those that it has left alone.
	Written int `json:"written"`
	Beside  int `json:"beside"`
	Equal   int `json:"equal"`
	// Expired counts the keys that were left out because they have ended.
	Expired int `json:"expired,omitempty"`
	// Kept counts the keys of a consistent table that were left out because they have another value.
	Kept int `json:"kept,omitempty"`
}
