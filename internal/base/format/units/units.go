// Package units parses durations and sizes as people write them, so that flags, variables, files and
// query parameters all accept the same spellings.
package units

import (
	"errors"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"
)

// Day is 24 hours: a duration knows nothing of calendars or daylight saving time.
const Day = 24 * time.Hour

// The messages of these errors continue a sentence that begins with the text that was parsed.
var (
	errDuration  = errors.New("is not a duration: write it like 500ms, 30s, 1h30m or 7d")
	errSize      = errors.New("is not a size: write it like 4096, 64MB or 1.5GiB")
	errAmbiguous = errors.New("is ambiguous: write kB, MB or GB for powers of 1000, or KiB, MiB or GiB for powers of 1024")
)

// ParseDuration accepts what time.ParseDuration does, and weeks and days in front of that: 2w,
// 1.5d, 1d12h.
func ParseDuration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	rest, isNegative := strings.CutPrefix(text, "-")
	total := new(big.Rat)
	for _, unit := range []struct {
		suffix string
		length time.Duration
	}{{"w", 7 * Day}, {"d", Day}} {
		number, after, _ := strings.Cut(rest, unit.suffix)
		if n, ok := scale(number, int64(unit.length)); ok && number != rest {
			total, rest = total.Add(total, n), after
		}
	}
	if rest != "" || strings.TrimPrefix(text, "-") == "" {
		d, err := time.ParseDuration(rest)
		if err != nil || d < 0 {
			return 0, errDuration
		}
		total.Add(total, big.NewRat(int64(d), 1))
	}
	n, ok := floor(total)
	if !ok {
		return 0, errDuration
	}
	if isNegative {
		n = -n
	}
	return time.Duration(n), nil
}

// ParseBytes accepts a whole number of bytes, or a number and a unit in any letter case: kB, MB, GB
// and TB are powers of 1000, and KiB, MiB, GiB and TiB powers of 1024. A bare K, M, G or T is
// refused, because other tools disagree on its meaning. The result is never negative.
func ParseBytes(text string) (int64, error) {
	unit := strings.TrimLeft(text, "0123456789.")
	number := text[:len(text)-len(unit)]
	factor, err := factorOf(strings.ToLower(strings.TrimPrefix(unit, " ")))
	if err != nil {
		return 0, err
	}
	size, ok := scale(number, factor)
	if !ok || factor == 1 && strings.Contains(number, ".") {
		return 0, errSize
	}
	n, ok := floor(size)
	if !ok {
		return 0, errSize
	}
	return n, nil
}

// FormatBytes is the inverse of ParseBytes. It uses the largest unit that divides the size, as in "16MiB". To round
// a size for people, use humanize.IBytes.
func FormatBytes(bytes int64) string {
	for _, unit := range []struct {
		name  string
		bytes int64
	}{{"GiB", 1 << 30}, {"GB", 1e9}, {"MiB", 1 << 20}, {"MB", 1e6}, {"KiB", 1 << 10}, {"kB", 1e3}} {
		if bytes > 0 && bytes%unit.bytes == 0 {
			return strconv.FormatInt(bytes/unit.bytes, 10) + unit.name
		}
	}
	return strconv.FormatInt(bytes, 10)
}

func factorOf(unit string) (int64, error) {
	if unit == "" || unit == "b" {
		return 1, nil
	}
	switch power := strings.IndexByte("kmgt", unit[0]) + 1; {
	case power == 0:
		return 0, errSize
	case unit[1:] == "":
		return 0, errAmbiguous
	case unit[1:] == "b":
		return int64(math.Pow10(3 * power)), nil
	case unit[1:] == "ib", unit[1:] == "i":
		return 1 << (10 * power), nil
	default:
		return 0, errSize
	}
}

// scale multiplies an unsigned decimal number without rounding.
func scale(number string, factor int64) (*big.Rat, bool) {
	const maxDigits = 32
	if len(number) > maxDigits || strings.Trim(number, "0123456789.") != "" {
		return nil, false
	}
	n, ok := new(big.Rat).SetString(number)
	if !ok {
		return nil, false
	}
	return n.Mul(n, big.NewRat(factor, 1)), true
}

func floor(r *big.Rat) (n int64, fits bool) {
	whole := new(big.Int).Quo(r.Num(), r.Denom())
	return whole.Int64(), whole.IsInt64()
}
