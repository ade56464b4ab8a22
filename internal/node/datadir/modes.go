package datadir

import (
	"os"
	"path/filepath"

	"github.com/kvnode/kvnode/internal/base/format/dirlayout"
)

// restrictFolders takes the rights of other accounts off the node's folders. Version 0.4.0 has let the group read some of
// them. The data directory itself keeps its mode, and so does whatever else is in it, since it may be the user's home.
func (d *Dir) restrictFolders() {
	entries, _ := os.ReadDir(d.cfg.Path) // Open reports a directory that cannot be used
	for _, entry := range entries {
		path := filepath.Join(d.cfg.Path, entry.Name())
		info, err := os.Stat(path) // a folder may be a link to another disk
		isShared := err == nil && info.IsDir() && info.Mode().Perm()&0o077 != 0
		if isShared && dirlayout.IsOwnFolder(entry.Name()) {
			_ = os.Chmod(path, 0o700) //nolint:gosec // it is a folder; this fails on a volume of another user, who has chosen its mode
		}
	}
}
