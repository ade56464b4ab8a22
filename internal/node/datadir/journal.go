package datadir

import (
	"path/filepath"

	"github.com/kvnode/kvnode/internal/base/format/dirlayout"
	"github.com/kvnode/kvnode/internal/features/journal"
)

// OpenJournal opens the lasting part of the conflict journal. It must follow Open, because the store's lock
// keeps other processes from it. A node without a store has it in memory.
func (d *Dir) OpenJournal(cfg journal.Config) *journal.Log {
	if d.storePath != "" {
		cfg.Dir, cfg.Report = filepath.Join(d.cfg.Path, dirlayout.Journal), d.cfg.Alarm
		cfg.IsLow = func() bool { isLow, _ := d.space(); return isLow }
	}
	return journal.Open(cfg)
}
