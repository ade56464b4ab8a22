package engine

import (
	"cmp"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
)

// turnPatience is how long others wait for somebody who updates a key.
const turnPatience = time.Second

// turns let those who read a key in order to write it do so one after the other, so that each of
// them has to try once. They only save work: what holds is decided by the condition of the write.
type turns map[caseID]*turn

type turn struct {
	holder Ticket // zero between two holders
	until  time.Time
	queue  []*request
}

// give lets the others wait for the node that has asked.
func (s turns) give(r *request, now time.Time) {
	t := s[r.key()]
	if t == nil {
		t = &turn{}
		s[r.key()] = t
	}
	t.holder, t.until = r.Ticket, now.Add(turnPatience)
}

// holdsUp puts a request into the queue of its key, if it is somebody else's turn. Batches do not
// wait, nor does who has had a turn and was too slow for it.
func (s turns) holdsUp(r *request) bool {
	t := s[r.key()]
	if t == nil || t.holder == (Ticket{}) || r.Turn != 0 || len(r.ws) > 1 {
		return false
	}
	t.queue = append(t.queue, r)
	return true
}

// end ends the turn that a request names.
func (s turns) end(r *request) {
	if t := s[r.key()]; t != nil && t.holder == (Ticket{r.Asker, r.Turn}) {
		t.holder = Ticket{}
	}
}

// next takes the first request out of the queue of a key that is free; nil when there is none.
func (s turns) next(key caseID) *request {
	t := s[key]
	if t == nil || t.holder != (Ticket{}) {
		return nil
	}
	if len(t.queue) == 0 {
		delete(s, key)
		return nil
	}
	return t.pop()
}

// expire ends the turns of those who are slow or gone, and returns who waits no longer.
func (s turns) expire(now time.Time, isHere func(clock.Actor) bool, isLate func(*request) bool) (out []*request) {
	for key, t := range s {
		for len(t.queue) > 0 && isLate(t.queue[0]) {
			out = append(out, t.pop())
		}
		if !now.Before(t.until) || !isHere(t.holder.Asker) {
			t.holder = Ticket{}
		}
		if r := s.next(key); r != nil {
			out = append(out, r)
		}
	}
	slices.SortFunc(out, func(a, b *request) int { return cmp.Or(a.Asker.Compare(b.Asker), cmp.Compare(a.Number, b.Number)) })
	return out
}

func (t *turn) pop() *request {
	r := t.queue[0]
	t.queue[0], t.queue = nil, t.queue[1:]
	return r
}
