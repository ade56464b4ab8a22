package value

// Counters with decimal amounts, for INCRBYFLOAT and HINCRBYFLOAT.
//
// Floating-point addition is not associative, so lines of floats would give neither the replies of Redis
// nor the same sum at all nodes. But Redis stores each result as text with at most 17 decimal places. So an
// increment is computed as in Redis (float.go), and the author's line records the exact difference between
// the text before and after it. Without concurrent changes the lines add up to the text that Redis has,
// and with them to the exact sum of all changes that clients were shown.
//
// A line has such an amount beside its integer, and is merged, folded and removed as a whole (counter.go).

import (
	"math/big"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/clock"
)

const decimalPlaces, unitsPerOne = 17, 1e17

// decimal is an exact and immutable number. The zero decimal is the only form of 0.
type decimal struct{ units *big.Int }

func newDecimal(units *big.Int) decimal {
	if units.Sign() == 0 {
		return decimal{}
	}
	return decimal{units}
}

func wholeDecimal(n int64) decimal {
	return newDecimal(new(big.Int).Mul(big.NewInt(n), big.NewInt(unitsPerOne)))
}

func (d decimal) isZero() bool { return d.units == nil }

func (d decimal) plus(other decimal) decimal {
	switch {
	case other.isZero():
		return d
	case d.isZero():
		return other
	}
	return newDecimal(new(big.Int).Add(d.units, other.units))
}

func (d decimal) minus(other decimal) decimal {
	if other.isZero() {
		return d
	}
	return d.plus(decimal{new(big.Int).Neg(other.units)})
}

func (d decimal) compare(other decimal) int {
	if difference := d.minus(other); !difference.isZero() {
		return difference.units.Sign()
	}
	return 0
}

// text has no exponent and no trailing zeros.
func (d decimal) text() []byte {
	if d.isZero() {
		return []byte("0")
	}
	digits, sign := new(big.Int).Abs(d.units).String(), ""
	if d.units.Sign() < 0 {
		sign = "-"
	}
	digits = strings.Repeat("0", max(decimalPlaces+1-len(digits), 0)) + digits
	point := len(digits) - decimalPlaces
	return []byte(sign + digits[:point] + strings.TrimRight("."+digits[point:], "0."))
}

// hasDecimals reports whether a counter has amounts that are not in the integers of its lines.
func (v *Value) hasDecimals() bool {
	return slices.ContainsFunc(v.lines, func(l line) bool { return !l.decimal.isZero() })
}

func decimalSum(lines []line) (sum decimal) {
	for _, l := range lines {
		sum = sum.plus(wholeDecimal(l.sum)).plus(l.decimal)
	}
	return sum
}

// Float returns a string or counter as in ParseFloat, and 0 for a key that does not exist.
func (v *Value) Float() *big.Float {
	if !v.Exists() {
		return newFloat()
	}
	return ParseFloat(v.Text())
}

// CountTo increments a key with a finite Float, so that it shows a sum from AddFloats.
func (v *Value) CountTo(by Author, sum *big.Float) {
	after := decimalOf(sum)
	if by == (Author{}) { // nothing will be merged
		*v = Value{Kind: String, text: after.text(), Expires: v.RemainingExpiry()}
		return
	}
	if v.stampIfNew(by.Stamp); !v.Exists() {
		v.beginGeneration(by, Counter)
	}
	v.Kind, v.lines, v.text = Counter, v.asLines(), nil
	change := after.minus(decimalSum(v.lines))
	l := v.addToLine(by, 0)
	l.decimal = l.decimal.plus(change)
	v.foldOldLines(by.Horizon)
}

// isFloatString reports whether the value is a string from which INCRBYFLOAT can count.
func (v *Value) isFloatString() bool {
	const firstBytes = "+-.0123456789"
	if v.Kind != String || len(v.text) == 0 || strings.IndexByte(firstBytes, v.text[0]) < 0 {
		return false
	}
	f := ParseFloat(v.text)
	return f != nil && !f.IsInf()
}

func decimalSetLine(stamp clock.Timestamp, d decimal) line {
	l := setLine(stamp, 0)
	l.decimal = d
	return l
}

// withFloatsAsCounters returns the siblings with a string such as "1.5" as a counter, if it would otherwise
// lose against one with decimals. Beside any other counter it stays a string, as in earlier releases.
func withFloatsAsCounters(siblings []Value) []Value {
	for i, s := range siblings {
		isLater := func(c Value) bool { return c.Created >= s.Created && c.hasDecimals() }
		if s.mergesAs() == String && slices.ContainsFunc(siblings, isLater) && s.isFloatString() {
			siblings = slices.Clone(siblings)
			siblings[i].Kind, siblings[i].lines, siblings[i].text = Counter, s.asLines(), nil
		}
	}
	return siblings
}
