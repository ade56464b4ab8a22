package engine

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// partition is one replica and its lock. All modifications go through update or updateAll.
type partition struct {
	id catalogue.PartitionID
	// mu guards rep and backlogBytes. Several partitions are locked in index order.
	mu  sync.RWMutex
	rep *replica.Replica
	// listener is notified of each mutation that the replica learns. It is nil for the catalogue.
	listener replica.Listener
	// indexes are those of the table. Guarded by mu.
	indexes []index
	// memory is what the node has counted of rep. Guarded by mu.
	memory partitionMemory
	// spill is for the values that are out of memory.
	spill partitionSpill
	// meter counts rep for the quotas of end users, or is nil. Guarded by mu.
	meter *tableMeter
	// abbreviations shorten its causal contexts and the clock in its mutation frames.
	abbreviations abbreviations
	// givenExpiries keeps a node with an unchecked clock from deleting keys early.
	givenExpiries givenExpiries
	// creations is that of the table. It is nil for the catalogue.
	creations *creationTimes
	// activity is that of the table too, and nil for the catalogue.
	activity *tableActivity
	// withEditView is the last replica that Core.collectEditsLocked has given its view, or nil. Guarded by mu.
	withEditView *replica.Replica
	// backlogBytes is this partition's share of the send backlog.
	backlogBytes int
	hasOutgoing  atomic.Bool
	// expires is set while some key has an expiry time.
	expires atomic.Bool
	// expiryRule is the replica.ExpiryRule of rep, for readers that do not hold mu.
	expiryRule atomic.Uint32
	// threeWay is set if rep records edits. It is changed under mu.
	threeWay atomic.Bool
	// dirtySet is notified of changes. It is nil unless the partition is persistent.
	dirtySet atomic.Pointer[dirtySet]
	isNew    bool // the next batch first clears its range on disk; guarded by mu
	// isWholeOnDisk is set if the batches so far have written all of the partition. Until then a backfill may write a
	// key's object, which would not fit its patch. Guarded by mu.
	isWholeOnDisk bool
	// isIntact is set if the partition was read whole from the disk of a node that had been a member, unless
	// that disk seems outdated. If it is blank, it has then lost nothing. Guarded by mu.
	isIntact bool
	// isJustLoaded is set from the time when the partition is read from disk until the node begins to serve.
	// Guarded by mu.
	isJustLoaded bool
	// isMoved is set once the keys have moved to another epoch, after which writes are refused.
	// Guarded by mu.
	isMoved bool
	// isClosed is set once the table has left the store.
	isClosed atomic.Bool
	// isPartial is set while a backfill has yet to write some of the keys to disk.
	isPartial atomic.Bool
	// storageStamp is the stamp of the storage change that moved the partition to disk. leavingDisk
	// is that of a change to memory that is not yet recorded on disk. Each is 0 if there is none.
	storageStamp, leavingDisk atomic.Uint64
	// syncDelay is how long changes may wait before they are written, as a time.Duration.
	syncDelay atomic.Int64
}

// view runs do on the replica under the read lock.
func (p *partition) view(do func(r *replica.Replica)) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	do(p.rep)
}

// update runs do on the replica under the write lock.
func (p *partition) update(do func(r *replica.Replica)) {
	p.mu.Lock()
	defer p.unlock()
	do(p.rep)
}

// unlock releases the write lock. Every modification passes through here, so this is where the
// partition joins the dirty set.
func (p *partition) unlock() {
	if s := p.dirtySet.Load(); s != nil && p.rep.IsUnkept() {
		s.add(p)
	}
	if expires := p.rep.HasEndings(); expires != p.expires.Load() {
		p.expires.Store(expires)
	}
	if stored := p.rep.Creations(); stored.Latest != 0 && p.creations != nil {
		p.creations.add(stored)
	}
	p.countLargeChangeLocked()
	p.summarizeLocked()
	p.mu.Unlock()
}

// replace swaps in another replica, and returns the previous one.
func (p *partition) replace(by *replica.Replica) (was *replica.Replica) {
	p.update(func(r *replica.Replica) {
		p.spill.attach(by)
		p.meter.move(r, by)
		by.SetExpiryRule(p.currentExpiryRule())
		by.SetThreeWay(p.threeWay.Load())
		by.LogEdits(r.LogsEdits())
		if was, p.rep = r, by; p.isPersistent() {
			by.BeginKeeping()
			p.isNew = true
		}
		p.reindexLocked()
	})
	return was
}

// read returns the versions and the causal context of a key.
func (p *partition) read(key string) ([]replica.Version, clock.Context) {
	if p.spill.isOn.Load() {
		var seen clock.Context
		versions := p.load(key, func(r *replica.Replica) { seen = r.Context(key) })
		return versions, seen
	}
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Get(key), p.rep.Context(key)
}

