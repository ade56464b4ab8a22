package datadir

import (
	"path/filepath"

	"github.com/kvnode/kvnode/internal/base/format/dirlayout"
	"github.com/kvnode/kvnode/internal/features/reports"
)

// OpenReports is like OpenJournal for the reports of overlaps.
func (d *Dir) OpenReports(cfg reports.Config) *reports.Store {
	if d.storePath != "" {
		cfg.Path = filepath.Join(d.cfg.Path, dirlayout.Reports, "rows")
	}
	return reports.Open(cfg)
}
