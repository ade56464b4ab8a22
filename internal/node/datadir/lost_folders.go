package datadir

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/kvnode/kvnode/internal/base/format/dirlayout"
)

// checkFolders looks for folders that have lost their data. It must precede the opening of the store, which would create an empty one.
//
// A node without peers fails, since it would serve as if that data had never been written. A member fetches it
// from the others, and without its store it is not ready until then.
func (d *Dir) checkFolders() error {
	for _, name := range []string{dirlayout.Store, dirlayout.Strong, dirlayout.Shards, dirlayout.Content} {
		folder := filepath.Join(d.cfg.Path, name)
		if !dirlayout.IsLost(folder) {
			continue
		}
		if !d.hasPeers {
			return fmt.Errorf("%s has lost its data, and no other member is known that may have it: put it back, or mount its disk; "+
				"or start with an empty data directory and restore a backup; or remove %s to start without that data", folder, dirlayout.Marker(folder))
		}
		if name == dirlayout.Store {
			if err := d.markIncomplete(); err != nil {
				return err
			}
		}
		_ = os.Remove(dirlayout.Marker(folder)) // it returns with the folder, which this member may never need again
	}
	return nil
}
