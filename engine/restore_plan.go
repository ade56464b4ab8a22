package engine

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// Whether a backup fits, and whether each table fits beside the one that it replaces.

// restorePlan says how one table is restored. The zero value fills a staged table, which becomes current
// at the end of the restore, together with the others.
type restorePlan struct {
	// isInPlace is set if the keys go to the current table instead.
	isInPlace bool
	// dropsFirst is set if the existing table is dropped before the first key is written.
	dropsFirst bool
	// needsSwaps is set if the staged tables before it must become current first, to free their room.
	needsSwaps bool
	// isPostponed is set if it needs the room that later tables free, and so a second pass.
	isPostponed bool
}

// room is an amount of memory and of disk space, in bytes. unlimited stands for no limit.
type room struct{ memory, disk int64 }

const unlimited = math.MaxInt64 / 4

func (r room) plus(o room) room { return room{r.memory + o.memory, r.disk + o.disk} }

func (r room) minus(o room) room { return room{r.memory - o.memory, r.disk - o.disk} }

func (r room) fitsIn(free room) bool {
	return (r.memory <= 0 || r.memory <= free.memory) && (r.disk <= 0 || r.disk <= free.disk)
}

// whileWritten adds what a table takes only until it is replicated and compacted.
func (r room) whileWritten() room { return room{r.memory + r.memory/8, r.disk + r.disk/4} }

// plan refuses a backup that does not fit, and decides how each table is restored.
func (o *restoration) plan(ctx context.Context) error {
	o.shared.discardUnreachable(o.names())
	if err := o.checkMemory(); err != nil {
		return err
	}
	free, err := o.freeRoom(ctx)
	if err != nil {
		return err
	}
	p := planner{restoration: o, free: free}
	var last []*restored
	for _, t := range o.order {
		if kinds.Has(t.Options, kinds.References) || !p.place(t, false) {
			t.isPostponed, last = true, append(last, t) // content tables come after the others anyway
		}
	}
	for _, t := range last {
		if !p.place(t, true) {
			return fmt.Errorf("%w (table %s needs about %d MiB, and %s has %d MiB left): drop a table, or free space there",
				kv.ErrDiskFull, t.Name, (t.disk.bytes()+1<<20-1)>>20, o.fullestDisk, max(p.free.disk, 0)>>20)
		}
	}
	return nil
}

// planner follows the free room through a restore.
type planner struct {
	*restoration

	// free is the room once all tables so far are current. staged is what those take that need not be yet.
	free, staged room
	// waiting lists the tables that those will replace. Measuring one on disk means reading it, so free does
	// not count them until their room is needed.
	waiting []*table
}

// place plans one table, and reports whether it fits. With isFinal it trusts checkMemory.
func (p *planner) place(t *restored, isFinal bool) bool {
	old, _ := p.engine.shared.store.table(t.Name) // nil if there is none
	replaces := old != nil && p.asked.Mode == kv.RestoreReplace
	t.isInPlace = old != nil && p.asked.Mode == kv.RestoreMerge
	need := p.prepare(t)
	t.dropsFirst = replaces && (t.isInPlace || p.needsDrop(need, old))
	free := p.free
	switch {
	case t.dropsFirst:
		free = free.plus(roomOf(old)) // which may still be less than none
	case t.isInPlace && old != nil:
		need = need.minus(roomOf(old)) // it may have the same keys
	}
	if fits := need.fitsIn(free) || isFinal && (room{disk: need.disk}).fitsIn(free); !fits {
		return false
	}
	p.free = free.minus(need)
	if replaces && !t.dropsFirst {
		p.staged, p.waiting = p.staged.plus(need), append(p.waiting, old)
	}
	return true
}

// prepare returns the room that a table needs, after the swaps that must come before it.
func (p *planner) prepare(t *restored) room {
	need := room{t.memory, t.disk.bytes()}
	if t.needsSwaps = !need.plus(need).plus(p.staged).fitsIn(p.free); t.needsSwaps { // clients keep half of the room
		p.reclaim()
	}
	if t.Options.Evict == kv.EvictLRU && (t.isInPlace || !(room{memory: need.whileWritten().memory}).fitsIn(p.free)) {
		t.isInPlace, need.memory = true, 0 // a cache makes room by evicting its own keys
	}
	return need
}

