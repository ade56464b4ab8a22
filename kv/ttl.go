package kv

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/units"
)

// Bounds of a time to live.
const (
	MinTTL = time.Millisecond
	MaxTTL = 100 * 365 * day
	// Forever, passed to WithTTL, makes a key persistent even if its table has a time to live.
	Forever time.Duration = math.MaxInt64
)

const day = units.Day

// TTL is a time to live as text: a number of seconds ("90"), a duration with units ("1h30m", "7d"),
// or NoTTL.
type TTL string

// NoTTL means that keys do not expire.
const NoTTL TTL = "none"

// TTLOf formats a duration in the canonical form that table options use.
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

// Duration parses the time to live. NoTTL and the empty TTL are Forever. The error wraps ErrBadTTL.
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

// parseTime parses a duration. A number without a unit means seconds.
func parseTime(text string) (d time.Duration, ok bool) {
	if strings.Trim(text, "0123456789.") == "" {
		text += "s"
	}
	d, err := units.ParseDuration(text)
	return d, err == nil
}
