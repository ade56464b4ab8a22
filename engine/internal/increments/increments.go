// Package increments adds up concurrent increments in a table without a handler that can add.
//
// The value of such a key is a decimal number, and that is not enough for a merge: 105 and 107 do not show what each side
// has added, and a common ancestor is not always known. So a version that an increment has written also carries its
// counts, which clients never see. They are a PN-counter in the format of package counter: the put from which counting
// started, if there was one, and what each incarnation of a node has added since.
//
// Siblings merge if all of them have counts with the same start. That merge is idempotent, so it stays exact through any
// number of network splits. All other siblings are an ordinary conflict, as when one side has put a new number.
//
// A delete removes what its node has seen. Its tombstone keeps the counts, and the next increment continues them with
// a note of what was removed. So if one side deletes 100 and adds 3 while the other adds 5, the sum is 108 - 100. Without
// the 3 it is 105 - 100, since the tombstone merges as the number 0. A put keeps no counts, so it conflicts with the
// counts that began before it, also once it has been deleted.
package increments

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/counter"
)

// MaxBytes bounds the counts of a version. That is about 180 incarnations whose lines cannot be folded yet.
const MaxBytes = 8 << 10

const (
	startPrefix = "@set."
	// removedPrefix begins the line between the lines of Counts.Added and those of Counts.Removed.
	removedPrefix = "removed "
)

// Counts are those of a version or a tombstone.
type Counts struct {
	Added counter.Counter
	// Removed is what Added had at the last delete. It is empty if there was none.
	Removed counter.Counter
	// Resumed is the time of the first increment after that delete, or 0.
	Resumed clock.Timestamp
}

// Version is a value of a key.
type Version struct {
	Value []byte
	// Counts is empty unless an increment has written the version.
	Counts string
	// Expires is in Unix milliseconds, or 0 for never.
	Expires int64
}

// Merge returns the counts of all versions together, and their sum. It reports false if they are a conflict.
func Merge(versions []Version) (merged Counts, sum int64, ok bool) {
	all := make([]Counts, len(versions))
	var lastBegin int64
	for i, v := range versions {
		if all[i], ok = v.parse(); !ok {
			return Counts{}, 0, false
		}
		lastBegin = max(lastBegin, beginOf(all[i]).Time().UnixMilli())
	}
	var added, removed []counter.Counter
	var current []Counts
	for i, v := range versions {
		// A rate limit's key expires during a split, and one side starts it again. The other side's count is of the old period.
		if isOfEarlierPeriod := v.Expires != 0 && v.Expires < lastBegin; isOfEarlierPeriod {
			continue
		}
		added, removed = append(added, all[i].Added), append(removed, all[i].Removed)
		current = append(current, all[i])
		merged.Resumed = max(merged.Resumed, all[i].Resumed)
	}
	if len(added) == 0 || hasOverwrittenCounts(current) || !alignStarts(added, removed) {
		return Counts{}, 0, false
	}
	merged.Added, merged.Removed = counter.Merge(added), counter.Merge(removed)
	sum, ok = merged.Sum()
	return merged, sum, ok
}

// hasOverwrittenCounts reports whether one version has counted from a put, and another from before it. One side replaces
// a count of 100 by 0, deletes that and adds 3. Nothing shows how much of the other side's 105 it has removed.
func hasOverwrittenCounts(all []Counts) bool {
	return slices.ContainsFunc(all, func(c Counts) bool {
		put := startIn(c.Added)
		return put != start{} && slices.ContainsFunc(all, func(o Counts) bool {
			return startIn(o.Added) != put && beginOf(o) < stampOf(put.name)
		})
	})
}

// alignStarts reports whether the counts of some versions have the same start. If they differ, it drops those that were
// deleted: after "put 0", a delete and an increment, a side has counted from an absent key.
func alignStarts(added, removed []counter.Counter) bool {
	first := startIn(added[0])
	if !slices.ContainsFunc(added, func(c counter.Counter) bool { return startIn(c) != first }) {
		return true
	}
	for _, r := range removed {
		deleted := startIn(r)
		for _, c := range slices.Concat(added, removed) {
			if startIn(c) == deleted {
				delete(c, deleted.name)
			}
		}
	}
	return !slices.ContainsFunc(added, func(c counter.Counter) bool { return startIn(c) != start{} })
}

// start is the line of a put. Its name is not enough, since two puts can have the same timestamp.
type start struct {
	name string
	line counter.Line
}

func startIn(c counter.Counter) start {
	for name, line := range c {
		if strings.HasPrefix(name, startPrefix) {
			return start{name, line}
		}
	}
	return start{}
}

// Deleted returns the counts of a tombstone that replaces c.
func (c Counts) Deleted() Counts { return Counts{Added: c.Added, Removed: maps.Clone(c.Added)} }

// Sum reports false if a total does not fit into 64 bits.
func (c Counts) Sum() (sum int64, ok bool) {
	added, badAdded := c.Added.Number()
	removed, badRemoved := c.Removed.Number()
	sum = added - removed
	hasOverflowed := (sum < added) != (removed > 0)
	return sum, badAdded == nil && badRemoved == nil && !hasOverflowed
}

// Bytes encodes the counts.
func (c Counts) Bytes() []byte {
	if len(c.Removed) == 0 {
		return c.Added.Bytes()
	}
	return fmt.Appendf(c.Added.Bytes(), "%s%x\n%s", removedPrefix, uint64(c.Resumed), c.Removed.Bytes())
}

// HaveSameStart reports whether two versions have counts, and have both counted from the same put, or from an absent
// or deleted key.
func HaveSameStart(a, b string) bool {
	isFromZero := func(counts string) bool { return strings.Count(counts, startPrefix) != 1 } // a deleted put is listed twice
	if a == "" || b == "" {
		return false
	}
	areBothFromZero := isFromZero(a) && isFromZero(b)
	return areBothFromZero || startOf(a) == startOf(b)
}

// startOf returns the line of the put, or "".
func startOf(counts string) string {
	_, rest, _ := strings.Cut(counts, startPrefix)
	line, _, _ := strings.Cut(rest, "\n")
	return line
}

// parse returns the counts, provided that they add up to the value.
func (v Version) parse() (c Counts, ok bool) {
	if v.Counts == "" {
		return Counts{}, false
	}
	added, rest, _ := strings.Cut(v.Counts, removedPrefix)
	digits, removed, _ := strings.Cut(rest, "\n")
	resumed, _ := strconv.ParseUint(digits, 16, 64) // there are no digits unless the key was deleted
	c.Resumed = clock.Timestamp(resumed)
	var badAdded, badRemoved error
	c.Added, badAdded = counter.Parse([]byte(added), 0)
	c.Removed, badRemoved = counter.Parse([]byte(removed), 0)
	sum, hasSum := c.Sum()
	value, isNumber := counter.Plain(v.Value)
	isWellFormed := badAdded == nil && badRemoved == nil
	addsUpToValue := hasSum && isNumber && sum == value
	return c, isWellFormed && addsUpToValue
}

// beginOf returns when the key was last created.
func beginOf(c Counts) clock.Timestamp {
	if c.Resumed != 0 {
		return c.Resumed
	}
	first := clock.Timestamp(math.MaxUint64)
	for name := range c.Added {
		first = min(first, stampOf(name))
	}
	return first
}

// stampOf returns when a line was first written.
func stampOf(name string) clock.Timestamp {
	digits, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(strings.TrimPrefix(name, "@"), "set."), "old."), ".")
	stamp, _ := strconv.ParseUint(digits, 16, 64) // only nodes write counts
	return clock.Timestamp(stamp)
}
