package clock

import (
	"slices"
	"time"
)

const (
	// MaxDrift is how far ahead of the local time a peer's timestamp may be and still advance the
	// local hybrid clock.
	MaxDrift = time.Minute
	// maxFar limits the number of ranges of far timestamps that a Hybrid remembers exactly.
	maxFar = 1024
	// minLeap is more than the error of a clock that is set to the wrong time zone.
	minLeap = 72 * time.Hour
)

// Hybrid is a hybrid logical clock that issues unique timestamps. The zero Hybrid is ready to use.
// The caller supplies the physical time.
//
// Normally timestamps increase monotonically and stay close to the physical time; these are called
// near. If the caller needs to exceed a floor that is more than MaxDrift ahead, because a peer's
// clock is wrong, it gets a far timestamp, which does not advance the near ones. Far timestamps are
// remembered until the near ones catch up and skip them, so that none is issued twice.
//
// If the physical time leaps ahead by days and then returns, the timestamps issued in between
// become far ones. Otherwise one write with a wrong clock would date all later ones a year ahead.
type Hybrid struct {
	last Timestamp // the greatest near timestamp issued
	far  []span    // far timestamps issued: sorted, disjoint, not adjacent, all > last
	// leap is the latest gap of more than minLeap between timestamps, or zero. None lies strictly within it.
	leap span
}

// span is the range of timestamps from lo to hi inclusive.
type span struct{ lo, hi Timestamp }

// Next returns a new timestamp that is greater than floor and than every near timestamp issued
// before (see Hybrid). It saturates at MaxTimestamp, in the year 10889.
func (h *Hybrid) Next(now, floor Timestamp) Timestamp {
	if hasReturned := now != 0 && h.leap.hi > now.plus(minLeap); hasReturned {
		h.undoLeap()
	}
	near := max(now, h.last.next())
	if floor >= near {
		if floor > now.plus(MaxDrift) {
			return h.nextFar(floor)
		}
		near = floor.next()
	}
	if near > h.last.plus(minLeap) {
		h.noteLeap(near)
	}
	if h.last = near; len(h.far) > 0 {
		h.last = h.skipFar(near)
		h.dropPassed()
	}
	return h.last
}

// Last returns the greatest near timestamp issued.
func (h *Hybrid) Last() Timestamp { return h.last }

// noteLeap records the gap before a near timestamp that is about to be issued.
func (h *Hybrid) noteLeap(to Timestamp) {
	h.leap = span{h.last, to}
	i, isFar := h.find(to)
	if i > 0 {
		h.leap.lo = h.far[i-1].hi
	}
	if isFar {
		h.leap.hi = h.far[i].lo
	}
}

// undoLeap makes far timestamps of the near ones since the leap.
func (h *Hybrid) undoLeap() {
	if len(h.far) > 0 && h.far[0].lo <= h.last.next() {
		h.far[0].lo = h.leap.hi
	} else {
		h.far = slices.Insert(h.far, 0, span{h.leap.hi, h.last})
		h.limitSpans()
	}
	h.last = h.leap.lo
	h.leap = span{}
}

// nextFar issues the first unused far timestamp after floor.
func (h *Hybrid) nextFar(floor Timestamp) Timestamp {
	t := h.skipFar(floor.next())
	i, _ := h.find(t)
	touchesLeft := i > 0 && h.far[i-1].hi.next() == t
	touchesRight := i < len(h.far) && t.next() == h.far[i].lo
	switch {
	case touchesLeft && touchesRight:
		h.far[i-1].hi = h.far[i].hi
		h.far = slices.Delete(h.far, i, i+1)
	case touchesLeft:
		h.far[i-1].hi = t
	case touchesRight:
		h.far[i].lo = t
	case t < MaxTimestamp:
		h.far = slices.Insert(h.far, i, span{t, t})
		h.limitSpans()
	}
	return t
}

// skipFar returns t, or the first timestamp after the far span that contains t.
func (h *Hybrid) skipFar(t Timestamp) Timestamp {
	if i, in := h.find(t); in {
		return h.far[i].hi.next()
	}
	return t
}

// find returns the index of the first span that does not end before t, and whether it contains t.
func (h *Hybrid) find(t Timestamp) (int, bool) {
	i, _ := slices.BinarySearchFunc(h.far, t, func(s span, t Timestamp) int {
		if s.hi < t {
			return -1
		}
		return 1
	})
	return i, i < len(h.far) && h.far[i].lo <= t
}

// dropPassed drops the spans that the near timestamps have passed.
func (h *Hybrid) dropPassed() {
	i, _ := h.find(h.last)
	h.far = slices.Delete(h.far, 0, i)
}

// limitSpans merges the two closest spans if there are too many. The timestamps between them are
// never issued, which preserves uniqueness.
func (h *Hybrid) limitSpans() {
	if len(h.far) <= maxFar {
		return
	}
	best := 1
	for i := 2; i < len(h.far); i++ {
		if h.far[i].lo-h.far[i-1].hi < h.far[best].lo-h.far[best-1].hi {
			best = i
		}
	}
	h.far[best-1].hi = h.far[best].hi
	h.far = slices.Delete(h.far, best, best+1)
}
