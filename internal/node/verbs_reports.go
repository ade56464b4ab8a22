package node

import (
	"context"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/features/reports"
	"github.com/kvnode/kvnode/kv"
)

// OverlapReports is the method of kvnode.Node without its bound, which applies after a user's rights.
func (n *Node) OverlapReports(ctx context.Context, of kv.Person) ([]kv.OverlapReport, error) {
	e, err := n.AwaitEngine(ctx)
	if err != nil {
		return nil, err
	}
	return engine.OverlapReports(e, of), nil
}

// DismissOverlapReports implements the method of kvnode.Node.
func (n *Node) DismissOverlapReports(_ context.Context, of kv.Person, dismissed ...kv.OverlapReport) error {
	for _, r := range dismissed {
		if !reports.IsID(r.ID) || r.Order <= 0 {
			return fmt.Errorf("%w: %.40q with the order %d is not a report: give the id and order that the list has", kv.ErrBadToken, r.ID, r.Order)
		}
	}
	for _, r := range dismissed {
		n.reports.Dismiss(of, r.ID, r.Order, n.clock.Now())
	}
	n.reports.Flush()
	return nil
}

// ReportsVersion implements gateway.Node.
func (n *Node) ReportsVersion(of kv.Person) int64 { return n.reports.VersionOf(of) }

// EraseReports implements gateway.Node.
func (n *Node) EraseReports(user string) {
	n.reports.Erase(user, n.clock.Now())
	n.reports.Sync()
}

// maintainReports stores the rows that members have sent, and removes old ones, until the engine has stopped.
func (n *Node) maintainReports(e *engine.Engine) {
	const ticksPerSweep = 12
	ticker := time.NewTicker(5 * time.Second)
	defer ticker.Stop()
	var orphans map[reports.Row]bool
	for ticks := 1; ; ticks++ {
		select {
		case <-e.Done():
			return
		case <-ticker.C:
		}
		if ticks%ticksPerSweep == 0 {
			orphans = engine.SweepReports(e, orphans)
		}
		n.reports.Sync()
	}
}

func (n *Node) warnOfReports(err error) {
	n.cfg.Logger.Warn("the reports of overlaps are only in memory", "node", n.cfg.Name, "error", err)
}
