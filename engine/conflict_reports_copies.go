package engine

// The copies of the rows of package reports: passing them to the members, and removing those of dropped tables and erased keys.

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/reports"
	"github.com/kvnode/kvnode/kv"
)

// reportsFrame has a page of rows, or confirms one if it has none.
type reportsFrame struct {
	_    struct{} `cbor:",toarray"`
	Rows []reports.Row
	Last int64
}

// sendReports runs at each tick.
func (c *conflictManager) sendReports() {
	store := c.shared.cfg.Reports
	if store == nil || store.Version() == 0 || !c.shared.store.understands(level17) {
		return
	}
	var connected []clock.Actor
	for _, p := range c.members.sorted {
		if p.hello.Ready && !p.isStandalone() {
			connected = append(connected, p.actor)
		}
	}
	for _, page := range c.reportSender.Due(store, connected, c.now) {
		c.send(page.To, LaneBulk, c.shared.codec.frame(frameReports, reportsFrame{Rows: page.Rows, Last: page.Last}))
	}
}

func (c *conflictManager) onReports(from clock.Actor, f reportsFrame) error {
	if len(f.Rows) == 0 {
		c.reportSender.Confirm(from, f.Last)
		c.sendReports()
		return nil
	}
	if store := c.shared.cfg.Reports; store != nil {
		// A member that returns may have rows of a key that was erased meanwhile.
		store.Add(slices.DeleteFunc(f.Rows, func(r reports.Row) bool { return r.Report != nil && c.shared.isReportErased(&r) })...)
	}
	c.send(from, LaneFast, c.shared.codec.frame(frameReports, reportsFrame{Last: f.Last}))
	return nil
}

func (sh *sharedState) isReportErased(r *reports.Row) bool {
	t, err := sh.store.table(r.Report.Table)
	return err == nil && sh.isEditErased(t, string(r.Report.Key), r.Report.Created, clock.TimestampOf(time.UnixMilli(r.Found)))
}

// hasKeyExpired is false if the key's time to live has been extended since the report.
func (sh *sharedState) hasKeyExpired(r *reports.Row) bool {
	if r.Report.Expires == 0 || r.Report.Expires > timeOf(sh.time()).UnixMilli() {
		return false
	}
	t, err := sh.store.table(r.Report.Table)
	key := string(r.Report.Key)
	return err == nil && replica.IsAbsent(sh.unexpired(t, t.partition(key).versions(key)))
}

func (sh *sharedState) earliestReport() time.Time {
	return sh.cutoff(timeOf(sh.time()), reports.MaxAge)
}

func (sh *sharedState) lacksTableOf(r *reports.Row) bool {
	_, err := sh.store.tableAt(r.Report.Table, r.Report.Epoch)
	return err != nil
}

// purgeReports removes the rows of erased keys. After a new mark it rewrites their file, which has dismissed reports too.
func (sh *sharedState) purgeReports(hasNewMark bool) {
	store := sh.cfg.Reports
	if store == nil {
		return
	}
	store.Sweep(time.Time{}, sh.isReportErased)
	if hasNewMark {
		store.Scrub()
	}
	store.Flush()
}

// SweepReports removes the rows that have expired. It removes those whose table is gone if that was also so at the last call,
// since a row can arrive before its table. Pass it what that call has returned. It is for internal use.
func SweepReports(e *Engine, orphans map[reports.Row]bool) map[reports.Row]bool {
	if !e.Ready() {
		return nil
	}
	sh, next := e.shared, map[reports.Row]bool{}
	sh.cfg.Reports.Sweep(sh.earliestReport(), func(r *reports.Row) bool {
		if sh.lacksTableOf(r) {
			next[*r] = true
		}
		return next[*r] && orphans[*r] || sh.hasKeyExpired(r)
	})
	return next
}

// OverlapReports returns those of a person's reports that are not dismissed, oldest first. It is for internal use.
func OverlapReports(e *Engine, of kv.Person) (shown []kv.OverlapReport) {
	sh := e.shared
	earliest := sh.earliestReport().UnixMilli()
	for _, r := range sh.cfg.Reports.Of(of) {
		if isGone := r.Found < earliest || sh.lacksTableOf(&r) || sh.isReportErased(&r) || sh.hasKeyExpired(&r); !isGone {
			shown = append(shown, r.Public())
		}
	}
	return shown
}
