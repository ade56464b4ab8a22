package signup

import (
	"math"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/users/quota"
)

const (
	// The last quarter of the share is for accounts that have at most the share divided by smallDivisor. It takes 256 to fill it.
	smallDivisor = 1024
	// A measurement is used for minInterval, and for intervalFactor times as long as it took.
	minInterval, intervalFactor = 250 * time.Millisecond, 50
)

// Allowance returns the size to which a new account may grow, if all of them together have taken some bytes of a room.
func (n *NewAccounts) Allowance(room quota.Room, taken int64) int64 {
	share := room.Capacity / 100 * int64(n.Percent)
	switch {
	case room.Capacity <= 0:
		return math.MaxInt64
	case room.Percent() >= quota.WarningPercent:
		// Accounts also leave what no ledger counts, such as the receipts of devices and the rows of members. That
		// must not fill the node to where established users stop growing.
		return 0
	case taken > share:
		return 0
	case taken > share/4*3:
		return share / smallDivisor
	}
	return math.MaxInt64
}

// Total estimates what the new accounts of one issuer keep. It is the last measurement, plus this node's writes since
// then. The zero Total is ready, and safe for concurrent use.
type Total struct {
	measuring sync.Mutex // guards due; taken before mu
	due       time.Time

	mu                          sync.Mutex // guards the fields below
	measured, reserved, written quota.Size
}

// Reserve changes what the writes in progress are about to add.
func (t *Total) Reserve(change quota.Size) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.reserved = t.reserved.Plus(change)
}

// AddWritten counts a finished write until the next measurement.
func (t *Total) AddWritten(size quota.Size) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.written = t.written.Plus(size)
}

// Size returns the estimate, and calls measure first if that is due.
func (t *Total) Size(measure func() quota.Size) quota.Size {
	t.maybeMeasure(measure)
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.measured.Plus(t.reserved).Plus(t.written)
}

func (t *Total) maybeMeasure(measure func() quota.Size) {
	t.measuring.Lock()
	defer t.measuring.Unlock()
	began := time.Now()
	if began.Before(t.due) {
		return
	}
	t.mu.Lock()
	included := t.written // a write that ends during the measurement may count twice, but is never missed
	t.mu.Unlock()

	size := measure()
	t.due = began.Add(max(minInterval, intervalFactor*time.Since(began)))

	t.mu.Lock()
	defer t.mu.Unlock()
	t.measured = size
	t.written = t.written.Minus(included)
}
