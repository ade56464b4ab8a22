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

// home is the name of an incarnation's line.
type home struct {
	name         string
	born, origin uint64
}

func homeOf(name string) (h home, ok bool) {
	first, second, _ := strings.Cut(name, ".")
	born, isBorn := numberAfter("@", first)
	origin, isOrigin := numberAfter("", second)
	return home{name, born, origin}, isBorn && isOrigin
}

// homes lists the lines of incarnations, the oldest first.
func (c Counter) homes() (out []home) {
	for name := range c {
		if h, ok := homeOf(name); ok {
			out = append(out, h)
		}
	}
	slices.SortFunc(out, func(a, b home) int { return strings.Compare(a.name, b.name) })
	return out
}

// mark is the greatest stamp in the names with this prefix, 0 when there is none.
func (c Counter) mark(prefix string) (stamp uint64) {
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
