package counter

import (
	"cmp"
	"maps"
	"slices"
)

const (
	// maxHomes is how many lines of incarnations a value may have before they are folded.
	maxHomes = 32
	// keptHomes are the youngest of them, which stay: a member that was away may have counted on.
	keptHomes = 16
)

// Merge joins versions that have not seen each other, given in canonical order, as the handler
// does. Of their generations the latest counts.
func Merge(versions []Counter) Counter {
	var generation uint64
	for _, c := range versions {
		generation = max(generation, c.mark(setPrefix))
	}
	out, folder := Counter{}, Counter{}
	for _, c := range versions {
		if c.mark(setPrefix) != generation && !c.beganAfter(generation) {
			continue
		}
		for name, line := range c {
			out.raise(name, line)
		}
		if compareFolds(c, folder) >= 0 {
			folder = c
		}
	}
	out.foldAs(folder)
	return out
}

// beganAfter says whether nodes have counted from nothing, later than a plain number was written:
// that number has not set aside what they counted.
func (c Counter) beganAfter(generation uint64) bool {
	homes := c.homes()
	return len(homes) == len(c) && !slices.ContainsFunc(homes, func(h home) bool { return h.born <= generation })
}

// compareFolds orders versions by how much they have folded.
func compareFolds(c, d Counter) int {
	m, n := c.mark(oldPrefix), d.mark(oldPrefix)
	a, b := c[oldPrefix+digits(m)], d[oldPrefix+digits(n)]
	return cmp.Or(cmp.Compare(m, n), cmp.Compare(a.Plus, b.Plus), cmp.Compare(a.Minus, b.Minus))
}

// foldAs takes the fold of one version in place of all others, and of the lines that are in it.
func (c Counter) foldAs(folder Counter) {
	until := folder.mark(oldPrefix)
	if until == 0 {
		return
	}
	maps.DeleteFunc(c, func(name string, _ Line) bool {
		_, isFold := numberAfter(oldPrefix, name)
		_, isListed := folder[name]
		h, isHome := homeOf(name)
		return isFold || isHome && h.born <= until && !isListed
	})
	c[oldPrefix+digits(until)] = folder[oldPrefix+digits(until)]
}

// Fold makes one line of the older ones of incarnations that count no more, once there are many.
func (c Counter) Fold(isOver func(origin uint64) bool) {
	homes := c.homes()
	if len(homes) <= maxHomes {
		return
	}
	for _, h := range homes[:len(homes)-keptHomes] {
		until := c.mark(oldPrefix)
		if sum, fits := c[oldPrefix+digits(until)].plus(c[h.name]); fits && h.born > 0 && isOver(h.origin) {
			delete(c, h.name)
			delete(c, oldPrefix+digits(until))
			c[oldPrefix+digits(max(until, h.born))] = sum
		}
	}
}
