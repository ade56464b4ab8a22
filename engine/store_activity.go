package engine

// A node may have thousands of tables, most of them idle. Locking each of their partitions at every tick would cost more
// than all other work. So a partition summarizes its replica whenever its write lock is released, and the periodic work
// reads that summary first. It skips only the partitions in which it would find nothing to do.

import (
	"math"
	"math/bits"
	"sync/atomic"

	"github.com/kvnode/kvnode/clock"
)

// tableActivity summarizes the partitions of a table. It is read without their locks.
type tableActivity struct {
	// awake has a bit for each partition that needs the ticks; see needsTicksLocked.
	awake atomic.Uint32
	// Each of these is set once any partition has had such a thing, and is never cleared.
	hasHadExpiries, hasHadConflicts, hasHadReceipts atomic.Bool
	// numKeys is by partition.
	numKeys [Partitions]atomic.Int64
}

// summarizeLocked brings the partition's share of its tableActivity up to date. It writes only what has changed, since
// the writers of all partitions share that memory.
func (p *partition) summarizeLocked() {
	a, r := p.activity, p.rep
	if a == nil {
		return
	}
	setOnce(&a.hasHadExpiries, r.HasEndings())
	setOnce(&a.hasHadConflicts, r.NumConflicts() > 0)
	setOnce(&a.hasHadReceipts, !r.Receipts().IsEmpty())
	if numKeys, n := &a.numKeys[p.id.Index], int64(r.Len()); numKeys.Load() != n {
		numKeys.Store(n)
	}
	bit := uint32(1) << p.id.Index
	switch wasAwake, isAwake := a.awake.Load()&bit != 0, p.needsTicksLocked(); {
	case isAwake && !wasAwake:
		a.awake.Or(bit)
	case wasAwake && !isAwake:
		a.awake.And(^bit)
	}
}

func setOnce(flag *atomic.Bool, isDue bool) {
	if isDue && !flag.Load() {
		flag.Store(true)
	}
}

// needsTicksLocked reports whether Core.collect or Core.countTables may have work in the partition. Whoever gives those
// more to do must add its condition here.
func (p *partition) needsTicksLocked() bool {
	r := p.rep
	if hasGarbage := r.NumUnstable() > 0 || r.NumPasts() > 0 || r.NumLone() > 0 || r.Receipts().HasDue(); hasGarbage {
		return true
	}
	hasRecords := r.Edits().Len() > 0 || r.Edits().Bytes() > 0
	lacksEditView := p.threeWay.Load() && p.withEditView != r
	return hasRecords || lacksEditView || r.HasOutdated() || r.Memory() != p.memory.counted
}

// appendAwake appends the partitions that need the ticks, in order.
func (t *table) appendAwake(parts []*partition) []*partition {
	for left := t.activity.awake.Load(); left != 0; left &= left - 1 {
		parts = append(parts, t.parts[bits.TrailingZeros32(left)])
	}
	return parts
}

func (t *table) isAwake() bool { return t.activity.awake.Load() != 0 }

func (t *table) hasHadExpiries() bool { return t.activity.hasHadExpiries.Load() }

func (t *table) hasHadReceipts() bool { return t.activity.hasHadReceipts.Load() }

func (a *tableActivity) totalKeys() (n uint64) {
	for i := range a.numKeys {
		n += uint64(a.numKeys[i].Load())
	}
	return n
}

// passTimeIfEmpty tells a partition the run time, by which it dates the versions that are overwritten from now on. It
// does so only if the partition keeps neither such versions nor IDs, and reports whether that is so.
func (p *partition) passTimeIfEmpty(now, before clock.Timestamp) (isEmpty bool) {
	p.mu.Lock()
	defer p.mu.Unlock() // not p.unlock, which costs more than all the rest and would find no change
	r := p.rep
	if r.TrailBytes() > 0 || r.Edits().IDBytes() > 0 || p.threeWay.Load() {
		return false
	}
	r.ForgetTrails(now, before, math.MaxInt64)
	r.Edits().ForgetIDs(int64(now), 0, math.MaxInt64)
	return true
}
