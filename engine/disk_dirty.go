package engine

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// dirtySet tracks what has changed and is not on disk yet. Safe for concurrent use.
type dirtySet struct {
	mu      sync.Mutex
	changed map[*partition]struct{}
	// syncDelay is the shortest sync delay of the changed partitions.
	syncDelay time.Duration
	// stale holds partitions that are on disk but not open: those of dropped tables, and of tables
	// that the catalogue does not know.
	stale map[catalogue.PartitionID]struct{}
	// backfills lists the partial partitions, in the order in which they are written.
	backfills  []*backfill
	failed     atomic.Bool // a batch has failed, and nothing more is written
	rebuilding atomic.Bool // the disk does not have everything yet
}

func newDirtySet() *dirtySet {
	return &dirtySet{changed: map[*partition]struct{}{}, stale: map[catalogue.PartitionID]struct{}{}}
}

// add is called with the partition locked.
func (s *dirtySet) add(p *partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if delay := time.Duration(p.syncDelay.Load()); len(s.changed) == 0 || delay < s.syncDelay {
		s.syncDelay = delay
	}
	if p.rep.IsEditLogDue() {
		s.syncDelay = 0
	}
	s.changed[p] = struct{}{}
}

// pending reports whether there is anything to write, and how long that may wait.
func (s *dirtySet) pending() (delay time.Duration, some bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.syncDelay, len(s.changed) > 0
}

// take returns and clears the changed partitions.
func (s *dirtySet) take() []*partition {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := sortedPartitions(s.changed)
	clear(s.changed)
	return out
}

// addBackfill schedules the backfill of a partition.
func (s *dirtySet) addBackfill(p *partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.backfills = append(s.backfills, &backfill{p: p})
}

// removeBackfill ends or cancels the backfill of a partition.
func (s *dirtySet) removeBackfill(p *partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.backfills = slices.DeleteFunc(s.backfills, func(m *backfill) bool { return m.p == p })
}

// nextBackfill returns the backfill to continue, or nil if no partition is partial.
func (s *dirtySet) nextBackfill() *backfill {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.backfills) == 0 {
		return nil
	}
	return s.backfills[0]
}

// markStale notes that partitions on disk are no longer in use.
func (s *dirtySet) markStale(ids ...catalogue.PartitionID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range ids {
		s.stale[id] = struct{}{}
	}
}

// takeRemovable removes and returns, in order, the stale partitions that are certain to be
// obsolete.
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

// hasDisk reports whether there is a working disk that is not being rebuilt.
func (s *store) hasDisk() bool {
	set := s.dirtySet.Load()
	return set != nil && !set.failed.Load() && !set.rebuilding.Load()
}

// resetDisk switches the store to an empty disk, to which the next batch writes everything, or to
// none.
func (s *store) resetDisk(has bool) {
	var next *dirtySet
	if has {
		next = newDirtySet()
	}
	s.useDirtySet(next)
}

// startRebuild switches the store to an empty disk that is filled by backfills.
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
	for _, t := range s.allTablesLocked() {
		s.placeTable(t)
	}
}

// hasTablesOnDisk reports whether any table is persistent.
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

// placeTable persists a table or stops doing so, as the catalogue says.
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
	s.alignEditLogs(t)
}

// place starts or stops persisting a partition. Starting writes all of it, normally in the next
// batch. During a rebuild or a storage change a backfill spreads that over many batches, which is
// safe because nobody relies on this disk until the node announces that it is complete.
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

// A backfill writes the existing keys of a partition to a disk that lacks them: one chunk with each
// batch, alongside the partition's ongoing changes. Until the last chunk the partition is partial.
// Its clock is not written meanwhile, because it would make every missing key look deleted. A
// marker takes the clock's place, and at startup a partition with that marker is discarded.

const (
	// backfillBytes is the size of one chunk. backfillKeys bounds the keys read while the
	// partition's lock is held.
	backfillBytes = 1 << 20
	backfillKeys  = 256
	// partialState is the marker of a partial partition. No encoded replica state is this short.
	partialState = "\x00"
)

// backfill is what a disk still lacks of one partition.
type backfill struct {
	p    *partition
	keys []string // nil before the first chunk; owned by the step
}

// nextBackfillChunk returns the next keys that the disk lacks. The result of collectChanges must
// follow in the same batch, since it has later writes and the clocks.
func (s *store) nextBackfillChunk(here volume) (out []DiskChange) {
	s.mu.RLock() // no table changes its storage meanwhile
	defer s.mu.RUnlock()
	set := s.dirtySet.Load()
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
		next.p.view(s.noteStoredAdditions)
		if len(next.keys) == 0 {
			set.removeBackfill(next.p)
			next.p.isPartial.Store(false)
			next.p.update((*replica.Replica).NoteState)
		}
	}
	return out
}

// begin lists the keys, and reports whether they can be written. An earlier batch must first have
// cleared the partition's range on disk.
func (b *backfill) begin() bool {
	if b.keys == nil {
		b.p.view(func(r *replica.Replica) {
			if !b.p.isNew {
				b.keys = r.ToKeep()
			}
		})
		slices.Sort(b.keys) // keeps simulations deterministic
	}
	return b.keys != nil
}

// take returns the next keys that still exist. Their size exceeds bytes by at most one key.
func (b *backfill) take(bytes int) (out []replica.PersistedObject) {
	b.p.update(func(r *replica.Replica) { // the replica notes the format of what it encodes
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
