package signup

import (
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/users/quota"
)

// Without a fixed share, new accounts stop growing when a room is much fuller than its baseline. Established accounts grow
// freely up to quota.TightPercent, so on an empty node they keep about as much room as the new ones can take.
const (
	minBaselinePercent = 25
	// From tightMargin percent above the baseline only small new accounts can grow, and from closedMargin none.
	tightMargin, closedMargin = 8, 15
)

// Baseline estimates how full a room would be without new accounts. It follows the room down at once, and up by
// closedMargin in the time for which an account is new. Subtracting what those accounts have would not do, because they also
// leave what no ledger counts, such as the receipts of devices.
//
// The zero Baseline is ready, and safe for concurrent use.
type Baseline struct {
	mu      sync.Mutex // guards the fields below
	percent float64
	updated time.Time
}

// Allowance returns the size to which a new account may grow in a room. Its first call asks taken for the bytes of all
// new accounts, so that a restart gives them no further room.
func (b *Baseline) Allowance(room quota.Room, now time.Time, period time.Duration, taken func() int64) int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.updated.IsZero() {
		b.percent = float64(quota.Room{Used: room.Used - taken(), Capacity: room.Capacity}.Percent())
		b.updated = now
	}
	if elapsed := now.Sub(b.updated); elapsed > 0 {
		b.percent += closedMargin * elapsed.Seconds() / period.Seconds()
		b.updated = now
	}
	b.percent = max(min(b.percent, float64(room.Percent())), minBaselinePercent)
	return room.AllowanceBetween(int64(b.percent)+tightMargin, int64(b.percent)+closedMargin)
}
