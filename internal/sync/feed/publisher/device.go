package publisher

// The feed of a device. A core may have a thousand of them, each of which reads a few of the keys that all
// the others write. So a batch wakes only the devices that get something of it.

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
)

const (
	// deviceHeartbeatInterval is how often a device's connection checks its rights and the members.
	deviceHeartbeatInterval = 5 * time.Second
	// deviceTokenInterval is how often a device gets the tokens that have changed through other keys. It
	// shortens the ten minutes for which the device can be away and still resume.
	deviceTokenInterval = 2 * time.Minute
	// deviceChunkBytes is the size of a frame of a device's catch-up. An interruption loses up to one.
	deviceChunkBytes = 32 << 10
	// deviceSilentAfter is silentAfter for a device.
	deviceSilentAfter = 5 * feed.DeviceSyncInterval / 2
	// scopeSeparator is between a token and the hash of the prefixes for which it was issued.
	scopeSeparator = "~"
)

// device is what the connection of a device has beyond that of any replica.
type device struct {
	fetchesLarge, hashesSiblings bool
	// opening is that of the request, or nil.
	opening *feed.Opening
	// charge is that of the Client.
	charge func(table string, d time.Duration)
	// tokensAt is when the changed tokens were last sent. The connection's goroutine owns it.
	tokensAt time.Time
	// reports is the digest that was last sent, if hasSentReports is set. That goroutine owns both too.
	reports        string
	hasSentReports bool

	// Publisher.mu guards the fields below.

	// readable has the keys that the device gets of each announced table, as in the ring's deviceIndex.
	readable map[string]access.Keys
	// isParked says that the connection is in ring.parked, at parkedIndex.
	isParked    bool
	parkedIndex int
	// comparison is the latest one of the feed, or nil.
	comparison *comparison
	// confirmations is ordered by step, and confirmationBytes is its size.
	confirmations     []confirmation
	confirmationBytes int
}

// getsSiblingHashes reports whether the device has asked for those. d may be nil.
func (d *device) getsSiblingHashes() bool { return d != nil && d.hashesSiblings }

// skipLocked moves the devices that have nothing to do for a batch past it. It must be the last one that
// was stored, and must neither change the directory nor follow lost changes.
func (r *ring) skipLocked(b *batch) {
	if r.publisher.numDevices == 0 || !b.hasChanges() {
		return
	}
	end := r.end()
	r.devices.each(b, func(c *connection) {
		r.unparkLocked(c)
		c.needsUpTo = end
	})
	for _, c := range r.active {
		if c.device != nil && !c.isDelivering && c.startStep == 0 && c.next+1 == end && c.needsUpTo < end {
			c.next = end
		}
	}
}

// endDelivery follows each batch that the connection has taken.
func (c *connection) endDelivery() {
	if c.device != nil {
		c.publisher.mu.Lock()
		defer c.publisher.mu.Unlock()
		c.isDelivering = false
		c.maybeReleaseSyncLocked()
	}
}

// deliverToDevice completes and writes the frame of a batch, unless it has no news.
func (c *connection) deliverToDevice(d delivery, f *feed.Frame) {
	var parts []part
	var changes uint64
	for i := range d.sections {
		s := &d.sections[i]
		if c.device.hashesSiblings && s.withSiblingHashes != nil {
			s = s.withSiblingHashes
		}
		if sub := c.tables.active[s.table.name]; c.tables.has(s.table) && s.hasAny(sub.table.Access.Read) {
			sharedFrom := c.out.prepareFor(s, sub.table.Access.Read)
			selected, n := s.partsFor(sub.table.Access, c.device.fetchesLarge, sub.getsPatches(d, s), sharedFrom)
			parts, changes, sub.token = append(parts, selected...), changes+n, s.forDevices.token
		}
	}
	areTokensDue := c.tables.owesTokens || time.Since(c.device.tokensAt) >= deviceTokenInterval
	if d.isStarted && areTokensDue {
		parts, c.device.tokensAt = append(parts, plainPart(c.tables.changedTokens(&d.state))), time.Now()
	}
	if len(d.confirmations) > 0 {
		c.out.prepareForConfirmations(d.confirmed)
		parts = append(parts, plainPart(d.confirmations))
	}
	if section := c.changedReports(d, f); section != nil {
		parts = append(parts, plainPart(section))
	}
	if f.Answered != 0 || f.Cluster != nil || len(f.Sections) > 0 || sizeOf(parts) > 0 {
		c.noteSent(changes)
		c.out.hasChanges = c.out.hasChanges || changes > 0
		c.out.writeParts(f, parts)
	}
}

// changedReports returns a Reports section, or nil. The node has the rows of a merge before its feeds have the result.
// Those that another member has found are announced with the next heartbeat.
func (c *connection) changedReports(d delivery, f *feed.Frame) []byte {
	// A device without a user is known only by the ID in its syncs.
	if c.client.Reports == nil || !c.device.hasSentReports && f.Answered == 0 {
		return nil
	}
	digest := c.client.Reports(d.deviceID, f.Answered != 0 || len(f.Sections) > 0)
	if c.device.hasSentReports && digest == c.device.reports {
		return nil
	}
	c.device.reports = digest
	c.device.hasSentReports = true
	return feed.EndSection(feed.StartSection(nil, feed.Reports, ""), digest)
}

// changedTokens returns a Live section for each table whose token is newer than the device's.
func (s *subscriptions) changedTokens(at *state) (sections []byte) {
	s.owesTokens = false
	for _, name := range slices.Sorted(maps.Keys(s.active)) {
		sub := s.active[name]
		if i, ok := at.directory.find(name); ok && at.tokens[i] != sub.token {
			sub.token = at.tokens[i]
			sections = feed.EndSection(feed.StartSection(sections, feed.Live, name), sub.token+suffixOf(sub.table.Access))
		}
	}
	return sections
}

// scopeOf returns the suffix of the tokens of a feed that has only some keys. A token must not resume a
// feed of other keys: the device would lack those that it may now read, and keep those that it may not.
func scopeOf(keys access.Keys) string {
	if keys.All {
		return ""
	}
	return scopeSeparator + strconv.FormatUint(xxh3.HashString(strings.Join(keys.Prefixes, "\x00")), 36)
}

// cutScope returns the log's part of a token, and whether that was issued for the keys.
func cutScope(token string, keys access.Keys) (_ string, isOfKeys bool) {
	token, hasScope := strings.CutSuffix(token, scopeOf(keys))
	return token, hasScope && !strings.Contains(token, scopeSeparator)
}
