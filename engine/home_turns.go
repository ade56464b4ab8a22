package engine

import (
	"cmp"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
)

// leaseDuration is how long others wait for somebody who updates a key.
const leaseDuration = time.Second

// leases let those who read a key in order to write it do so one after the other, so that each of
// them has to try once. They only save work: what holds is decided by the condition of the write.
type leases map[tableKey]*lease

type lease struct {
	holder Ticket // zero between two holders
	until  time.Time
	queue  []*request
}

// grant lets the others wait for the node that has asked.
func (ls leases) grant(r *request, now time.Time) {
	t := ls[r.key()]
	if t == nil {
		t = &lease{}
		ls[r.key()] = t
	}
	t.holder, t.until = r.Ticket, now.Add(leaseDuration)
}

// maybeQueue puts a request into the queue of its key, if it is somebody else's turn. Batches do not
// wait, nor does who has had a turn and was too slow for it.
func (ls leases) maybeQueue(r *request) bool {
	t := ls[r.key()]
	if t == nil || t.holder == (Ticket{}) || r.Lease != 0 || len(r.ws) > 1 {
		return false
	}
	t.queue = append(t.queue, r)
	return true
}

// release ends the turn that a request names.
func (ls leases) release(r *request) {
	if t := ls[r.key()]; t != nil && t.holder == (Ticket{r.Asker, r.Lease}) {
		t.holder = Ticket{}
	}
}

// next takes the first request out of the queue of a key that is free; nil when there is none.
func (ls leases) next(key tableKey) *request {
	t := ls[key]
	if t == nil || t.holder != (Ticket{}) {
		return nil
	}
	if len(t.queue) == 0 {
		delete(ls, key)
		return nil
	}
	return t.pop()
}

// expire ends the turns of those who are slow or gone, and returns who waits no longer.
func (ls leases) expire(now time.Time, isConnected func(clock.Actor) bool, isLate func(*request) bool) (out []*request) {
	for key, t := range ls {
		for len(t.queue) > 0 && isLate(t.queue[0]) {
			out = append(out, t.pop())
		}
		if !now.Before(t.until) || !isConnected(t.holder.Asker) {
			t.holder = Ticket{}
		}
		if r := ls.next(key); r != nil {
			out = append(out, r)
		}
	}
	slices.SortFunc(out, func(a, b *request) int { return cmp.Or(a.Asker.Compare(b.Asker), cmp.Compare(a.Number, b.Number)) })
	return out
}

func (l *lease) pop() *request {
	r := l.queue[0]
	l.queue[0], l.queue = nil, l.queue[1:]
	return r
}
