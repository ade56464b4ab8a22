package sim

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/memlimit"
)

// What histories with memory limits count.
const (
	countLimited   = "memory limit changed"
	countExhausted = "node seen beyond its reserve"
)

// memoryCheckInterval is the time between checks of a node's memory.
const memoryCheckInterval = 200 * time.Millisecond

// memoryLimit is the limit of one node, across its incarnations.
type memoryLimit struct {
	// Limit belongs to the current incarnation, since one that crashes does not remove its gauges.
	*memlimit.Limit

	// initial is the size of the data when the limit was set or the incarnation began.
	initial int64
	// hasBeenSet is true once there has been a limit. liftedAt is when the last one was lifted.
	hasBeenSet          bool
	liftedAt, nextCheck time.Time
}

// withLimits adds memory limits, and values that are large enough to reach them. It turns off the faults
// in which a node replays its writes, since a replay is never refused, and upgrades.
func (p faultProfile) withLimits() faultProfile {
	p.limits, p.bulky = 1500*time.Millisecond, true
	p.standalones, p.rebuilds, p.upgrade = 0, 0, 0
	return p
}

// newLimit returns the limit for the incarnation that is starting, or nil if the history has none.
func (n *node) newLimit() *memlimit.Limit {
	if n.w.profile.limits > 0 {
		n.limit.Limit = memlimit.New(n.limit.Bytes())
	}
	return n.limit.Limit
}

func (l *memoryLimit) rebase() { l.initial = l.Refresh() }

// limitMemory lifts the limit of a node, or sets it so that the node is beyond its reserve, full, or close to
// that.
func (h *history) limitMemory() {
	n := h.anyNode()
	if !n.isUp() {
		return
	}
	if n.limit.Bytes() > 0 && h.chance(0.6) {
		n.liftLimit()
		return
	}
	n.limit.rebase()
	n.limit.Set(1 + n.limit.initial*pick(h.world, []int64{50, 150, 165, 190, 210, 300})/100)
	n.limit.hasBeenSet = true
	h.counts[countLimited]++
	h.note("%s has %d bytes of data, and gets a limit of %d", n.name, n.limit.initial, n.limit.Bytes())
}

func (n *node) liftLimit() {
	if n.limit.Bytes() > 0 {
		n.w.note("%s has no memory limit any more", n.name)
		n.limit.Set(0)
		n.limit.liftedAt = n.w.now
	}
}

func (w *world) liftLimits() {
	for _, n := range w.nodes {
		n.liftLimit()
	}
}

// checkMemory checks that the node's values are within its reserve, or within what it had if that was more.
// A transfer that ends with less may exceed that by half of the reserve, and the last key that was taken may
// have any size.
func (n *node) checkMemory() {
	l := &n.limit
	if l.Bytes() == 0 || n.w.now.Before(l.nextCheck) {
		return
	}
	if l.nextCheck = n.w.now.Add(memoryCheckInterval); l.Refresh() >= l.DataShareWithReserve() {
		n.w.counts[countExhausted]++
	}
	var all, largest int64
	for _, table := range tables() {
		for _, key := range keys() {
			size := n.valueBytes(table, key)
			all, largest = all+size, max(largest, size)
		}
	}
	if allowed := max(l.DataShareWithReserve(), l.initial) + l.Bytes()/16 + largest; all > allowed {
		n.w.fail("%s has %d bytes of values, although its limit of %d allows %d", n.name, all, l.Bytes(), allowed)
	}
}

func (n *node) valueBytes(table, key string) (size int64) {
	held, _ := n.driver.Held(table, key) // a missing table has no values
	for _, v := range held.Versions {
		size += int64(len(v.Value))
	}
	return size
}

// mayBeLimited reports whether the node has a limit, as far as the others can know. Unless messages are lost or
// delayed, they must learn within seconds that it was lifted.
func (n *node) mayBeLimited() bool {
	v := n.w.profile
	mayBeUninformed := v.loss > 0 || v.slows > 0 || v.hidesMembers()
	return n.limit.Bytes() > 0 || n.limit.hasBeenSet && (mayBeUninformed || n.w.now.Sub(n.limit.liftedAt) < 3*time.Second)
}

// mayLackMemory reports whether a write adds data for which some node may have no room.
func (n *node) mayLackMemory(a *pendingWrite) bool {
	return a.tableExists && !a.isDelete && slices.ContainsFunc(n.w.nodes, func(m *node) bool {
		return m.mayBeLimited() && (m == n || !isLocal(a.table))
	})
}

// mayBeExhausted reports whether a delete need not have waited for a member.
func (w *world) mayBeExhausted(member clock.Actor) bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool { return n.actor == member && n.mayBeLimited() })
}
