package userlimit

import "time"

const (
	// A prefix is measured once this node has changed its limit divided by unmeasuredShare.
	unmeasuredShare = 16
	// minMeasureInterval is how long a measurement justifies refusals. Other nodes may have deleted keys since.
	minMeasureInterval = time.Second
)

// Storage estimates the bytes under key prefixes. The zero Storage is ready, and safe for concurrent use.
type Storage struct{ table[*stored] }

// Prefix is the part of a table that one limit applies to.
type Prefix struct{ Table, Prefix string }

func (p Prefix) name() string { return p.Table + ":" + p.Prefix }

type stored struct {
	// bytes is the last measurement, or 0, plus the changes since. unmeasured adds up the sizes of those changes,
	// including the negative ones: two concurrent deletes of one key both claim to have freed it.
	bytes, unmeasured int64
	// reserved is the growth of the writes in progress.
	reserved           int64
	measuredAt, usedAt time.Time
}

func newStored() *stored { return &stored{} }

func (s *stored) isInUse() bool { return s.reserved > 0 }

// isStale is true only after a day, because a user gets the unmeasured share again once the prefix is forgotten.
func (s *stored) isStale(now time.Time) bool { return now.Sub(s.usedAt) >= day }

// NeedsMeasuring reports whether the estimate is too uncertain to decide about a write that adds growth.
func (st *Storage) NeedsMeasuring(p Prefix, growth, limit int64) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	s := st.findLocked(p.name(), newStored)
	if s.bytes+s.reserved+growth > limit {
		return time.Since(s.measuredAt) >= minMeasureInterval
	}
	return s.unmeasured+s.reserved+growth > limit/unmeasuredShare && (s.unmeasured > 0 || time.Since(s.measuredAt) >= minMeasureInterval)
}

// SetMeasured replaces the estimate.
func (st *Storage) SetMeasured(p Prefix, bytes int64) {
	st.mu.Lock()
	defer st.mu.Unlock()
	s, now := st.findLocked(p.name(), newStored), time.Now()
	s.bytes, s.unmeasured, s.measuredAt, s.usedAt = bytes, 0, now, now
}

// Reserve counts the growth of a write until Finish, unless it does not fit. It also returns the bytes in use before.
// A write that adds nothing always fits.
func (st *Storage) Reserve(p Prefix, growth, limit int64) (used int64, fits bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	s := st.findLocked(p.name(), newStored)
	used, s.usedAt = s.bytes+s.reserved, time.Now()
	if growth > 0 && used+growth > limit {
		return used, false
	}
	s.reserved += growth
	return used, true
}

// Finish replaces a reservation by the change that its write has made, which may be negative.
func (st *Storage) Finish(p Prefix, reserved, change int64) {
	st.mu.Lock()
	defer st.mu.Unlock()
	s := st.findLocked(p.name(), newStored)
	s.reserved, s.bytes, s.usedAt = max(s.reserved-reserved, 0), max(s.bytes+change, 0), time.Now()
	s.unmeasured += max(change, -change)
}
