// Package increments adds up concurrent increments in a table without a handler.
//
// The value of such a key is a decimal number, and that is not enough for a merge: 105 and 107 do not show what each side
// has added, and a common ancestor is not always known. So a version that an increment has written also carries its
// counts, which clients never see. They are a PN-counter in the format of package counter: the put from which counting
// started, if there was one, and what each incarnation of a node has added since.
//
// Siblings merge if all of them have counts with the same start. That merge is idempotent, so it stays exact through any
// number of network splits. All other siblings are an ordinary conflict, as when one side has put a new number.
package increments

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv/counter"
)

// MaxBytes bounds the counts of a version. That is about 180 incarnations whose lines cannot be folded yet.
const MaxBytes = 8 << 10

const startPrefix = "@set."

// Version is a value of a key.
type Version struct {
	Value []byte
	// Counts is empty unless an increment has written the version.
	Counts string
	// Expires is in Unix milliseconds, or 0 for never.
	Expires int64
}

// Merge returns the counts of all versions together, and their sum. It reports false if they are a conflict.
func Merge(versions []Version) (merged counter.Counter, sum int64, ok bool) {
	all := make([]counter.Counter, len(versions))
	var lastBegin int64
	for i, v := range versions {
		if all[i], ok = v.parse(); !ok {
			return nil, 0, false
		}
		lastBegin = max(lastBegin, beginOf(all[i]))
	}
	var current []counter.Counter
	var counts []string
	for i, v := range versions {
		// A rate limit's key expires during a split, and one side starts it again. The other side's count is of the old period.
		if isOfEarlierPeriod := v.Expires != 0 && v.Expires < lastBegin; !isOfEarlierPeriod {
			current = append(current, all[i])
			counts = append(counts, v.Counts)
		}
	}
	if len(counts) == 0 || slices.ContainsFunc(counts, func(c string) bool { return !HaveSameStart(c, counts[0]) }) {
		return nil, 0, false
	}
	merged = counter.Merge(current)
	sum, err := merged.Number()
	return merged, sum, err == nil
}

// HaveSameStart reports whether two versions have counts, and have both counted from the same put, or from an absent key.
func HaveSameStart(a, b string) bool { return a != "" && b != "" && startOf(a) == startOf(b) }

// startOf returns the line of the put, which sorts last, or "".
func startOf(counts string) string {
	_, line, _ := strings.Cut(counts, startPrefix)
	return line
}

// parse returns the counts, provided that they add up to the value.
func (v Version) parse() (counter.Counter, bool) {
	if v.Counts == "" {
		return nil, false
	}
	c, badCounts := counter.Parse([]byte(v.Counts), 0)
	sum, badSum := c.Number()
	value, isNumber := counter.Plain(v.Value)
	return c, badCounts == nil && badSum == nil && isNumber && sum == value
}

// beginOf returns the time of the oldest line, in Unix milliseconds.
func beginOf(c counter.Counter) int64 {
	first := uint64(math.MaxUint64)
	for name := range c {
		digits, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(strings.TrimPrefix(name, "@"), "set."), "old."), ".")
		stamp, _ := strconv.ParseUint(digits, 16, 64) // only nodes write counts
		first = min(first, stamp)
	}
	return clock.Timestamp(first).Time().UnixMilli()
}
