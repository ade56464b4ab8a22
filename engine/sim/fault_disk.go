package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/sim/ghost"
	"github.com/kvnode/kvnode/internal/base/scratch"
	"github.com/kvnode/kvnode/kv"
)

// disk is simulated storage that survives a node's crashes. It implements engine.Disk.
type disk struct {
	engine.Records

	scratch *scratch.Folder // nil unless values leave memory
	// pending is the batch being written, if its number is not 0.
	pending engine.Save
	// isFull is set while writes fail. recoveredAt is when the disk last became usable again, without the days that a history skips.
	isFull      bool
	recoveredAt time.Duration
	// lacks is set once a write has failed, so that the contents are out of date.
	lacks bool
	// isMarked stands for the marker in a data directory: lacks was set when the last process ended.
	isMarked bool
	// isLow is set while the free space is down to the reserve, which the node keeps for changes
	// such as dropping a table.
	isLow bool
	// hasServed is set once it has a batch of a node that was ready.
	hasServed bool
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

// spare is a replacement for the contents of a disk. It implements engine.Spare.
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
	s.disk.Records, s.disk.lacks, s.disk.recoveredAt = s.Records, false, s.w.now.Sub(s.w.begin)
	return nil
}

// maxDiskLatency is the longest that a batch takes.
const maxDiskLatency = 30 * time.Millisecond

// save writes a batch after a random delay.
func (n *node) save(e engine.Save) {
	n.w.counts[CountSaved]++
	n.disk.pending = e
	generation, wasReady := n.generation, n.isReady
	n.w.after(n.w.upTo(maxDiskLatency), func() {
		if n.generation == generation {
			n.disk.hasServed = n.disk.hasServed || wasReady
			number, err := n.finishSave()
			n.inbox = append(n.inbox, engine.Saved{Number: number, Err: err})
			n.wake(0)
		}
	})
}

// finishSave completes the pending batch, if there is one.
func (n *node) finishSave() (number uint64, err error) {
	if n.disk == nil || n.disk.pending.Number == 0 {
		return 0, nil
	}
	e := n.disk.pending
	n.disk.pending = engine.Save{}
	return e.Number, e.Write()
}

// reopen loads the node's disk, and returns nil if it is empty. A batch that was pending when the
// node went down may or may not have been written.
func (n *node) reopen() *engine.CarriedState {
	if n.disk == nil {
		return nil
	}
	if n.w.chance(0.5) {
		_, _ = n.finishSave() // the node never learns the result
	}
	n.disk.isMarked = n.disk.lacks
	n.disk.pending, n.disk.lacks = engine.Save{}, n.disk.isFull
	carried, damage, err := engine.Reopen(n.disk)
	if err != nil || damage != nil {
		n.w.fail("%s reads its disk: %w, damage %w", n.name, err, damage)
	}
	if carried != nil {
		n.w.counts[CountReopened]++
	}
	return carried
}

// startEmpty restarts the node with a new disk. The node asks for this when it has been down so
// long that the others have deleted the records of retirements that it missed.
func (n *node) startEmpty() {
	n.w.counts[CountEmptied]++
	n.takeDown()
	n.disk = n.w.disk()
	n.comeBack(50*time.Millisecond, nil)
}

// resetToDisk clears the oracle's record of what the node knows, to be rebuilt from what it loads
// from disk. The node remains a holder only of the writes that it acknowledged to clients itself,
// since others may not have reached its disk.
func (n *node) resetToDisk() {
	n.reopened++
	n.purged = nil
	n.known, n.epochs = map[storyID]ghost.Set{}, map[string]uint64{}
	for e, holders := range n.w.holders {
		n.w.holders[e] = slices.DeleteFunc(holders, func(h holder) bool { return h.name == n.name && !h.isAuthor })
	}
}

// disk returns a disk for a new node, or nil if the history has none.
func (w *world) disk() *disk {
	if !w.options.Discs {
		return nil
	}
	return &disk{Records: engine.Records{}, scratch: w.scratchFolder()}
}

// storage returns the storage option for new tables.
func (w *world) storage() kv.Storage {
	if w.options.Discs {
		return kv.OnDisk
	}
	return ""
}

// drawFull draws the mean time between full disks. Like drawStandalones, it has its own random
// source.
func drawFull(o Options) time.Duration {
	from := rand.New(rand.NewPCG(o.Seed, 0x66756c6c))
	every := []time.Duration{0, 0, 0, 6 * time.Second}[from.IntN(4)]
	if !o.Discs || !o.Faults.Has(Crash) {
		return 0
	}
	return every
}

// fillDisk fills the disk of one node, or leaves many short of space.
func (h *history) fillDisk() {
	if h.chance(0.4) {
		h.runLow()
		return
	}
	h.fillDiskOf(h.anyNode())
}

// fillDiskOf makes a node's disk reject writes for a while. The node and the cluster keep serving.
func (h *history) fillDiskOf(n *node) {
	if n.disk == nil || n.disk.isFull {
		return
	}
	h.counts[CountDiskFull]++
	h.note("the disk of %s is full", n.name)
	full := n.disk
	full.isFull = true
	h.after(h.about(3*time.Second), func() {
		h.note("the disk of %s has space again", n.name)
		full.isFull, full.recoveredAt = false, h.now.Sub(h.begin)
		if n.isUp() && n.disk == full && (full.lacks || h.chance(0.3)) { // or an operator replaces the disk
			n.moveToSpare()
		}
	})
}

