// Package counter parses, increments and merges the values of tables that use the built-in handler
// "counter". They are PN-counters (Shapiro, Preguiça, Baquero, Zawirski, INRIA RR-7506, 2011).
//
// A value is either a plain integer or lines of the form "NAME PLUS MINUS": the totals that the
// writer NAME has added and subtracted. Only NAME changes its line and both totals only grow, so
// merging takes the maximum of each. The count is the sum of all PLUS minus the sum of all MINUS.
//
// Clients may keep lines under names of their own. The following names are reserved for nodes; each
// word in capitals is sixteen lower-case hexadecimal digits:
//
//	@BORN.ORIGIN  what the incarnation ORIGIN has counted since the timestamp BORN
//	@set.STAMP    the plain integer from which counting started, and the timestamp of its write
//	@old.BORN     the sum of the lines up to BORN that were folded away
//
// Writing a plain integer resets the counter and starts a new generation, identified by STAMP.
// Folding keeps values small although every restart of a node adds an incarnation.
package counter

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
)

// Errors of this package.
var (
	ErrSyntax = errors.New("it is neither a whole number nor lines of a counter")
	ErrRange  = errors.New("the count does not fit into 64 bits")
)

// Counter holds the lines of one value, by name.
type Counter map[string]Line

// Line holds the totals that one writer has added and subtracted.
type Line struct{ Plus, Minus uint64 }

// Plain parses a decimal integer with an optional sign and surrounding white space.
func Plain(value []byte) (n int64, ok bool) {
	n, err := strconv.ParseInt(string(bytes.Trim(value, " \t\r\n")), 10, 64)
	return n, err == nil
}

// Parse parses a value. stamp is the timestamp of the value's version. It is needed for a plain
// integer, which becomes the line "@set.STAMP". The error is ErrSyntax.
func Parse(value []byte, stamp uint64) (Counter, error) {
	if n, ok := Plain(value); ok {
		return Counter{setPrefix + digits(stamp): lineOf(n)}, nil
	}
	c := Counter{}
	for text := range strings.SplitSeq(string(value), "\n") {
		if text == "" {
			continue
		}
		name, rest, _ := strings.Cut(text, " ")
		first, second, _ := strings.Cut(rest, " ")
		plus, badPlus := strconv.ParseUint(first, 10, 64)
		minus, badMinus := strconv.ParseUint(second, 10, 64)
		if name == "" || badPlus != nil || badMinus != nil {
			return nil, ErrSyntax
		}
		c.raise(name, Line{plus, minus})
	}
	return c, nil
}

// Number returns the count, or ErrRange if it does not fit in an int64.
func (c Counter) Number() (int64, error) {
	var sum, n big.Int
	for _, line := range c {
		sum.Add(&sum, n.SetUint64(line.Plus))
		sum.Sub(&sum, n.SetUint64(line.Minus))
	}
	if !sum.IsInt64() {
		return 0, ErrRange
	}
	return sum.Int64(), nil
}

// Add adds an amount to the line of the incarnation that origin identifies, creating the line if
// necessary. A new line gets the given timestamp, or a later one if needed to sort after all
// existing lines. The error is ErrRange.
func (c Counter) Add(origin, now uint64, by int64) error {
	name, created := "", max(now, c.latestStamp(setPrefix)+1, c.latestStamp(oldPrefix)+1)
	for _, h := range c.nodeLines() {
		if created = max(created, h.created+1); h.origin == origin {
			name = h.name
		}
	}
	if name == "" {
		name = "@" + digits(created) + "." + digits(origin)
	}
	line, fits := c[name].plus(lineOf(by))
	if !fits {
		return ErrRange
	}
	c[name] = line
	return nil
}

// Bytes encodes the counter, with its lines sorted by name.
func (c Counter) Bytes() []byte {
	out := []byte{}
	for _, name := range slices.Sorted(maps.Keys(c)) {
		out = fmt.Appendf(out, "%s %d %d\n", name, c[name].Plus, c[name].Minus)
	}
	return out
}

// raise merges the given totals into the named line, by taking the maximum of each.
func (c Counter) raise(name string, to Line) {
	c[name] = Line{max(c[name].Plus, to.Plus), max(c[name].Minus, to.Minus)}
}

func lineOf(n int64) Line {
	if n < 0 {
		return Line{Minus: -uint64(n)}
	}
	return Line{Plus: uint64(n)}
}

func (l Line) plus(m Line) (sum Line, fits bool) {
	fits = l.Plus <= math.MaxUint64-m.Plus && l.Minus <= math.MaxUint64-m.Minus
	return Line{l.Plus + m.Plus, l.Minus + m.Minus}, fits
}
