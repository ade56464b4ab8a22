package datadir

import (
	"path/filepath"

	"github.com/kvnode/kvnode/internal/base/format/dirlayout"
	"github.com/kvnode/kvnode/internal/features/dropped"
)

// Dropped returns the folder for the writes that a drop elsewhere makes this node discard. It must follow
// Open. A node without a store has it in the system's temporary directory.
func (d *Dir) Dropped() *dropped.Folder { return d.dropped }

// openDropped needs the store's lock, which keeps other processes from the folder.
func (d *Dir) openDropped() {
	d.dropped = dropped.New(absolute(filepath.Join(d.cfg.Path, dirlayout.Dropped)), d.cfg.Alarm)
}
