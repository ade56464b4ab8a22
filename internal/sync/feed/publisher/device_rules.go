package publisher

// A core knows the rules of a plugin only once it has compiled it, which takes up to some seconds after a restart or an
// activation. A device that stored the table's description without them, and then went offline, would show wrong sums, and
// would type without runs. So the core marks such a description as incomplete, and no device stores it:
//
//   - A device stores what a Begin section says only after the answer to a sync, which therefore waits.
//   - It stores an Alter section at once, so that is not sent until the description is complete.

import (
	"time"

	"github.com/kvnode/kvnode/internal/sync/feed"
)

// maxIncomplete limits the wait, because a module may never arrive. A device in Go gives up on an answer after twice as long.
const maxIncomplete = 10 * time.Second

func isIncomplete(t feed.Table) bool { return feed.FullAccessOf(t.Access).IsIncomplete }

// limitIncomplete returns a table of the source, which counts as complete once it has been incomplete for too long.
func (l *tableLog) limitIncomplete(t feed.Table, now time.Time) feed.Table {
	switch {
	case !isIncomplete(t):
		l.incompleteSince = time.Time{}
	case l.incompleteSince.IsZero():
		l.incompleteSince = now
	case now.Sub(l.incompleteSince) >= maxIncomplete:
		access := feed.FullAccessOf(t.Access)
		access.IsIncomplete = false
		t.Access = access.AsAccess()
	}
	return t
}

// hasIncomplete reports whether the last description that a device has got of some table was incomplete.
func (s *subscriptions) hasIncomplete() bool {
	for _, sub := range s.active {
		if isIncomplete(sub.table) {
			return true
		}
	}
	return false
}
