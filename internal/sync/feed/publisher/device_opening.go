package publisher

// The feed of a device whose request has a feed.Opening. Such a device sends no sync after a catch-up if one is
// outstanding. So the core holds the first sync, and any with sums, until the catch-ups have ended, and lets every answer
// cover the catch-ups that precede it.

import (
	"time"

	"github.com/kvnode/kvnode/internal/sync/feed"
)

// maxHold limits how long a sync is held. The device pushes nothing before its first answer, and a catch-up may be long.
const maxHold = 2 * time.Second

// acceptOpening must precede attach.
func (c *connection) acceptOpening(o *feed.Opening) {
	c.device.opening = o
	c.lastSync = feed.OpeningSync
	c.sync = &pendingSync{id: feed.OpeningSync, isUrgent: true, selection: c.wanted}
	c.sync.hold()
	// Ben has logged in where Anna's data is stored. The device is about to leave, and must not be listed as his.
	if isOtherUser := o.User != "" && o.User != c.client.User; !isOtherUser {
		c.progress.report = o.Report
	}
}

// hasOpening reports whether the request had one. d may be nil.
func (d *device) hasOpening() bool { return d != nil && d.opening != nil }

// identitySections returns the sections of the first frame. d may be nil.
func (d *device) identitySections() []feed.Section {
	if !d.hasOpening() {
		return nil
	}
	return []feed.Section{{Kind: feed.Identity, Token: d.opening.Identity}}
}

func (s *pendingSync) hold() {
	s.step = notYet
	s.heldUntil = time.Now().Add(maxHold)
}

// isHeld reports whether the sync has no step yet. s may be nil.
func (s *pendingSync) isHeld() bool { return s != nil && s.step == notYet }

func (s *pendingSync) isOverdue(now time.Time) bool { return s.isHeld() && !now.Before(s.heldUntil) }

// maybeReleaseSyncLocked releases a sync that has nothing more to wait for. Only the connection's goroutine may call it.
func (c *connection) maybeReleaseSyncLocked() {
	if !c.sync.isHeld() {
		return
	}
	isAnnounced := c.directory != nil
	if isAnnounced && c.catchUps.isIdle() || c.sync.isOverdue(time.Now()) {
		c.answerAfterNextStepLocked()
	}
}

// rescheduleSync must precede the writing of a chunk.
func (c *connection) rescheduleSync(next chunk) {
	if !c.device.hasOpening() {
		return
	}
	c.publisher.mu.Lock()
	defer c.publisher.mu.Unlock()
	switch {
	case c.sync.isHeld() && next.asksForSums:
		// The sums come in the next sync, which the device sends only when this one is answered.
		c.answerAfterNextStepLocked()
	case c.sync != nil && !c.sync.isHeld() && next.isLast:
		// The catch-up may have newer values than the sync's step. Buffered Live entries would make them go back.
		c.answerAfterNextStepLocked()
	}
}

func (c *connection) answerAfterNextStepLocked() {
	c.sync.step = c.ring.step + 1
	c.sync.awaitsRules = false // they may arrive before that step, which must then still wake the connection
	signal(c.ring.urgent)
}

// offeredSums returns the sums from the device's request, or nil if asking for others would send less. buckets is how
// many the core would ask for.
func (c *catchUp) offeredSums(buckets int) *feed.Sums {
	if !c.device.hasOpening() || c.copy == nil || c.table.Access.SpacesPaused {
		return nil
	}
	// With the rows of a prefix that the device is about to drop, every bucket would differ.
	_, hasSameKeys := cutScope(c.copy.Token, c.table.Access.Read)
	offered := c.device.opening.Sums[c.table.Name]
	if !hasSameKeys || 2*len(offered) < buckets {
		return nil
	}
	return &feed.Sums{Table: c.table.Name, Comparison: feed.OfferedComparison, Buckets: offered}
}