// readDots is read without allocating a map: it appends the last known dot of each actor to seen.
func (p *partition) readDots(key string, seen []clock.Dot) ([]replica.Version, []clock.Dot) {
	if p.spill.isOn.Load() {
		return p.loadDots(key, seen)
	}
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Get(key), p.rep.AppendContext(seen, key)
}

func (p *partition) versions(key string) []replica.Version {
	if p.spill.isOn.Load() {
		return p.load(key, nil)
	}
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Get(key)
}

// sole returns the version of a key that has exactly one.
func (p *partition) sole(key string) (replica.Version, bool) {
	if p.spill.isOn.Load() {
		return p.loadSole(key)
	}
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Sole(key)
}

// soleValue is sole for the hottest reads. It copies less, and ignores a delete.
func (p *partition) soleValue(key string) (value []byte, dot clock.Dot, ends replica.Instant, ok bool) {
	if p.spill.isOn.Load() {
		v, isSole := p.loadSole(key)
		return v.Value, v.Dot, v.Ends, isSole && !v.Deleted
	}
	p.mu.RLock()
	v, isSole := p.rep.Sole(key)
	p.mu.RUnlock()
	return v.Value, v.Dot, v.Ends, isSole && !v.Deleted
}

// abandon resets the partition's share of the send backlog, and returns it.
func (p *partition) abandon() (size int) {
	p.update(func(*replica.Replica) { size, p.backlogBytes = p.backlogBytes, 0 })
	return size
}

// persistTo makes the partition persistent. The next batch writes all of it.
func (p *partition) persistTo(s *dirtySet) {
	p.update(func(r *replica.Replica) {
		p.dirtySet.Store(s)
		p.isPartial.Store(false)
		p.isNew = true
		r.BeginKeeping()
	})
}

// resumeFrom installs a replica that was read from disk, and persists its further changes.
func (p *partition) resumeFrom(r *replica.Replica, s *dirtySet) {
	p.update(func(*replica.Replica) {
		p.meter.move(p.rep, r)
		r.LogEdits(p.rep.LogsEdits())
		p.rep, p.isNew, p.isWholeOnDisk = r, false, true
		r.Listen(p.listener)
		p.reindexLocked()
		r.SetExpiryRule(p.currentExpiryRule())
		r.SetThreeWay(p.threeWay.Load())
		p.dirtySet.Store(s)
	})
}

// isPersistent reports whether the partition may survive the process. It takes no lock, since every
// write calls it.
func (p *partition) isPersistent() bool { return p.dirtySet.Load() != nil || p.leavingDisk.Load() != 0 }

// appendChangesLocked appends the disk changes for everything that was modified since the last call. The arena may be nil.
func (p *partition) appendChangesLocked(out []DiskChange, a *replica.Arena, hasPatchFormat bool) []DiskChange {
	prefix := a.Take(appendPartitionKey(a.Room(), p.id))
	if p.isNew {
		p.isNew, p.isWholeOnDisk = false, false
		out = append(out, DiskChange{Key: prefix, Until: prefixEnd(prefix)})
	}
	kept, changed := p.rep.Keep(a)
	if !changed {
		return out
	}
	objects := objectWriter{prefix: prefix, arena: a, mayHavePatches: hasPatchFormat && p.isWholeOnDisk, wantsPatches: p.threeWay.Load()}
	for _, o := range kept.Objects {
		out = objects.append(out, o)
	}
	for _, o := range kept.Records {
		out = append(out, DiskChange{Key: rowKey(a, prefix, recordKeyByte, o.Key), Value: o.Object})
	}
	for _, o := range kept.IDs {
		out = append(out, DiskChange{Key: rowKey(a, prefix, idKeyByte, o.Key), Value: o.Object})
	}
	p.isWholeOnDisk = !p.isPartial.Load()
	if !p.isWholeOnDisk {
		kept.State = []byte(partialState)
	}
	return append(out, DiskChange{Key: rowKey(a, prefix, stateKeyByte, ""), Value: kept.State})
}

// isLazySync reports whether writers do not wait for the disk.
func (p *partition) isLazySync() bool { return p.syncDelay.Load() > 0 }

// isBlank reports whether the partition has never seen a mutation.
func (p *partition) isBlank() bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return len(p.rep.Actors()) == 0
}

func (p *partition) isOrdered() bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.IsOrdered()
}

func (p *partition) hasKeys() bool { return p.numKeys() > 0 }

func (p *partition) numKeys() int {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Len()
}

func (p *partition) allKeys() []string {
	p.mu.RLock()
	defer p.mu.RUnlock()
	keys := make([]string, 0, p.rep.Len())
	for key := range p.rep.AllInMemory() {
		keys = append(keys, key)
	}
	return keys
}

