package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine"
)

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
	if errors.Is(err, engine.ErrDiskFull) || areAllWorking && errors.Is(err, engine.ErrNoQuorum) {
		h.fail("%s does not drop %s from the reserve: %w", n.name, table, err)
	}
}

// startsWith reports whether a process started from the node's disk would have the table.
func (n *node) startsWith(table string, epoch uint64) bool {
	carried, _, err := engine.Reopen(n.disk)
	if carried == nil || err != nil {
		return false
	}
	cfg := engine.DefaultConfig()
	cfg.Name, cfg.Actor, cfg.Legacy, cfg.Now, cfg.Random = n.called(), n.actor, carried, n.clock, rand.New(rand.NewPCG(0, 0))
	cfg.Events = func(engine.Event) {}
	driver, err := engine.NewDriver(cfg, recorder{n: n})
	if err != nil {
		n.w.fail("start from the disk of %s: %w", n.name, err)
		return false
	}
	found, isLive := driver.TableEpoch(table)
	return isLive && found == epoch
}
