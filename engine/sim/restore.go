package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/kv"
)

// Restores.
//
// With Options.Restores, an operator restores backups into the tables that the clients use. Each backup has
// keys of its own, which the clients and the oracle ignore. The oracle still checks the clients' keys: a
// restore that fails, or that fills an empty table, must lose none of them.
//
// Every node must show all keys of a backup or none, and none if its restore has changed no table.

const (
	restoredPrefix = "restored/"
	// restoreInterval is the mean time between restores.
	restoreInterval = 1500 * time.Millisecond
	// restoreCheckInterval is how often the nodes are checked while they repair.
	restoreCheckInterval = 5 * time.Millisecond
	// numRecentRestores is how many restores are checked that often. The others are checked at the end.
	numRecentRestores = 8
)

// What the histories with restores must reach.
const (
	countRestored      = "restore that succeeds"
	countRestoreMerged = "restore that merges a table with clients' writes"
	countRestoreFailed = "restore that changes no table"
	countRestoreKilled = "restore whose node goes down"
	countIncomplete    = "read of a restored table that a node has yet to fetch"
)

// restore is one attempt to restore a backup.
type restore struct {
	number  int
	table   string
	mode    kv.RestoreMode
	numKeys int
	// epoch is set once the restoring node has made the restored table current.
	epoch uint64
	// mayBePartial is set once a node has lost or replayed data, which may have been the only copy of some keys,
	// or has merged the table into a later one of its name, whose members get the keys like any other writes.
	mayBePartial bool

	next func() bool
	stop func()
}

func isRestoredKey(key string) bool { return strings.HasPrefix(key, restoredPrefix) }

func (r *restore) key(i int) string { return fmt.Sprintf("%s%d/%d", restoredPrefix, r.number, i) }

func (h *history) startRestores() {
	h.repeat(restoreInterval, h.restore)
}

// restore starts a restore on some node: either over whatever is there, or into a table that has just been
// dropped, and perhaps created again.
func (h *history) restore() {
	n, table := h.anyNode(), pick(h.world, []string{"carts", "lists"})
	if !n.isUp() || !n.isReady || n.stopping || n.paused || n.restore != nil {
		return
	}
	r := &restore{number: len(h.restores), table: table, mode: kv.RestoreReplace, numKeys: pick(h.world, []int{40, 40, 40, 1100})}
	options := h.clients.options(table)
	if h.chance(0.4) {
		if r.mode, _ = kv.RestoreEmpty, n.drop(table); h.chance(0.7) {
			_ = n.create(table, options)
		}
	}
	h.restores = append(h.restores, r)
	h.note("%s starts restore %d of %s, mode %q", n.name, r.number, table, r.mode)
	n.restore = r
	r.next, r.stop = n.driver.Restore(r.backup(h.world, options), r.mode, func(err error) { n.endRestore(r, err) })
	n.wake(0)
	if h.chance(0.3) {
		h.after(h.upTo(8*h.profile.jitter), func() { h.interruptRestore(n, r) })
	}
}

func (h *history) interruptRestore(n *node, r *restore) {
	switch {
	case n.restore != r || h.faultsStopped:
	case h.chance(0.5) || !h.options.Faults.Has(Crash) || h.profile.alwaysTrap:
		r.stop()
		n.wake(0)
	default:
		n.crash()
		n.comeBack(h.upTo(2*time.Second), nil)
	}
}

func (r *restore) backup(w *world, o kv.TableOptions) *bytes.Reader {
	var file bytes.Buffer
	to, err := archive.NewWriter(&file, archive.Head{Release: engine.LatestRelease})
	if err == nil {
		o.Handler = r.table
		err = to.Write(archive.Record{Table: &archive.Table{Name: r.table, Options: o}})
	}
	for i := 0; err == nil && i < r.numKeys; i++ {
		err = to.Write(archive.Record{Entry: &archive.Entry{Key: []byte(r.key(i)), Versions: []archive.Version{{Value: []byte("v"), Stamp: 1 << 20}}}})
	}
	if err == nil {
		err = to.Close()
	}
	if err != nil {
		w.fail("write a backup: %w", err)
	}
	return bytes.NewReader(file.Bytes())
}