func (p *partition) clock() clock.Clock {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Clock()
}

// digest returns the hash of the partition's clock and the checksum of its data.
func (p *partition) digest() (clocks, sum uint64) {
	p.mu.Lock() // the replica caches the hash
	defer p.mu.Unlock()
	return p.digestLocked()
}

func (p *partition) digestLocked() (clocks, sum uint64) {
	s := p.rep.Sum()
	return p.rep.ClockHash(), s[0] ^ s[1]
}

// equals reports whether the partition's clock has the given hash, and the replica has no unknown
// losses.
func (p *partition) equals(clocks uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.rep.ClockHash() == clocks && !p.rep.IsVague()
}

func (p *partition) actors() []clock.Actor {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Actors()
}

// entry returns the clock entry of an actor.
func (p *partition) entry(a clock.Actor) clock.Entry {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Entry(a)
}

// hasRemainsOf reports whether anything of an actor remains that prevents its retirement.
func (p *partition) hasRemainsOf(a clock.Actor) bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return !p.rep.IsOver(a)
}

func (p *partition) isCoveredBy(member clock.Actor) bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Covers(member, p.rep.Clock())
}

func (p *partition) knows(member clock.Actor, d clock.Dot) bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Knows(member, d)
}

func (p *partition) plan(to clock.Actor, theirs clock.Clock, full bool) *replica.Plan {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Plan(to, theirs, full)
}

func (p *partition) survey(s replica.Span) (out surveyed) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	found := p.rep.Survey(s)
	out.Sums = found.Sums
	for _, k := range found.Keys {
		out.Keys, out.Sums = append(out.Keys, []byte(k.Key)), append(out.Sums, k.Sum)
	}
	return out
}

func (p *partition) differences(s replica.Span, theirs replica.Survey) ([]replica.Span, []string) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Differences(s, theirs)
}

func (p *partition) numAncestries() int {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.NumPasts()
}

// pruneAncestries prunes the ancestries of a few thousand keys, and reports whether there may be
// more.
func (p *partition) pruneAncestries() (more bool) {
	p.update(func(r *replica.Replica) { more = r.CollectAged(nil) > 0 })
	return more
}

func (p *partition) pruneHistory(now, before clock.Timestamp, room int64) (left int64) {
	p.update(func(r *replica.Replica) {
		r.ForgetTrails(now, before, room)
		left = r.TrailBytes()
	})
	return left
}

func (p *partition) witnessDots(member clock.Actor, dots []clock.Dot) {
	p.update(func(r *replica.Replica) { r.WitnessDots(member, dots) })
}

// stripContexts frees the per-key contexts that a transfer stored while its clock was still
// unknown. It releases the lock between batches.
func (p *partition) stripContexts() {
	for more := true; more; {
		p.update(func(r *replica.Replica) { more = r.Tidy() })
	}
}

// witness records that a member has everything in the given clock.
func (p *partition) witness(member clock.Actor, has clock.Clock) {
	p.update(func(r *replica.Replica) { r.Witness(member, has) })
}

// persistWithBackfill makes the partition persistent, and schedules a backfill of its keys.
func (p *partition) persistWithBackfill(s *dirtySet) {
	p.update(func(r *replica.Replica) {
		p.isPartial.Store(true)
		p.dirtySet.Store(s)
		p.isNew = true
		r.NoteChanges()
	})
	s.addBackfill(p)
}

// stopPersisting keeps the partition only in memory from now on.
func (p *partition) stopPersisting() {
	before := p.dirtySet.Load()
	if before == nil {
		return
	}
	p.update(func(r *replica.Replica) {
		p.dirtySet.Store(nil)
		p.isPartial.Store(false)
		r.StopKeeping()
	})
	before.removeBackfill(p)
	before.markStale(p.id)
}

// updateAll runs do with all of the partitions write-locked. It sorts parts.
func updateAll(parts []*partition, do func()) {
	slices.SortFunc(parts, func(p, q *partition) int { return p.id.Index - q.id.Index })
	for _, p := range parts {
		p.mu.Lock()
	}
	defer func() {
		for _, p := range parts {
			p.unlock()
		}
	}()
	do()
}

// dropReplicationState drops the outbox and the dot log, which a local table does not need.
func dropReplicationState(r *replica.Replica) {
	r.Discard()
	r.Collect(nil)
}

// sortedPartitions returns the keys of ps in a fixed order, which keeps simulations deterministic.
func sortedPartitions[T any](ps map[*partition]T) []*partition {
	if len(ps) == 0 {
		return nil
	}
	return slices.SortedFunc(maps.Keys(ps), func(a, b *partition) int { return catalogue.ComparePartitions(a.id, b.id) })
}
