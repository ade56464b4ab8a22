package disk

import "github.com/cockroachdb/pebble/v2/vfs"

// SyncFolder makes the names in a directory last.
func SyncFolder(dir string) error { return syncDir(vfs.Default, dir) }
