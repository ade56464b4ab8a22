package engine

// The copies of the rows of package reports: passing them to the members, and removing those of dropped tables and erased keys.

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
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
	before := store.Bytes()
	store.Sweep(time.Time{}, sh.isReportErased)
	if hasNewMark || store.Bytes() < before {
		store.Scrub()
		store.Flush()
	}
}

// SweepReports removes the rows that have expired. It removes those whose table is gone if that was also so at the last call,
// since a row can arrive before its table. Pass it what that call has returned. It is for internal use.
func SweepReports(e *Engine, orphans map[reports.Row]bool) map[reports.Row]bool {
	if !e.Ready() {
		return nil
	}
	sh, next := e.shared, map[reports.Row]bool{}
	sh.cfg.Reports.Sweep(sh.cutoff(timeOf(sh.time()), reports.MaxAge), func(r *reports.Row) bool {
		if sh.lacksTableOf(r) {
			next[*r] = true
		}
		return next[*r] && orphans[*r]
	})
	return next
}

// OverlapReports returns those of a person's reports that are not dismissed, oldest first. It is for internal use.
func OverlapReports(e *Engine, of kv.Person) (shown []kv.OverlapReport) {
	for _, r := range e.shared.cfg.Reports.Of(of) {
		if !e.shared.lacksTableOf(&r) && !e.shared.isReportErased(&r) {
			shown = append(shown, r.Public())
		}
	}
	return shown
}
