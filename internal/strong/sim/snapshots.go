package sim

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// restoreSnapshots pauses each node in turn and copies its disk, while a client writes, and then
// restarts all nodes from those copies. That inevitably loses acknowledged writes, so it runs
// before the workloads that are checked.
func (o *operator) restoreSnapshots(ctx context.Context) {
	w := o.w
	if !w.within(5*time.Second, o.isConverged) {
		return
	}
	isOver := false
	writer := w.spawn(func() {
		for ; !isOver; w.sleep(w.upTo(100 * ms)) {
			o.writeUnchecked(ctx)
		}
	})
	copies, ok := o.takeSnapshots()
	ledTerms := maps.Clone(w.ledTerms)
	w.sleep(w.upTo(300 * ms))
	isOver = true
	if w.join(writer); ok {
		w.counts[string(snapshotsFault)]++
		w.ledTerms = ledTerms
		o.startFrom(copies)
	}
}

func (o *operator) writeUnchecked(ctx context.Context) {
	id, table := strong.Data, registerTable
	if o.w.chance(0.3) {
		id, table = strong.Meta, 0
	}
	write := shard.Write{Key: table.Key("unchecked"), Value: []byte(strconv.FormatInt(o.w.nextSeq(), 10))}
	_, _ = clientWithTimeout(o.member(), id, 200*ms).Write(ctx, nil, write) // any outcome will do
}

// takeSnapshots copies all disks. It returns false if a node restarted meanwhile, because a copy
// from before a restart is a different fault, CopiedDisk.
func (o *operator) takeSnapshots() (copies []*store.Memory, ok bool) {
	w, copies := o.w, make([]*store.Memory, len(o.w.nodes))
	var processes []*process
	for _, n := range w.nodes {
		processes = append(processes, n.process)
	}
	for _, i := range w.rand.Perm(len(w.nodes)) {
		n, frozen := w.nodes[i], w.upTo(pick(w, 50*ms, 1500*ms))
		w.tracef("%s is frozen for %v, and its disk is copied", n.name, frozen)
		n.paused, copies[i] = max(n.paused, w.now+frozen), pick(w, n.disk.synced, n.disk.Clone)()
		w.sleep(frozen + w.upTo(200*ms))
	}
	return copies, !slices.ContainsFunc(processes, func(p *process) bool { return !p.isUp })
}

// startFrom stops all nodes, and restarts them at different times from copies of their disks.
func (o *operator) startFrom(copies []*store.Memory) {
	w := o.w
	w.tracef("all nodes go back to their snapshots")
	w.net.dropInFlight()
	for i, n := range w.nodes {
		n.crash()
		n.disk.Memory, n.disk.mayBeAhead = copies[i], true
		w.after(w.upTo(pick(w, 10*ms, 3*time.Second)), n.start)
	}
}

// awaitLinearizableReads waits until each node that was started from a snapshot has served a
// linearizable read. Until then its local reads may show writes that the others do not have.
func (o *operator) awaitLinearizableReads(ctx context.Context) {
	for _, n := range o.w.nodes {
		fails := func(id shard.ID) bool { return !n.reads(ctx, id) }
		if n.disk.mayBeAhead && !o.w.within(2*time.Minute, func() bool { return !slices.ContainsFunc(shards(), fails) }) {
			o.w.fail("%s serves no linearizable read after the start from snapshots", n.name)
		}
		n.disk.mayBeAhead = false
	}
}

// reads reports whether the node answers a linearizable read within a second.
func (n *node) reads(ctx context.Context, id shard.ID) bool {
	view, _, err := clientWithTimeout(n, id, time.Second).View(ctx, strong.Read{})
	if err == nil {
		view.Close()
	}
	return err == nil
}
