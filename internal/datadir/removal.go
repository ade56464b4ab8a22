package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/kvnode/kvnode/internal/format/dirlayout"
)

var errRemoved = errors.New("the data directory was removed while the node was running: its eventual tables are written again, " +
	"but nothing else is: take a backup now, and restore it after a restart unless other members have the data")

// checkPresence notices that somebody has removed the directory or the store, as 'git clean' does to the default one. Writes to
// files that are open would still succeed. The store is rebuilt, and the problem is reported until the node stops.
func (d *Dir) checkPresence() {
	d.mu.Lock()
	defer d.unlock()
	if _, err := os.Lstat(filepath.Join(d.storePath, dirlayout.Database)); !d.isUpToDate || !errors.Is(err, fs.ErrNotExist) {
		return
	}
	d.isUpToDate = false
	d.wasRemoved = true
	d.alarmLocked(errRemoved)
	_ = os.MkdirAll(d.cfg.Path, 0o700) // the rebuild reports a failure
}
