package sim

import "time"

// scheduled is an action at a virtual time, measured from the start of the history. order breaks
// ties.
type scheduled struct {
	at    time.Duration
	order uint64
	do    func()
}

func (e scheduled) isBefore(other scheduled) bool {
	return e.at < other.at || e.at == other.at && e.order < other.order
}

// eventQueue is a binary min-heap of scheduled actions. Package container/heap would allocate for
// each one.
type eventQueue []scheduled

func (a *eventQueue) push(e scheduled) {
	*a = append(*a, e)
	h, i := *a, len(*a)-1
	for ; i > 0 && e.isBefore(h[(i-1)/2]); i = (i - 1) / 2 {
		h[i] = h[(i-1)/2]
	}
	h[i] = e
}

func (a *eventQueue) pop() scheduled {
	h := *a
	first, last := h[0], h[len(h)-1]
	*a = h[:len(h)-1]
	i := 0
	for child := 1; child < len(*a); i, child = child, 2*child+1 {
		if child+1 < len(*a) && h[child+1].isBefore(h[child]) {
			child++
		}
		if !h[child].isBefore(last) {
			break
		}
		h[i] = h[child]
	}
	h[i] = last
	return first
}
