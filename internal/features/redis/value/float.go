package value

// Floating-point numbers as Redis has them on x86-64: C's long double, with a mantissa of 64 bits, read
// by strtold and printed with 17 decimal places.

import (
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

const (
	mantissaBits = 64
	// A number overflows if its binary exponent is above maxExponent, and rounds to zero below minExponent.
	minExponent, maxExponent = -16445, 16384
	// MaxFloatBytes is the length of the longest number that Redis reads.
	MaxFloatBytes = 5119
)

// These match the sign, the digits before and after the point, and the exponent.
var (
	decimalFloat = regexp.MustCompile(`^([+-]?)(\d*)(?:\.(\d*))?(?:[eE]([+-]?\d+))?$`)
	hexFloat     = regexp.MustCompile(`^([+-]?)0[xX]([[:xdigit:]]*)(?:\.([[:xdigit:]]*))?(?:[pP]([+-]?\d+))?$`)
	infinity     = regexp.MustCompile(`^[+-]?(?i:inf|infinity)$`)
)

// ParseFloat returns the nearest long double, which may be infinite. It returns nil for NaN, for a number
// that is out of range, and for any other text.
func ParseFloat(text []byte) *big.Float {
	if len(text) > MaxFloatBytes {
		return nil
	}
	if m := decimalFloat.FindStringSubmatch(string(text)); m != nil {
		return scale(m[1]+m[2]+m[3], 10, exponentOf(m[4])-len(m[3]))
	}
	if m := hexFloat.FindStringSubmatch(string(text)); m != nil {
		return scale(m[1]+m[2]+m[3], 16, exponentOf(m[4])-4*len(m[3]))
	}
	if infinity.Match(text) {
		return newFloat().SetInf(text[0] == '-')
	}
	return nil
}

// exponentOf returns 0 for no text, and limits an exponent that no mantissa can make up for.
func exponentOf(text string) int {
	const limit = 1 << 20
	n, _ := strconv.Atoi(text) // the nearest int if it overflows
	return min(max(n, -limit), limit)
}

// scale multiplies digits by a power of ten, or by a power of two if they are hexadecimal, and rounds once.
func scale(digits string, base, exponent int) *big.Float {
	mantissa, ok := new(big.Int).SetString(digits, base)
	if !ok {
		return nil
	}
	f, exact := newFloat(), new(big.Float).SetInt(mantissa)
	switch {
	case mantissa.Sign() == 0:
		return f
	case base == 16:
		f.SetMantExp(f.Set(exact), exponent)
	case max(exponent, -exponent) > 2*MaxFloatBytes:
		return nil
	case exponent < 0:
		f.Quo(exact, new(big.Float).SetInt(powerOfTen(-exponent)))
	default:
		f.Mul(exact, new(big.Float).SetInt(powerOfTen(exponent)))
	}
	if e := f.MantExp(nil); e > maxExponent || e < minExponent || e == minExponent && f.MinPrec() == 1 { // the last is a tie
		return nil
	}
	return f
}

// AddFloats returns the rounded sum, or nil if it is not finite.
func AddFloats(a, b *big.Float) *big.Float {
	if a.IsInf() || b.IsInf() {
		return nil
	}
	if sum := newFloat().Add(a, b); sum.MantExp(nil) <= maxExponent {
		return sum
	}
	return nil
}

func newFloat() *big.Float { return new(big.Float).SetPrec(mantissaBits) }

func powerOfTen(n int) *big.Int { return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n)), nil) }

// decimalOf rounds a finite number as Redis does when it prints it.
func decimalOf(f *big.Float) decimal {
	if f.MantExp(nil) < -mantissaBits { // it rounds to zero, and has thousands of digits
		return decimal{}
	}
	units, _ := new(big.Int).SetString(strings.Replace(f.Text('f', decimalPlaces), ".", "", 1), 10)
	return newDecimal(units)
}