// needsDrop reports whether a table does not fit beside the old one. If it might, and dropping that would not
// make it certain, it is staged, which fails safely.
func (p *planner) needsDrop(need room, old *table) bool {
	return !need.fitsIn(p.free) || !need.whileWritten().fitsIn(p.free) && need.whileWritten().minus(roomOf(old)).fitsIn(p.free)
}

// reclaim adds the room of the tables that are replaced when the staged ones become current.
func (p *planner) reclaim() {
	for _, t := range p.waiting {
		p.free = p.free.plus(roomOf(t))
	}
	p.staged, p.waiting = room{}, nil
}

// roomOf returns what dropping a table frees. A cache's memory counts as free already.
func roomOf(t *table) (r room) {
	if !t.evicts() {
		r.memory = t.fixedBytes()
	}
	if t.isPersistent {
		var e diskEstimate
		for key := range t.placedKeys("") {
			e.add(key, t.partition(key).versions(key))
		}
		r.disk = e.bytes() + t.spillCounts().SpilledBytes
	}
	return r
}

// freeRoom returns the least room among the connected members that get some of the backup.
func (o *restoration) freeRoom(ctx context.Context) (free room, err error) {
	sh, v := o.shared, o.shared.published.Load()
	free.memory = min(sh.writeCeiling(), unlimited) - sh.fixedDataBytes()
	if o.isReplicated() {
		kept := sh.replicatedBytes(func(*table) bool { return true })
		for _, p := range v.peers {
			if p.writeCeiling > 0 {
				free.memory = min(free.memory, p.writeCeiling-kept)
			}
		}
	}
	least, err := o.engine.leastDiskRoom(ctx, o.isReplicated())
	free.disk, o.fullestDisk = least.bytes, least.member
	return free, err
}

func (o *restoration) isReplicated() bool {
	return slices.ContainsFunc(o.order, func(t *restored) bool { return !kinds.Has(t.Options, kinds.Unreplicated) })
}

// replicatedBytes returns the memory that the chosen replicated tables take permanently.
func (sh *sharedState) replicatedBytes(isChosen func(*table) bool) (n int64) {
	for _, t := range sh.store.allTables() {
		if t.isReplicated() && !t.evicts() && isChosen(t) {
			n += t.fixedBytes() + t.indexBytes()
		}
	}
	return n
}

// reclaimTimeout is how long a restore waits for the disk space of the tables that it has replaced.
const reclaimTimeout = 2 * time.Minute

// awaitDiskRoom waits until the space that the plan counts on has come back. After reclaimTimeout, the
// writes find out whether there is enough.
func (o *restoration) awaitDiskRoom(ctx context.Context, t *restored) error {
	needed, before := t.disk.bytes(), diskRoom{}
	for waited := time.Duration(0); o.hasReplaced && needed > 0 && waited < reclaimTimeout; waited += storagePoll {
		least, err := o.engine.leastDiskRoom(ctx, !kinds.Has(t.Options, kinds.Unreplicated))
		if err != nil || least.bytes >= needed {
			return err
		}
		if least.bytes > before.bytes {
			waited, before = 0, least
		}
		if !wait.Sleep(ctx, storagePoll) {
			return ctx.Err()
		}
	}
	return nil
}

// measure adds an entry of the backup, which may be nil, to the room that its table will take.
func (o *restoration) measure(e *archive.Entry) {
	if e == nil || o.current == nil {
		return
	}
	if o.current.memory += int64(memoryOfReceipts(e)); len(e.Versions) == 0 {
		return
	}
	w := restoredWrite(*e)
	if end := replica.ExpiryOf(w.Fork.Siblings); end.IsNever() || end.UnixMilli() > o.shared.time().UnixMilli() {
		o.measureMemory(&w)
		o.current.memory += int64(len(e.Notes().Stamps) + len(e.Notes().Writers) + memoryOfEdits(e))
		if o.current.Options.Storage == kv.OnDisk {
			o.current.disk.add(w.Key, w.Fork.Siblings)
			for _, edit := range w.Fork.Edits {
				o.current.disk.add(w.Key, []replica.Version{{Value: edit.Base.Bytes}})
			}
		}
	}
}

