package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/check"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

const (
	// Operations is the minimum number of operations that get a definite answer in a history.
	Operations = 400
	// CountOperations is the name of their counter in a Report.
	CountOperations = "operations"

	numClients = 16
	// convergeTimeout is how long a cluster may take to converge after the faults have stopped.
	convergeTimeout = 30 * time.Second
)

// The tables of a history.
const (
	registerTable shard.Table = iota + 1
	accountTable
	sparseTable
	leaseTable
	endOfTables
)

// history is one simulation run: a cluster, its workloads and its faults.
type history struct {
	w         *world
	seed      uint64
	injector  injector
	operator  operator
	registers registers
	swaps     swaps
	bank      bank
	watcher   watcher
	hosts     map[*process]*host
}

func newHistory(w *world, o Options) *history {
	h := &history{
		w: w, seed: o.Seed, injector: injector{w: w, allowed: o.Faults}, operator: operator{w: w},
		registers: newRegisters(w), bank: bank{w: w}, watcher: newWatcher(w), hosts: map[*process]*host{},
	}
	h.swaps = swaps{w: w, registers: &h.registers, queues: map[*process]*strong.Queues{}}
	if o.Faults == nil {
		h.injector.allowed = AllFaults()
	}
	w.net.latency = pick(w, ms, 4*ms, 8*ms)
	tuning := shard.Tuning{KeepLog: pick(w, 300*ms, time.Second, 0), ChunkBytes: pick(w, 512, 4096, 0), CacheBytes: pick(w, 1, 1024, 4096, 0)}
	tuning.LogBytes = pick(w, 1, smallLogBytes, smallLogBytes, 0)
	for range cmp.Or(o.Nodes, pick(w, 1, 2, 3, 3, 3, 3, 3, 4, 4, 5)) {
		n := w.addNode(strong.Config{Tuning: tuning})
		n.disk.latency = pick(w, ms, 5*ms, 20*ms)
		if slices.Contains(h.injector.allowed, Clocks) {
			n.speed = pick(w, minSpeed, 1, 1, 1, 1, maxSpeed)
		}
		n.start()
	}
	return h
}

func (h *history) play(ctx context.Context) {
	w := h.w
	h.injector.setFaultRates()
	actors := []*actor{w.spawn(h.injector.run)}
	rules := shard.Rules{ChangeLogBytes: pick(w, 300, 4000, 0), SessionLife: pick(w, 1500*ms, 0)}
	if h.seed%previousSeeds == 0 {
		w.previous, h.watcher.mayOmit = previousTables{registerTable, accountTable, leaseTable}, rules.ChangeLogBytes != 0
	}
	h.operator.bootstrap(ctx, rules, pick(w, w.nodes...), pick(w, w.nodes...), pick(w, w.nodes...))
	if slices.Contains(h.injector.allowed, snapshotsFault) && w.chance(0.4) {
		h.operator.restoreSnapshots(ctx)
	}
	actors = append(actors, h.repeat(func() { h.swaps.burst(ctx, h.operator.member().process, h.expect) }))
	actors = append(actors, h.startSpaceFaults(ctx, registerTable)...)
	for range numClients {
		actors = append(actors, h.repeat(func() { h.operate(ctx) }))
	}
	h.operator.awaitLinearizableReads(ctx)
	actors = append(actors, w.spawn(func() { h.operator.work(ctx, &h.injector) }))
	actors = append(actors, h.repeat(func() { h.expect(h.watcher.follow(ctx, h.client())) }))
	w.within(timeLimit, func() bool { return w.counts[CountOperations] >= Operations })
	h.injector.end()
	w.join(actors...)
	h.conclude(ctx)
}

func (h *history) repeat(do func()) *actor {
	return h.w.spawn(func() {
		for !h.injector.isOver {
			do()
			h.w.sleep(h.w.upTo(40 * ms))
		}
	})
}

// client returns a client of a member or, occasionally, of a node that may no longer be one.
func (h *history) client() strong.Client {
	n := h.operator.member()
	if h.w.chance(0.05) {
		n = pick(h.w, h.w.nodes...)
	}
	return clientWithTimeout(n, strong.Data, pick(h.w, 100*ms, 100*ms, 500*ms, strong.DefaultTimeout))
}