// moveToSpare makes the node rewrite everything onto an empty disk.
func (n *node) moveToSpare() {
	n.disk.lacks = true // the old contents are no longer updated
	n.driver.MoveTo(spare{engine.Records{}, n.disk, n.w})
}

// scheduleDiskRebuild calls moveToSpare soon, for a node that started with an out-of-date disk.
func (n *node) scheduleDiskRebuild() {
	generation := n.generation
	n.w.after(n.w.upTo(time.Second), func() {
		if n.generation == generation && n.isUp() && !n.disk.isFull {
			n.moveToSpare()
		}
	})
}

// hasReliableDisk reports whether the oracle may assume that what the node acknowledges is on its
// disk. It may not while the disk is full or out of date, nor for settleTime afterwards, since a
// write may have begun before the recovery. It is true for a node without a disk.
func (n *node) hasReliableDisk() bool {
	if n.disk == nil {
		return true
	}
	hasJustRecovered := n.disk.recoveredAt != 0 && n.w.now.Sub(n.w.begin)-n.disk.recoveredAt <= settleTime
	return !n.disk.isFull && !n.disk.lacks && !hasJustRecovered
}

// isAnyDiskFull reports whether some node is running without a usable disk.
func (w *world) isAnyDiskFull() bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool { return n.disk != nil && (n.disk.isFull || n.disk.lacks) })
}

// countDropOnFullDisk counts the drops that were acknowledged while a disk was short of space.
const countDropOnFullDisk = "drop acknowledged on a full disk"

// Space tells the engine whether only the reserve is left. A full disk reports nothing, so that
// writes fail without warning.
func (d *disk) Space() (isLow, isExhausted bool) { return d.isLow, false }

// runLow leaves most disks with only their reserve for a while, and fills some of them completely.
// Meanwhile an operator drops a table, and the node that acknowledged the drop crashes.
func (h *history) runLow() {
	for _, n := range h.nodes {
		if d := n.disk; d != nil && !d.isLow && h.chance(0.8) {
			h.note("the disk of %s has only its reserve left", n.name)
			lasts := h.about(2 * time.Second)
			if d.isLow = true; h.now.Add(lasts).After(h.lowUntil) {
				h.lowUntil = h.now.Add(lasts)
			}
			h.after(lasts, func() { d.isLow = false })
			if h.chance(0.3) {
				h.fillDiskOf(n)
			}
		}
	}
	h.after(h.upTo(time.Second), func() {
		if n := h.anyNode(); h.profile.drops && !h.faultsStopped && n.isUp() && !n.paused {
			h.dropAndCrash(n, h.clients.table())
		}
	})
}

// dropAndCrash drops a table while disks are short of space, and crashes the node as soon as it
// acknowledges the drop. By then the drop must be on at least one disk.
func (h *history) dropAndCrash(n *node, table string) {
	epoch, _ := n.driver.TableEpoch(table)
	generation := n.generation
	h.countDrop()
	h.noteDrop(table)
	err := n.invoke("drop "+table, func(ctx context.Context, e *engine.Engine) error { return e.DropTable(ctx, table) }, func(_ int, err error) {
		if err != nil {
			return
		}
		h.counts[countDropOnFullDisk]++
		if !slices.ContainsFunc(h.nodes, func(m *node) bool { return !m.startsWith(table, epoch) }) {
			h.fail("%s acknowledges the drop of %s, and every disk still has the table", n.name, table)
		}
		h.after(0, func() {
			if n.generation == generation && n.isUp() && !h.faultsStopped {
				h.note("%s crashes", n.name)
				n.crash()
				n.comeBack(50*time.Millisecond+h.upTo(time.Second), nil)
			}
		})
	})
	n.observe()
	areAllWorking := !slices.ContainsFunc(h.nodes, func(m *node) bool { return !m.hasReliableDisk() })
	if errors.Is(err, kv.ErrDiskFull) || areAllWorking && errors.Is(err, kv.ErrNoQuorum) {
		h.fail("%s does not drop %s from the reserve: %w", n.name, table, err)
	}
}

// startsWith reports whether a process started from the node's disk would have the table.
func (n *node) startsWith(table string, epoch uint64) bool {
	driver := n.startFromDisk()
	if driver == nil {
		return false
	}
	found, isLive := driver.TableEpoch(table)
	return isLive && found == epoch
}

// startFromDisk returns the state of a process that has just started from the node's disk, or nil if that is empty.
func (n *node) startFromDisk() *engine.Driver {
	carried, _, err := engine.Reopen(n.disk)
	if carried == nil || err != nil {
		return nil
	}
	cfg := engine.DefaultConfig()
	cfg.Name, cfg.Actor, cfg.Legacy, cfg.Now, cfg.Random = n.called(), n.actor, carried, n.clock, rand.New(rand.NewPCG(0, 0))
	cfg.Events = func(engine.Event) {}
	driver, err := engine.NewDriver(cfg, recorder{n: n})
	if err != nil {
		n.w.fail("start from the disk of %s: %w", n.name, err)
		return nil
	}
	return driver
}
