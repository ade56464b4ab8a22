package clock

import (
	"slices"
	"sort"
)

// Interval is the range of counters from Lo to Hi inclusive.
type Interval struct {
	Lo, Hi uint64
}

// Entry is the set of one actor's counters in a clock: 1 to Base, and the intervals in Ext.
//
// Invariant: the intervals are sorted, disjoint and not adjacent, and start above Base+1.
type Entry struct {
	Base uint64
	Ext  []Interval
}

// Has reports whether the entry contains the counter n. It is always true for 0, which no mutation
// has.
func (e Entry) Has(n uint64) bool {
	if n <= e.Base {
		return true
	}
	i := e.search(n)
	return i < len(e.Ext) && e.Ext[i].Lo <= n
}

// Max returns the greatest counter, or 0 if the entry is empty.
func (e Entry) Max() uint64 {
	if len(e.Ext) == 0 {
		return e.Base
	}
	return e.Ext[len(e.Ext)-1].Hi
}

// IsEmpty reports whether the entry has no counters.
func (e Entry) IsEmpty() bool {
	return e.Base == 0 && len(e.Ext) == 0
}

// Equal reports whether both entries have the same counters.
func (e Entry) Equal(f Entry) bool {
	return e.Base == f.Base && slices.Equal(e.Ext, f.Ext)
}

// Covers reports whether e has every counter of f.
func (e Entry) Covers(f Entry) bool {
	if len(f.Ext) == 0 {
		return f.Base <= e.Base
	}
	return len(f.Minus(e)) == 0
}

// Clone returns a copy that shares nothing with e.
func (e Entry) Clone() Entry {
	return Entry{Base: e.Base, Ext: slices.Clone(e.Ext)}
}

// Intervals returns all counters as a new slice of ascending intervals.
func (e Entry) Intervals() []Interval {
	out := make([]Interval, 0, len(e.Ext)+1)
	if e.Base > 0 {
		out = append(out, Interval{1, e.Base})
	}
	return append(out, e.Ext...)
}

// Intersect returns the counters that are in both entries.
func (e Entry) Intersect(f Entry) Entry {
	if len(e.Ext)+len(f.Ext) == 0 {
		return Entry{Base: min(e.Base, f.Base)}
	}
	var out []Interval
	a, b := e.Intervals(), f.Intervals()
	for len(a) > 0 && len(b) > 0 {
		if lo, hi := max(a[0].Lo, b[0].Lo), min(a[0].Hi, b[0].Hi); lo <= hi {
			out = append(out, Interval{lo, hi})
		}
		if a[0].Hi < b[0].Hi {
			a = a[1:]
		} else {
			b = b[1:]
		}
	}
	return entryOf(out)
}

// Within returns the entry's counters that lie in iv, as a new slice of ascending intervals.
func (e Entry) Within(iv Interval) []Interval {
	var out []Interval
	for _, known := range e.Intervals() {
		if lo, hi := max(known.Lo, iv.Lo), min(known.Hi, iv.Hi); lo <= hi {
			out = append(out, Interval{lo, hi})
		}
	}
	return out
}

// search returns the index of the first interval of Ext that does not end before n.
func (e Entry) search(n uint64) int {
	return sort.Search(len(e.Ext), func(i int) bool { return e.Ext[i].Hi >= n })
}

// add adds the counters of iv, preserving the invariant of Entry. It may modify Ext in place.
func (e *Entry) add(iv Interval) {
	switch {
	case iv.Hi <= e.Base:
		return
	case iv.Lo <= e.Base+1:
		e.Base = iv.Hi
		e.absorb()
	default:
		e.insert(iv)
	}
}

// insert merges iv, which begins above Base+1, into Ext.
func (e *Entry) insert(iv Interval) {
	i := e.search(iv.Lo - 1) // the first interval that does not end before iv.Lo-1
	j := i
	for j < len(e.Ext) && e.Ext[j].Lo-1 <= iv.Hi {
		iv.Lo, iv.Hi = min(iv.Lo, e.Ext[j].Lo), max(iv.Hi, e.Ext[j].Hi)
		j++
	}
	e.Ext = slices.Replace(e.Ext, i, j, iv)
}

// absorb merges into Base the intervals that it has reached.
func (e *Entry) absorb() {
	i := 0
	for i < len(e.Ext) && e.Ext[i].Lo-1 <= e.Base {
		e.Base = max(e.Base, e.Ext[i].Hi)
		i++
	}
	if i == len(e.Ext) {
		e.Ext = nil
		return
	}
	e.Ext = e.Ext[i:]
}

// union returns the counters that are in e or f. The result shares no memory with either.
func (e Entry) union(f Entry) Entry {
	out := Entry{Base: max(e.Base, f.Base), Ext: make([]Interval, 0, len(e.Ext)+len(f.Ext))}
	for a, b := e.Ext, f.Ext; len(a)+len(b) > 0; a = a[1:] {
		if len(a) == 0 || len(b) > 0 && b[0].Lo < a[0].Lo {
			a, b = b, a
		}
		out.extend(a[0])
	}
	if len(out.Ext) <= cap(out.Ext)/4 {
		out.Ext = append([]Interval(nil), out.Ext...)
	}
	return out
}

// Minus returns the counters that are in e but not in f, as a new slice of ascending intervals.
func (e Entry) Minus(f Entry) []Interval {
	var out []Interval
	known := f.Intervals()
	for _, iv := range e.Intervals() {
		for len(known) > 0 && known[0].Hi < iv.Lo {
			known = known[1:]
		}
		out = appendRest(out, iv, known)
	}
	return out
}

// appendRest appends the parts of iv that are not in known. The first interval of known must not
// end before iv starts.
func appendRest(out []Interval, iv Interval, known []Interval) []Interval {
	lo := iv.Lo
	for _, k := range known {
		if k.Lo > iv.Hi {
			break
		}
		if k.Lo > lo {
			out = append(out, Interval{lo, k.Lo - 1})
		}
		if k.Hi >= iv.Hi {
			return out
		}
		lo = k.Hi + 1
	}
	return append(out, Interval{lo, iv.Hi})
}

// entryOf builds an entry from sorted intervals, which may touch or overlap.
func entryOf(sorted []Interval) Entry {
	var e Entry
	for _, iv := range sorted {
		e.extend(iv)
	}
	return e
}

// extend adds an interval that begins no earlier than any in Ext.
func (e *Entry) extend(iv Interval) {
	last := len(e.Ext) - 1
	switch {
	case iv.Lo-1 <= e.Base && last < 0:
		e.Base = max(e.Base, iv.Hi)
	case last >= 0 && iv.Lo-1 <= e.Ext[last].Hi:
		e.Ext[last].Hi = max(e.Ext[last].Hi, iv.Hi)
	default:
		e.Ext = append(e.Ext, iv)
	}
}
