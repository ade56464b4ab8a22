package publisher

// Most devices have nothing to do in most steps, so a step does not even look at them. They are parked until one of
// their keys changes, they send a request, or their heartbeat is due.
//
// Invariant: a parked connection is at the position ring.parkedAt, whatever its field next says.

import (
	"container/heap"
	"time"
)

// parkedDevices is a heap, ordered by the time of the next heartbeat.
type parkedDevices []*connection

// maybeParkLocked parks a device that has nothing to do, and reports that. The caller removes it from ring.active.
func (r *ring) maybeParkLocked(c *connection, now time.Time) bool {
	if c.device == nil {
		return false
	}
	isCurrent := c.startStep == 0 && !c.isDelivering && c.next == r.parkedAt
	isWaiting := c.sync != nil || len(c.device.confirmations) > 0 || !now.Before(c.heartbeatAt)
	if isCurrent && !isWaiting {
		heap.Push(&r.parked, c)
	}
	return c.device.isParked
}

// unparkLocked must precede any use of a connection's position, and any change of what it waits for.
func (r *ring) unparkLocked(c *connection) {
	if c.device != nil && c.device.isParked {
		heap.Remove(&r.parked, c.device.parkedIndex)
		c.next = r.parkedAt
		r.active = append(r.active, c)
	}
}

func (r *ring) unparkDueLocked(now time.Time) {
	for len(r.parked) > 0 && !now.Before(r.parked[0].heartbeatAt) {
		r.unparkLocked(r.parked[0])
	}
}

func (r *ring) unparkAllLocked() {
	for len(r.parked) > 0 {
		r.unparkLocked(r.parked[len(r.parked)-1])
	}
}

func (p parkedDevices) Len() int { return len(p) }

func (p parkedDevices) Less(i, j int) bool { return p[i].heartbeatAt.Before(p[j].heartbeatAt) }

func (p parkedDevices) Swap(i, j int) {
	p[i], p[j] = p[j], p[i]
	p[i].device.parkedIndex, p[j].device.parkedIndex = i, j
}

func (p *parkedDevices) Push(x any) {
	c, _ := x.(*connection) // the heap has no other type
	c.device.isParked, c.device.parkedIndex = true, len(*p)
	*p = append(*p, c)
}

func (p *parkedDevices) Pop() any {
	last := len(*p) - 1
	c := (*p)[last]
	c.device.isParked = false
	(*p)[last] = nil
	*p = (*p)[:last]
	return c
}