// continueRestore runs the node's restore until it waits again, and reports whether it has changed the table.
func (n *node) continueRestore() (isSwapped bool) {
	r := n.restore
	if r == nil {
		return false
	}
	before, isLive := n.driver.TableEpoch(r.table)
	r.next()
	if n.driver.HasPending() {
		n.wake(0)
	}
	after, _ := n.driver.TableEpoch(r.table)
	if after == before {
		return false
	}
	n.w.note("%s makes restore %d current, in epoch %d", n.name, r.number, after)
	if r.epoch = after; r.mode == kv.RestoreReplace {
		n.w.noteDrop(r.table)
		if r.table == stockTable {
			n.w.devices.noteDropped(n)
		}
	} else if isLive {
		n.w.counts[countRestoreMerged]++
	}
	n.w.noteCreation(r.table, after)
	// Its epoch is so far ahead that it meets tables which it did not know, and merges with them.
	n.w.creations[r.table] = creations{nextEpoch: n.w.creations[r.table].nextEpoch, areIndependent: true}
	return true
}

func (n *node) endRestore(r *restore, err error) {
	n.restore = nil
	n.w.note("%s ends restore %d: %v", n.name, r.number, err)
	saysUnchanged := err != nil && strings.Contains(err.Error(), "changed no table")
	switch {
	case err == nil:
		n.w.counts[countRestored]++
	case saysUnchanged && r.epoch != 0:
		n.w.fail("%s has restored %s, and says: %w", n.name, r.table, err)
	case saysUnchanged:
		n.w.counts[countRestoreFailed]++
	}
}

// killRestore ends the restore of a node that goes down.
func (n *node) killRestore() {
	if r := n.restore; r != nil {
		n.w.counts[countRestoreKilled]++
		r.stop()
	}
	if !n.hasReliableDisk() || !n.w.options.Discs {
		n.w.noteLostCopies()
	}
}

func (w *world) noteLostCopies() {
	for _, r := range w.restores {
		r.mayBePartial = true
	}
}

func (w *world) noteMovedRestores(m engine.Moved) {
	for _, r := range w.restores {
		r.mayBePartial = r.mayBePartial || r.table == m.Table && r.epoch == m.From
	}
}

// checkRestores checks that the node shows no part of a backup.
func (n *node) checkRestores(isDue bool) {
	if len(n.w.restores) == 0 || !isDue && n.w.now.Before(n.nextRestoreCheck) {
		return
	}
	n.nextRestoreCheck = n.w.now.Add(restoreCheckInterval)
	for i, r := range n.w.restores {
		if !isDue && i < len(n.w.restores)-numRecentRestores {
			continue
		}
		numHeld := 0
		for _, i := range r.sample() {
			if held, _ := n.driver.Held(r.table, r.key(i)); len(held.Versions) > 0 { // a missing table has no keys
				numHeld++
			}
		}
		switch {
		case numHeld > 0 && r.epoch == 0:
			n.w.fail("%s has keys of restore %d in %s, which has not become current", n.name, r.number, r.table)
		case numHeld == 0, numHeld == len(r.sample()), r.mayBePartial:
		case n.serves(r.table):
			n.w.fail("%s serves %s with %d of %d keys of restore %d", n.name, r.table, numHeld, len(r.sample()), r.number)
		default:
			n.w.counts[countIncomplete]++
		}
	}
}

// sample returns some keys of the first and of the last batch.
func (r *restore) sample() []int {
	return []int{0, 1, 2, 3, r.numKeys - 4, r.numKeys - 3, r.numKeys - 2, r.numKeys - 1}
}

func (n *node) serves(table string) bool {
	_, err := n.driver.Call(func(ctx context.Context, e *engine.Engine) error {
		_, err := e.Table(ctx, table)
		return err
	}, nil)
	return !errors.Is(err, kv.ErrNotReady)
}

// checkRestoresEnded checks that a quiescent cluster serves every table, and has no staged one.
func (w *world) checkRestoresEnded() {
	for _, n := range w.staying() {
		if w.err != nil {
			return
		}
		n.checkRestores(true)
		for _, table := range tables() {
			if !n.serves(table) {
				w.fail("%s still waits for the keys of %s", n.name, table)
			}
		}
	}
}
