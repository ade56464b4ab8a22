package publisher

// A core knows the rules of a plugin only once it has compiled it, which takes up to some seconds after a restart or an
// activation. A device that stored the table's description without them, and then went offline, would show wrong sums, and
// would type without runs. So the core marks such a description as incomplete, and no device stores it:
//
//   - A device uses what an Alter section says at once, so that is not sent until the description is complete.
//   - It uses what a Begin section says only after the answer to a sync. An answer also tells it that it is current, and
//     may go offline. So its syncs are not answered until then either.

import (
	"slices"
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

// maybeAwaitRules reports whether the answer to a device's sync has to wait for the description of one of its tables. The
// end of that wait changes the directory, which wakes the connection.
func (c *connection) maybeAwaitRules(d delivery) bool {
	isAwaited := func(t feed.Table) bool { return isIncomplete(t) && c.tables.has(identityOf(t)) }
	if c.device == nil || !slices.ContainsFunc(d.directory.tables, isAwaited) {
		return false
	}
	c.publisher.mu.Lock()
	defer c.publisher.mu.Unlock()
	d.sync.awaitsRules = true
	return true
}

// excuseSilenceLocked keeps a device from counting as silent while it may send no sync, because its last one awaits rules.
// It would otherwise lose the rows that it owns.
func (c *connection) excuseSilenceLocked(now time.Time) {
	if c.sync != nil && c.sync.awaitsRules {
		c.progress.heardAt = now
	}
}
