package counter

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

const (
	// maxNodeLines is how many lines of incarnations a value may have before they are folded.
	maxNodeLines = 32
	// keptNodeLines are the youngest of them, which stay: a member that was away may have counted on.
	keptNodeLines = 16
)

// Merge joins versions that have not seen each other, given in canonical order, as the handler
// does. Of their generations the latest counts.
func Merge(versions []Counter) Counter {
	var generation uint64
	for _, c := range versions {
		generation = max(generation, c.latestStamp(setPrefix))
	}
	out, mostFolded := Counter{}, Counter{}
	for _, c := range versions {
		if c.latestStamp(setPrefix) != generation && !c.beganAfter(generation) {
			continue
		}
		for name, line := range c {
			out.raise(name, line)
		}
		if compareFolds(c, mostFolded) >= 0 {
			mostFolded = c
		}
	}
	out.foldAs(mostFolded)
	return out
}

// beganAfter says whether nodes have counted from nothing, later than a plain number was written:
// that number has not set aside what they counted.
func (c Counter) beganAfter(generation uint64) bool {
	nodeLines := c.nodeLines()
	return len(nodeLines) == len(c) && !slices.ContainsFunc(nodeLines, func(h nodeLine) bool { return h.created <= generation })
}

// compareFolds orders versions by how much they have folded.
func compareFolds(c, d Counter) int {
	m, n := c.latestStamp(oldPrefix), d.latestStamp(oldPrefix)
	a, b := c[oldPrefix+digits(m)], d[oldPrefix+digits(n)]
	return cmp.Or(cmp.Compare(m, n), cmp.Compare(a.Plus, b.Plus), cmp.Compare(a.Minus, b.Minus))
}

// foldAs takes the fold of one version in place of all others, and of the lines that are in it.
func (c Counter) foldAs(mostFolded Counter) {
	until := mostFolded.latestStamp(oldPrefix)
	if until == 0 {
		return
	}
	maps.DeleteFunc(c, func(name string, _ Line) bool {
		_, isFold := numberAfter(oldPrefix, name)
		_, isListed := mostFolded[name]
		h, isNodeLine := parseNodeLine(name)
		return isFold || isNodeLine && h.created <= until && !isListed
	})
	c[oldPrefix+digits(until)] = mostFolded[oldPrefix+digits(until)]
}

// Fold makes one line of the older ones of incarnations that count no more, once there are many.
func (c Counter) Fold(isRetired func(origin uint64) bool) {
	nodeLines := c.nodeLines()
	if len(nodeLines) <= maxNodeLines {
		return
	}
	for _, h := range nodeLines[:len(nodeLines)-keptNodeLines] {
		until := c.latestStamp(oldPrefix)
		if sum, fits := c[oldPrefix+digits(until)].plus(c[h.name]); fits && h.created > 0 && isRetired(h.origin) {
			delete(c, h.name)
			delete(c, oldPrefix+digits(until))
			c[oldPrefix+digits(max(until, h.created))] = sum
		}
	}
}

const (
	setPrefix = "@set."
	oldPrefix = "@old."
)

// nodeLine is the name of an incarnation's line.
type nodeLine struct {
	name            string
	created, origin uint64
}

func parseNodeLine(name string) (h nodeLine, ok bool) {
	first, second, _ := strings.Cut(name, ".")
	created, hasCreated := numberAfter("@", first)
	origin, isOrigin := numberAfter("", second)
	return nodeLine{name, created, origin}, hasCreated && isOrigin
}

// nodeLines lists the lines of incarnations, the oldest first.
func (c Counter) nodeLines() (out []nodeLine) {
	for name := range c {
		if h, ok := parseNodeLine(name); ok {
			out = append(out, h)
		}
	}
	slices.SortFunc(out, func(a, b nodeLine) int { return strings.Compare(a.name, b.name) })
	return out
}

// latestStamp is the greatest stamp in the names with this prefix, 0 when there is none.
func (c Counter) latestStamp(prefix string) (stamp uint64) {
	for name := range c {
		if n, ok := numberAfter(prefix, name); ok {
			stamp = max(stamp, n)
		}
	}
	return stamp
}

func digits(n uint64) string { return fmt.Sprintf("%016x", n) }

// numberAfter reads what digits has written behind a prefix.
func numberAfter(prefix, text string) (n uint64, ok bool) {
	text, ok = strings.CutPrefix(text, prefix)
	if !ok || len(text) != 16 || strings.ContainsAny(text, "ABCDEF") {
		return 0, false
	}
	n, err := strconv.ParseUint(text, 16, 64)
	return n, err == nil
}
