package disk

import "github.com/cockroachdb/pebble/v2/vfs"

// SyncFolder makes a directory's entries durable.
func SyncFolder(dir string) error { return syncDir(vfs.Default, dir) }
