package kv

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/units"
)

// Bounds of a time to live.
const (
	MinTTL = time.Millisecond
	MaxTTL = 100 * 365 * day
	// Forever, given to WithTTL, lets a key stay whatever its table says.
	Forever time.Duration = math.MaxInt64
)

const day = units.Day

// TTL is a time to live as people write it: seconds, "90"; a time with units, "1h30m" or "7d"; or
// NoTTL.
type TTL string

// NoTTL lets keys stay for good.
const NoTTL TTL = "none"

// TTLOf writes a time to live in the one way in which tables have it.
func TTLOf(d time.Duration) TTL {
	if d == Forever {
		return NoTTL
	}
	if d%day == 0 {
		return TTL(strconv.Itoa(int(d/day)) + "d")
	}
	text := strings.Replace(d.String(), "m0s", "m", 1)
	return TTL(strings.Replace(text, "h0m", "h", 1))
}

// Duration is the time; Forever for NoTTL and for the empty TTL. The error is ErrBadTTL.
func (t TTL) Duration() (time.Duration, error) {
	if t == "" || t == NoTTL {
		return Forever, nil
	}
	d, ok := parseTime(string(t))
	if !ok || d < MinTTL || d > MaxTTL {
		return 0, fmt.Errorf("%w, not %.40q", ErrBadTTL, string(t))
	}
	return d, nil
}

// parseTime reads a duration, or seconds without a unit.
func parseTime(text string) (d time.Duration, ok bool) {
	if strings.Trim(text, "0123456789.") == "" {
		text += "s"
	}
	d, err := units.ParseDuration(text)
	return d, err == nil
}
