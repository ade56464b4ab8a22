package counter

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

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
