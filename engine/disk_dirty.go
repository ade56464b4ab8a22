package engine

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// dirtySet is what has changed and is not on disc yet. Safe for concurrent use.
type dirtySet struct {
	mu      sync.Mutex
	changed map[*partition]struct{}
	// syncDelay is how long these may wait to be written.
	syncDelay time.Duration
	// stale are partitions on disc that are none of this node's: of dropped tables, and of those that its catalogue does not know.
	stale map[catalogue.PartitionID]struct{}
	// backfills are the partial partitions, in the order in which they are written.
	backfills  []*backfill
	failed     atomic.Bool // nothing can be written any more
	rebuilding atomic.Bool // the disc does not have everything yet
}

func newDirtySet() *dirtySet {
	return &dirtySet{changed: map[*partition]struct{}{}, stale: map[catalogue.PartitionID]struct{}{}}
}

func (s *dirtySet) add(p *partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if timeout := time.Duration(p.syncDelay.Load()); len(s.changed) == 0 || timeout < s.syncDelay {
		s.syncDelay = timeout
	}
	s.changed[p] = struct{}{}
}

// pending says whether there is anything to write, and for how long that may wait.
func (s *dirtySet) pending() (timeout time.Duration, some bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.syncDelay, len(s.changed) > 0
}

// take returns the partitions that have changed.
func (s *dirtySet) take() []*partition {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := sortedPartitions(s.changed)
	clear(s.changed)
	return out
}

// addBackfill notes that a partition is to be written in pieces.
func (s *dirtySet) addBackfill(p *partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.backfills = append(s.backfills, &backfill{p: p})
}

// removeBackfill notes that no more pieces of it are to be written.
func (s *dirtySet) removeBackfill(p *partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.backfills = slices.DeleteFunc(s.backfills, func(m *backfill) bool { return m.p == p })
}

// nextBackfill is what the next piece is taken from, nil when no partition is partial.
func (s *dirtySet) nextBackfill() *backfill {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.backfills) == 0 {
		return nil
	}
	return s.backfills[0]
}

// markStale notes that partitions on disc are nobody's any more.
func (s *dirtySet) markStale(ids ...catalogue.PartitionID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range ids {
		s.stale[id] = struct{}{}
	}
}

// takeRemovable returns the stale partitions of which it is certain that they are over, in their order.
func (s *dirtySet) takeRemovable(isOver func(catalogue.PartitionID) bool) (over []catalogue.PartitionID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range s.stale {
		if isOver(id) {
			over = append(over, id)
			delete(s.stale, id)
		}
	}
	slices.SortFunc(over, catalogue.ComparePartitions)
	return over
}

// hasDisk says whether there is a disc that works and has everything.
func (s *store) hasDisk() bool {
	set := s.dirtySet.Load()
	return set != nil && !set.failed.Load() && !set.rebuilding.Load()
}

// resetDisk gives this space an empty disc, on which everything is written at once, or none.
func (s *store) resetDisk(has bool) {
	var next *dirtySet
	if has {
		next = newDirtySet()
	}
	s.useDirtySet(next)
}

// startRebuild gives this space a disc that gets everything little by little.
func (s *store) startRebuild() {
	next := newDirtySet()
	next.rebuilding.Store(true)
	s.useDirtySet(next)
}

func (s *store) useDirtySet(next *dirtySet) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dirtySet.Store(next)
	s.place(s.catalogue, true)
	for _, t := range s.sortedTablesLocked() {
		s.placeTable(t)
	}
}

// hasTablesOnDisk says whether any table is to be on disc.
func (s *store) hasTablesOnDisk() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, t := range s.tables {
		if t.isPersistent {
			return true
		}
	}
	return false
}

// placeTable keeps a table where the catalogue says.
func (s *store) placeTable(t *table) {
	for _, p := range t.parts {
		p.syncDelay.Store(int64(t.options.Sync.Patience()))
		if t.isPersistent {
			p.storageStamp.Store(t.storageChange.Stamp)
			s.place(p, true)
			p.leavingDisk.Store(0)
			continue
		}
		if p.isPersistent() {
			p.leavingDisk.Store(t.storageChange.Stamp)
		}
		p.storageStamp.Store(0)
		s.place(p, false)
	}
}

// place keeps a partition on disc from now on, or in memory alone. What shifts to disc is written whole: in pieces where nobody counts on it before this node says
// that it is there.
func (s *store) place(p *partition, onDisk bool) {
	switch set := s.dirtySet.Load(); {
	case !onDisk || set == nil:
		p.stopPersisting()
	case p.dirtySet.Load() == set:
	case (set.rebuilding.Load() || p.storageStamp.Load() != 0) && p.hasKeys():
		p.persistWithBackfill(set)
	default:
		p.persistTo(set)
	}
}

// A partition that a disc lacks gets there in pieces, one with each batch, beside all that changes
// of it meanwhile. Until the last piece it is partial: the disc has a mark in place of its clock,
// which would say of each missing key that it was deleted. A start takes nothing of such a one.

const (
	// backfillBytes is how much of what has not changed is written at a time, and backfillKeys for how
	// many keys nobody else gets at their partition.
	backfillBytes = 1 << 20
	backfillKeys  = 256
	// partialState is that mark. No state of a replica is so short.
	partialState = "\x00"
)

// backfill is what a disc lacks of a partition.
type backfill struct {
	p    *partition
	keys []string // nil before the first piece; the step owns them
}

// nextBackfillChunk takes the next keys that the disc lacks. What gather takes has to follow in the same
// batch: it has what writers have changed since, and the clocks.
func (ps *persister) nextBackfillChunk() (out []DiskChange) {
	ps.store.mu.RLock() // no table changes its place meanwhile
	defer ps.store.mu.RUnlock()
	set, here := ps.store.dirtySet.Load(), volume{number: ps.boot.volumes.Current}
	for size := 0; size < backfillBytes; {
		next := set.nextBackfill()
		if next == nil || !next.begin() {
			break
		}
		prefix := partitionKey(next.p.id)
		for _, o := range next.take(backfillBytes - size) {
			out = append(out, DiskChange{Key: here.key(objectKey(prefix, o.Key)), Value: o.Object})
			size += len(o.Key) + len(o.Object)
		}
		if len(next.keys) == 0 {
			set.removeBackfill(next.p)
			next.p.isPartial.Store(false)
			next.p.update((*replica.Replica).NoteState)
		}
	}
	return out
}

// begin lists the keys, and says whether they can be written: first a batch has to remove what the
// disc had of the partition.
func (b *backfill) begin() bool {
	if b.keys == nil {
		b.p.view(func(r *replica.Replica) {
			if !b.p.isNew {
				b.keys = r.ToKeep()
			}
		})
		slices.Sort(b.keys) // so that a simulation replays
	}
	return b.keys != nil
}

// take returns the next keys that are still there, of some bytes and one more at most.
func (b *backfill) take(bytes int) (out []replica.PersistedObject) {
	b.p.view(func(r *replica.Replica) {
		for n := 0; n < backfillKeys && bytes > 0 && len(b.keys) > 0; n++ {
			if o := r.KeepKey(b.keys[0]); o.Object != nil {
				out = append(out, o)
				bytes -= len(o.Object)
			}
			b.keys = b.keys[1:]
		}
	})
	return out
}
