package sim

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/sim/ghost"
)

// disk is what outlives a node's crashes. It implements engine.Disk.
type disk struct {
	engine.Records

	// pending is the batch that is being written, if its number is not 0.
	pending engine.Save
	// isFull says that it takes nothing; mended is since when it has everything again.
	isFull      bool
	recoveredAt time.Time
	// lacks says that it has refused something, and has nothing of what the node knows since.
	lacks bool
	// isLow says that only its reserve is left.
	isLow bool
}

var errFull = errors.New("no space left")

var _ engine.Disk = (*disk)(nil)

// Write implements engine.Disk.
func (d *disk) Write(changes []engine.DiskChange) error {
	return d.write(d.Records, changes)
}

func (d *disk) write(on engine.Records, changes []engine.DiskChange) error {
	if d.isFull {
		d.lacks = true
		return errFull
	}
	return on.Write(changes)
}

// spare is what takes the place of what is on a disc. It implements engine.Spare.
type spare struct {
	engine.Records

	disk *disk
	w    *world
}

// Write implements engine.Disk.
func (s spare) Write(changes []engine.DiskChange) error {
	return s.disk.write(s.Records, changes)
}

// Install implements engine.Spare.
func (s spare) Install() error {
	s.w.counts[CountDiskReplaced]++
	s.disk.Records, s.disk.lacks, s.disk.recoveredAt = s.Records, false, s.w.now
	return nil
}

// maxDiskLatency is how long a batch takes at most.
const maxDiskLatency = 30 * time.Millisecond

// save writes a batch, which takes its time.
func (n *node) save(e engine.Save) {
	n.w.counts[CountSaved]++
	n.disk.pending = e
	generation := n.generation
	n.w.after(n.w.upTo(maxDiskLatency), func() {
		if n.generation == generation {
			number, err := n.finishSave()
			n.inbox = append(n.inbox, engine.Saved{Number: number, Err: err})
			n.wake(0)
		}
	})
}

// finishSave writes the batch that is under way, if there is one.
func (n *node) finishSave() (number uint64, err error) {
	if n.disk == nil || n.disk.pending.Number == 0 {
		return 0, nil
	}
	e := n.disk.pending
	n.disk.pending = engine.Save{}
	return e.Number, e.Write()
}

// reopen reads what the node's disc has; nil when that is nothing. A batch that was under way when the node went down is there or not.
func (n *node) reopen() *engine.CarriedState {
	if n.disk == nil {
		return nil
	}
	if n.w.chance(0.5) {
		_, _ = n.finishSave() // nobody is told
	}
	n.disk.pending, n.disk.lacks = engine.Save{}, n.disk.isFull
	carried, damage, err := engine.Reopen(n.disk)
	if err != nil || damage != nil {
		n.w.fail("%s reads its disc: %w, damage %w", n.name, err, damage)
	}
	if carried != nil {
		n.w.counts[CountReopened]++
	}
	return carried
}

// startEmpty sets aside what the node's disc has: the others have forgotten what it has missed.
func (n *node) startEmpty() {
	n.w.counts[CountEmptied]++
	n.takeDown()
	n.disk = n.w.disk()
	n.comeBack(50*time.Millisecond, nil)
}

// resetToDisk makes the oracle know no more of a node than its disc has. What was acknowledged at the node itself must be there.
func (n *node) resetToDisk() {
	n.purged = nil
	n.known, n.epochs = map[storyID]ghost.Set{}, map[string]uint64{}
	for e, holders := range n.w.holders {
		n.w.holders[e] = slices.DeleteFunc(holders, func(h holder) bool { return h.name == n.name && !h.isAuthor })
	}
}

// disk returns what a new node writes on, or nil.
func (w *world) disk() *disk {
	if !w.options.Discs {
		return nil
	}
	return &disk{Records: engine.Records{}}
}

// storage is where tables are kept.
func (w *world) storage() engine.Storage {
	if w.options.Discs {
		return engine.OnDisk
	}
	return ""
}

// drawFull draws how often discs are full. It has a source of its own, as drawStandalones.
func drawFull(o Options) time.Duration {
	from := rand.New(rand.NewPCG(o.Seed, 0x66756c6c))
	every := []time.Duration{0, 0, 0, 6 * time.Second}[from.IntN(4)]
	if !o.Discs || !o.Faults.Has(Crash) {
		return 0
	}
	return every
}

// fillDisk fills the disk of one node, or leaves many short of room.
func (h *history) fillDisk() {
	if h.chance(0.4) {
		h.runLow()
		return
	}
	h.fillDiskOf(h.anyNode())
}

// fillDiskOf lets a node's disc take nothing for a while. The node goes on without it, and the others' writes too.
func (h *history) fillDiskOf(n *node) {
	if n.disk == nil || n.disk.isFull {
		return
	}
	h.counts[CountDiskFull]++
	h.note("the disc of %s is full", n.name)
	full := n.disk
	full.isFull = true
	h.after(h.about(3*time.Second), func() {
		h.note("the disc of %s has room again", n.name)
		full.isFull, full.recoveredAt = false, h.now
		if n.isUp() && n.disk == full && (full.lacks || h.chance(0.3)) { // or somebody puts another disc in
			n.moveToSpare()
		}
	})
}

// moveToSpare has the node write everything on an empty disc.
func (n *node) moveToSpare() {
	n.disk.lacks = true // from now on
	n.driver.MoveTo(spare{engine.Records{}, n.disk, n.w})
}

// scheduleDiskRebuild does so for an incarnation whose disc lacks something.
func (n *node) scheduleDiskRebuild() {
	generation := n.generation
	n.w.after(n.w.upTo(time.Second), func() {
		if n.generation == generation && n.isUp() && !n.disk.isFull {
			n.moveToSpare()
		}
	})
}

// hasReliableDisk says whether others wait for what the node writes to its disc: not while that is full or lacks something, nor with a write that may have begun then.
func (n *node) hasReliableDisk() bool {
	return n.disk == nil || !n.disk.isFull && !n.disk.lacks && (n.disk.recoveredAt.IsZero() || n.w.now.Sub(n.disk.recoveredAt) > settleTime)
}

// isAnyDiskFull says whether some node has to do without its disc.
func (w *world) isAnyDiskFull() bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool { return n.disk != nil && (n.disk.isFull || n.disk.lacks) })
}
