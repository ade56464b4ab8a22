package sim

import (
	"time"

	"github.com/kvnode/kvnode/strong/store"
)

// disk is a simulated store. A crash may lose the latest batches that were not synced.
type disk struct {
	*store.Memory
	// past holds the states that a crash may revert to, starting with the last synced one.
	past []*store.Memory
	// A write takes up to latency, and none completes before the time hung.
	latency, hung time.Duration
	// fullUntil is the time before which writes fail.
	fullUntil time.Duration
	// frozen counts the open snapshots.
	frozen int
	isCopy bool
	// mayBeAhead says that all nodes were restarted from volume snapshots, so this one may have
	// writes that the others lack.
	mayBeAhead bool
}

func (d *disk) write(b store.Batch) {
	if b.Sync {
		d.past = nil
	} else {
		d.past = append(d.past, d.Clone())
	}
	d.Write(b)
}

// synced returns the state that survives any crash.
func (d *disk) synced() *store.Memory {
	if len(d.past) > 0 {
		return d.past[0].Clone()
	}
	return d.Clone()
}

func (d *disk) crash(w *world, inFlight *store.Batch) {
	if inFlight != nil {
		d.write(store.Batch{Ops: inFlight.Ops})
	}
	if len(d.past) > 0 && w.chance(0.8) {
		d.Memory = pick(w, d.past...)
		w.counts["crash that forgot writes"]++
	}
	d.past, d.hung = nil, 0
}

func (d *disk) Freeze() store.Frozen {
	d.frozen++
	return &frozen{d.Clone(), d}
}

// frozen is a snapshot that panics if it is used after Close.
type frozen struct {
	store.Reader
	disk *disk
}

func (f *frozen) Close() {
	f.disk.frozen--
	*f = frozen{}
}
