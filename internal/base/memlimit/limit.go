package memlimit

import (
	"math"
	"sync"
	"sync/atomic"
)

const (
	// MinBytes is the smallest limit that a user may set.
	MinBytes = 256 << 20
	// fullSizeBytes is the limit from which all budgets fit at their full size, beside the data.
	fullSizeBytes = 8 << 30
	// fullReserveBytes is the limit from which the reserve for replication has its full size.
	fullReserveBytes = 1 << 30
	// programBytes allows for the program's code, the runtime, and small things that nobody counts.
	programBytes = 64 << 20
)

// Limit is the memory of one node. It is safe for concurrent use.
type Limit struct {
	bytes atomic.Int64
	// data and tracked are sums of the gauges at the last Refresh. tracked includes data.
	data, tracked atomic.Int64
	reserved      atomic.Int64
	numWaiting    atomic.Int32
	numRefused    atomic.Uint64
	numDelayed    atomic.Uint64 // grows while an end user has waited longer than others would
	queue         queue
	process       Process // or nil

	// mu guards the fields below. Gauges are called without it.
	mu       sync.Mutex
	gauges   []*gauge      // replaced, never changed in place
	released chan struct{} // closed when there may be more room; nil if nobody waits
	lastTurn *turn         // nil at first
}

// New returns a limit of that many bytes. Zero means no limit.
func New(bytes int64) *Limit {
	l := new(Limit)
	l.bytes.Store(bytes)
	return l
}

// Set changes the limit. Nothing is freed by that: budgets apply when they are next consulted.
func (l *Limit) Set(bytes int64) {
	l.bytes.Store(bytes)
	l.wakeWaiters()
}

// Bytes returns the limit, or zero if there is none.
func (l *Limit) Bytes() int64 {
	if l == nil {
		return 0
	}
	return l.bytes.Load()
}

// Scale returns the budget of a cache or queue at this limit, given its full size. The result is
// at least 1. The caller must still admit one item of the largest size when it holds none.
func (l *Limit) Scale(budget int64) int64 {
	limit := l.Bytes()
	if limit == 0 || limit >= fullSizeBytes {
		return budget
	}
	return max(1, int64(float64(budget)*float64(limit)/fullSizeBytes))
}

// DataShare returns the size of the data at which writes that add data are refused.
func (l *Limit) DataShare() int64 {
	if limit := l.Bytes(); limit > 0 {
		return limit / 2
	}
	return math.MaxInt64
}

// DataShareWithReserve returns the size up to which data from other members are taken. The reserve
// is an eighth of the limit. A small node has half of that, since the program takes so much of it.
func (l *Limit) DataShareWithReserve() int64 {
	switch limit := l.Bytes(); {
	case limit == 0:
		return math.MaxInt64
	case limit < fullReserveBytes:
		return limit/2 + limit/16
	default:
		return limit/2 + limit/8
	}
}

// UncrowdedShare returns how much of a DataShare can be filled while work in progress keeps its room; see
// [Limit.IsCrowded]. From a limit of 512 MiB on, that is all of it.
func UncrowdedShare(share int64) int64 {
	limit := 2 * share
	if limit < MinBytes { // no limit, or that of a test
		return share
	}
	return min(share, limit-limit/4-limit/8-programBytes)
}
