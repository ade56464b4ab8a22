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
	// maxNodeLines is the number of node lines above which Fold acts.
	maxNodeLines = 32
	// keptNodeLines is the number of newest node lines that are never folded, because a member that
	// was unreachable may have kept counting on them.
	keptNodeLines = 16
)

// Merge merges concurrent versions, given in canonical order, exactly as the built-in handler does.
// The latest generation wins, and counts made in earlier ones are discarded.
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

// beganAfter reports whether c consists only of node lines that were created after the given
// generation. Nodes then counted from zero after the reset, so the reset does not discard their
// counts.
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

// foldAs adopts the "@old." line of one version, and removes all other "@old." lines and the node
// lines that it includes.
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

// Fold adds the oldest lines of retired incarnations, which will never count again, to the "@old."
// line, and removes them. It does nothing until there are many lines.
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

// nodeLine is the parsed name of an incarnation's line, "@BORN.ORIGIN".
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

// nodeLines lists the lines of incarnations, oldest first.
func (c Counter) nodeLines() (out []nodeLine) {
	for name := range c {
		if h, ok := parseNodeLine(name); ok {
			out = append(out, h)
		}
	}
	slices.SortFunc(out, func(a, b nodeLine) int { return strings.Compare(a.name, b.name) })
	return out
}

// latestStamp returns the greatest timestamp among the names with the prefix, or 0 if there is
// none.
func (c Counter) latestStamp(prefix string) (stamp uint64) {
	for name := range c {
		if n, ok := numberAfter(prefix, name); ok {
			stamp = max(stamp, n)
		}
	}
	return stamp
}

func digits(n uint64) string { return fmt.Sprintf("%016x", n) }

// numberAfter parses the output of digits after a prefix.
func numberAfter(prefix, text string) (n uint64, ok bool) {
	text, ok = strings.CutPrefix(text, prefix)
	if !ok || len(text) != 16 || strings.ContainsAny(text, "ABCDEF") {
		return 0, false
	}
	n, err := strconv.ParseUint(text, 16, 64)
	return n, err == nil
}
