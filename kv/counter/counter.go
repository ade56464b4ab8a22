// Package counter reads, counts and merges the values of tables whose handler is the built-in one
// of that name. They are PN-counters (Shapiro, Preguiça, Baquero, Zawirski, INRIA RR-7506, 2011).
//
// A value is a plain number, or lines "NAME PLUS MINUS": all that NAME has added, and all that it
// has taken. Only NAME changes its line and both numbers only grow, so of two the larger one is the
// later. The count is all PLUS less all MINUS. Clients may count on lines of their own. These names
// are the nodes', with sixteen lower-case hexadecimal digits for each word in capitals:
//
//	@BORN.ORIGIN  what the incarnation ORIGIN has counted since the stamp BORN
//	@set.STAMP    the plain number at which counting began, with the stamp of its version
//	@old.BORN     the sum of those lines up to BORN that are not listed any more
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

// Counter is the lines of one value, by name.
type Counter map[string]Line

// Line is what somebody has added and taken.
type Line struct{ Plus, Minus uint64 }

// Plain reads a decimal number, which may have a sign, and white space round it.
func Plain(value []byte) (n int64, ok bool) {
	n, err := strconv.ParseInt(string(bytes.Trim(value, " \t\r\n")), 10, 64)
	return n, err == nil
}

// Parse reads the value of a version with this stamp. The error is ErrSyntax.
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

// Number is the count. The error is ErrRange.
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

// Add counts on the line of an incarnation, which begins now unless it is there. The error is
// ErrRange.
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

// Bytes is the value: the lines in the order of their names.
func (c Counter) Bytes() []byte {
	out := []byte{}
	for _, name := range slices.Sorted(maps.Keys(c)) {
		out = fmt.Appendf(out, "%s %d %d\n", name, c[name].Plus, c[name].Minus)
	}
	return out
}

// raise takes the larger numbers for a line.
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
