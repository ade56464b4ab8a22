package clock

import (
	"math"
	"strconv"
	"time"
)

// logicalBits is the number of low bits that count events within one millisecond.
const logicalBits = 16

// MaxTimestamp is the greatest Timestamp.
const MaxTimestamp Timestamp = math.MaxUint64

// Timestamp is hybrid logical time: Unix milliseconds in the high 48 bits and a logical counter in
// the low 16. See Kulkarni, Demirbas, Madappa, Avva and Leone, "Logical Physical Clocks" (OPODIS
// 2014). It is information for people, expiry and handlers; it never decides which versions survive
// a merge.
type Timestamp uint64

// TimestampOf returns the first Timestamp in the millisecond of t, clamped to the representable
// range.
func TimestampOf(t time.Time) Timestamp {
	ms := min(max(t.UnixMilli(), 0), math.MaxInt64>>(logicalBits-1))
	return Timestamp(ms) << logicalBits
}

// Time returns the physical part of the timestamp, in UTC.
func (t Timestamp) Time() time.Time {
	return time.UnixMilli(int64(t >> logicalBits)).UTC()
}

// String formats the time as RFC 3339 with milliseconds, followed by the logical counter unless
// that is zero: "2026-01-02T03:04:05.006Z+7".
func (t Timestamp) String() string {
	s := t.Time().Format("2006-01-02T15:04:05.000Z07:00")
	if logical := uint64(t) & (1<<logicalBits - 1); logical != 0 {
		s += "+" + strconv.FormatUint(logical, 10)
	}
	return s
}

// next returns t+1, saturating at MaxTimestamp.
func (t Timestamp) next() Timestamp {
	if t == MaxTimestamp {
		return t
	}
	return t + 1
}

// plus returns t+d, saturating at MaxTimestamp.
func (t Timestamp) plus(d time.Duration) Timestamp {
	by := Timestamp(d.Milliseconds()) << logicalBits
	if t > MaxTimestamp-by {
		return MaxTimestamp
	}
	return t + by
}
