package sim

import (
	"fmt"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
)

// errDiskFull is the error of a write to a disk that has filled up without warning. To clients, the
// node is closed until it has reopened its store.
var errDiskFull = fmt.Errorf("no space left: %w", kv.ErrClosed)

// fillDisk makes the writes of one node, or of all, fail for a while. Clients keep writing and
// deleting meanwhile. A node that notices the lack of space in time waits instead, which HungDisk
// covers.
func (t *injector) fillDisk(victim *node, duration time.Duration) {
	isEverywhere := t.w.chance(0.3)
	for _, n := range t.w.nodes {
		if n == victim || isEverywhere {
			n.disk.fullUntil = t.w.now + duration
		}
	}
}

// failWrite fails the write in flight if the disk is full, and reports whether it did. The node
// then reopens its store, which has either all of the failed batch or none of it.
func (p *process) failWrite() bool {
	n, w := p.n, p.n.w
	if w.now >= n.disk.fullUntil {
		return false
	}
	w.counts["write to a full disk"]++
	p.enqueue(strong.Written{Err: errDiskFull})
	w.after(w.upTo(time.Second), func() {
		if p.isUp {
			n.crash()
			n.start()
		}
	})
	return true
}