// measureMemory adds the memory of a key, and what the scratch file takes of it.
func (o *restoration) measureMemory(w *replica.Write) {
	t, options := o.current, replicaOptions(o.current.Options)
	isThreeWay := t.Handler != nil && t.Handler.Merge == kv.MergeThreeWay
	spills := isThreeWay && t.Options.Storage == kv.OnDisk && o.shared.store.spill.folder.Load() != nil
	if !spills {
		t.memory += replica.MemoryOf(w.Key, w.Fork.Siblings, options)
		return
	}
	memory, spilled := replica.SpilledMemoryOf(w.Key, w.Fork.Siblings, options)
	t.memory += memory
	if t.valueBytes += spilled; t.valueBytes > o.shared.cfg.Memory.DataShare()/2 {
		t.disk.scratchBytes += spilled
	}
}

// fixedBytes is memoryBytes without the values that leave when others need their room.
func (t *table) fixedBytes() int64 {
	if !t.shouldSpill() {
		return t.memoryBytes()
	}
	return max(t.memoryBytes()-t.spillCounts().LargeBytes, 0)
}

// fixedDataBytes is fixedBytes for all data but those of caches.
func (sh *sharedState) fixedDataBytes() int64 {
	n := sh.dataBytes() - sh.evictableBytes()
	for _, t := range sh.store.tablesWhere((*table).shouldSpill) {
		n -= t.memoryBytes() - t.fixedBytes()
	}
	return n
}

// checkMemory fails, before anything is dropped, if the tables of a backup would not fit. The size of an
// existing table is subtracted: it is either replaced, or may have the same keys.
func (o *restoration) checkMemory() error {
	sh, v := o.shared, o.shared.published.Load()
	var needed, existing, replicated int64
	isReplicated := false
	for name, r := range o.tables {
		if r.Options.Evict == kv.EvictLRU {
			continue
		}
		needed, isReplicated = needed+r.memory, isReplicated || !kinds.Has(r.Options, kinds.Unreplicated) && r.memory > 0
		if !kinds.Has(r.Options, kinds.Unreplicated) {
			replicated += r.memory
		}
		if t, err := sh.store.table(name); err == nil && !t.evicts() {
			existing += t.fixedBytes()
		}
	}
	needed += o.newTablesBytes()
	kept := sh.fixedDataBytes()
	isReplacing := o.asked.Mode == kv.RestoreReplace
	switch {
	case needed == 0:
	case kept-existing >= sh.cfg.Memory.DataShare(), !isReplacing && kept >= sh.cfg.Memory.DataShare():
		return errMemoryFull(sh.cfg.Name)
	case kept-existing > sh.writeCeiling()-needed:
		return sh.errTooLargeForMemory("the backup", needed, sh.cfg.Memory.DataShare()-(kept-existing))
	case isReplicated && len(v.fullPeers) > 0 && !sh.isNearlyFull() && (!isReplacing || needed > existing-existing/4):
		return errMemoryFull(v.fullPeers...)
	case isReplicated:
		return o.checkPeersMemory(v, replicated)
	}
	return nil
}

// newTablesBytes returns what the tables that the restore adds take while they are empty.
func (o *restoration) newTablesBytes() int64 {
	before := o.shared.store.memory.numTables.Load()
	after := before
	for name := range o.tables {
		if _, err := o.shared.store.table(name); err != nil {
			after++
		}
	}
	return (max(after, freeTables) - max(before, freeTables)) * tableBytes
}

// checkPeersMemory fails if the backup's replicated tables, which need that much, would not fit into some
// connected member beside the other replicated tables.
func (o *restoration) checkPeersMemory(v *clusterView, needed int64) error {
	kept := o.shared.replicatedBytes(func(t *table) bool { return t.isStaged || o.tables[t.name] == nil })
	for _, p := range v.peers {
		if p.writeCeiling > 0 && kept > p.writeCeiling-needed {
			return errTooLargeAt(p.name, "the backup", needed, p.writeCeiling-kept)
		}
	}
	return nil
}