func (h *history) operate(ctx context.Context) {
	do := pick(h.w,
		h.registers.get, h.registers.get, h.registers.get, h.registers.write, h.registers.write, h.registers.write,
		h.bank.transfer, h.bank.transfer, h.bank.audit, h.bank.scanAndWrite, pick(h.w, h.bank.transferLocked, h.bank.longTransfer, h.watcher.lease),
	)
	err := do(ctx, h.client())
	if err == nil || errors.Is(err, kv.ErrConflict) {
		h.w.counts[CountOperations]++
	}
	h.expect(err)
}

// expect counts an error that faults or other clients can cause. Any other error is a violation.
func (h *history) expect(err error) {
	is := func(known error) bool { return errors.Is(err, known) }
	switch {
	case err == nil, is(errAborted):
	case is(strong.ErrOutcomeUnknown):
		h.w.counts["outcome unknown"]++
	case is(kv.ErrConflict), is(strong.ErrLocked):
		h.w.counts["conflict"]++
	case is(kv.ErrNoQuorum), is(kv.ErrClosed), is(kv.ErrNotReady), is(strong.ErrNoReplica),
		is(strong.ErrCopiedDisk), is(shard.ErrLostEntries), is(context.DeadlineExceeded):
		h.w.counts["unavailable"]++
	default:
		h.w.fail("a client got: %w", err)
	}
}

// conclude waits for convergence, reads everything on every member, and checks the whole history.
func (h *history) conclude(ctx context.Context) {
	w := h.w
	if !w.within(convergeTimeout, h.operator.isConverged) {
		w.fail("the members do not converge on the same state")
	}
	for _, seat := range h.operator.seats {
		var err error
		if !w.within(convergeTimeout, func() bool {
			c := w.named(seat.Node).client()
			err = errors.Join(h.bank.audit(ctx, c), h.registers.get(ctx, c), h.watcher.finish(ctx, c), checkSizes(ctx, c), w.named(seat.Node).checkLogSize())
			return err == nil
		}) {
			w.fail("%s after all faults: %w", seat.Node, err)
		}
	}
	if w.counts[string(shard.Diverged)] > 0 {
		w.fail("replicas have diverged")
	}
	for _, n := range w.nodes {
		if n.crash(); n.disk.frozen != 0 {
			w.fail("%s has left %d views open", n.name, n.disk.frozen)
		}
	}
	if err := errors.Join(h.registers.check(), check.Serializable(h.bank.runs)); err != nil {
		w.fail("%w", err)
	}
}

// startOver bootstraps a new cluster on empty disks, as one would before a restore. Its versions
// must be above all that its predecessor has assigned.
func (h *history) startOver(ctx context.Context) {
	w := h.w
	var highest shard.Version
	for _, n := range w.nodes {
		n.crash()
		highest = max(highest, n.shown[strong.Data], n.status(strong.Data).Version)
	}
	w.sleep(maxDelay + time.Second) // until the last frames in flight are gone
	w.tracef("all nodes get empty disks")
	w.counts["new cluster"]++
	for _, n := range w.nodes {
		n.swapDisk(store.NewMemory(), false)
	}
	n := pick(w, w.nodes...)
	h.operator.bootstrap(ctx, shard.Rules{}, n)
	if first := n.status(strong.Data).Version; first <= highest || first >= 1<<53 {
		w.fail("a new cluster starts at version %d, and its predecessor got to %d", first, highest)
	}
}

// countedTables exceeds the number of tables that any history uses.
const countedTables = 32

// checkSizes compares the table sizes that a replica maintains with the result of a scan.
func checkSizes(ctx context.Context, c strong.Client) error {
	view, _, err := c.View(ctx, strong.Read{Local: true})
	if err != nil {
		return err
	}
	defer view.Close()
	for t := shard.Table(1); t <= countedTables; t++ {
		var found shard.Size
		err := view.Scan(t.Span(), store.Ascending, func(e shard.Entry) bool {
			found.Keys++
			found.Bytes += int64(len(e.Key.Name()) + len(e.Value))
			return true
		})
		if err != nil {
			return err
		}
		switch kept, err := view.Size(t); {
		case err != nil:
			return err
		case kept != found:
			return fmt.Errorf("table %d has %+v, and its size is kept as %+v", t, found, kept)
		}
	}
	return nil
}
