package sim

import (
	"fmt"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
)

// errDiskFull is what a write fails with when the disk has run out of room without a warning.
// To clients the node is closed until it has opened its store again.
var errDiskFull = fmt.Errorf("no space left: %w", kv.ErrClosed)

// fillDisk makes the writes of one node fail for a while, or those of all. Clients keep writing and
// deleting meanwhile. A node that sees the lack of room in time waits for it, which is HungDisk.
func (t *troubles) fillDisk(victim *node, lasts time.Duration) {
	isEverywhere := t.w.chance(0.3)
	for _, n := range t.w.nodes {
		if n == victim || isEverywhere {
			n.disc.fullUntil = t.w.now + lasts
		}
	}
}

// failWrite fails the write that is under way if the disk is full, and reports whether it has. The
// node then opens its store again, which has all of the failed batch or none of it.
func (p *process) failWrite() bool {
	n, w := p.n, p.n.w
	if w.now >= n.disc.fullUntil {
		return false
	}
	w.counts["write to a full disk"]++
	p.tell(strong.Written{Err: errDiskFull})
	w.after(w.upTo(time.Second), func() {
		if p.isUp {
			n.crash()
			n.start()
		}
	})
	return true
}
