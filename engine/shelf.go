package engine

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// shelf is what has changed and is not on disc yet. Safe for concurrent use.
type shelf struct {
	mu      sync.Mutex
	changed map[*partition]struct{}
	// patience is how long these may wait to be written.
	patience time.Duration
	// stale are partitions on disc that are none of this node's: of dropped tables, and of those that its catalogue does not know.
	stale  map[catalogue.PartitionID]struct{}
	failed atomic.Bool // nothing can be written any more
	fills  atomic.Bool // the disc does not have everything yet
}

func newShelf() *shelf {
	return &shelf{changed: map[*partition]struct{}{}, stale: map[catalogue.PartitionID]struct{}{}}
}

func (s *shelf) note(p *partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if patience := time.Duration(p.patience.Load()); len(s.changed) == 0 || patience < s.patience {
		s.patience = patience
	}
	s.changed[p] = struct{}{}
}

// waits says whether there is anything to write, and for how long that may wait.
func (s *shelf) waits() (patience time.Duration, some bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.patience, len(s.changed) > 0
}

// take returns the partitions that have changed.
func (s *shelf) take() []*partition {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := sortedPartitions(s.changed)
	clear(s.changed)
	return out
}

// leave notes that partitions on disc are nobody's any more.
func (s *shelf) leave(ids ...catalogue.PartitionID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range ids {
		s.stale[id] = struct{}{}
	}
}

// clear returns the stale partitions of which it is certain that they are over, in their order.
func (s *shelf) clear(isOver func(catalogue.PartitionID) bool) (over []catalogue.PartitionID) {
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

// hasDisc says whether there is a disc that works and has everything.
func (s *space) hasDisc() bool {
	shelf := s.shelf.Load()
	return shelf != nil && !shelf.failed.Load() && !shelf.fills.Load()
}

// keepOnDisc gives this space an empty disc, on which everything is written at once, or none.
func (s *space) keepOnDisc(has bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var next *shelf
	if has {
		next = newShelf()
	}
	s.shelf.Store(next)
	s.place(s.catalogue, true)
	for _, t := range s.tables {
		s.placeTable(t)
	}
}

// fillShelf gives this space a disc that gets everything little by little, and returns the partitions that are to be there.
func (s *space) fillShelf() []*partition {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := newShelf()
	next.fills.Store(true)
	s.shelf.Store(next)
	out := []*partition{s.catalogue}
	for _, t := range s.sortedTablesLocked() {
		if t.options.Storage == OnDisc {
			out = append(out, t.parts[:]...)
		}
	}
	return out
}

// shelve notes from now on what changes of a partition, and says whether it is to be on disc: its table may have been dropped meanwhile.
func (s *space) shelve(p *partition) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	t, open := s.tables[p.id.Table]
	if p != s.catalogue && (!open || t.parts[p.id.Index] != p || t.options.Storage != OnDisc) {
		return false
	}
	if shelf := s.shelf.Load(); p.shelf.Load() != shelf {
		p.change(func(r *replica.Replica) {
			p.shelf.Store(shelf)
			p.isNew = false
			r.NoteChanges()
		})
	}
	return true
}

// hasTablesOnDisc says whether any table is to be on disc.
func (s *space) hasTablesOnDisc() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, t := range s.tables {
		if t.options.Storage == OnDisc {
			return true
		}
	}
	return false
}

// placeTable keeps a table where its options say.
func (s *space) placeTable(t *table) {
	for _, p := range t.parts {
		p.patience.Store(int64(t.options.Sync.Patience()))
		s.place(p, t.options.Storage == OnDisc)
	}
}

// place keeps a partition on disc from now on, or in memory alone. What turns to disc is written whole.
func (s *space) place(p *partition, onDisc bool) {
	shelf, before := s.shelf.Load(), p.shelf.Load()
	switch {
	case onDisc && shelf != nil:
		if before != shelf && (!shelf.fills.Load() || !p.hasKeys()) { // what has keys gets its turn
			p.keepOn(shelf)
		}
	case before != nil:
		p.keepNot()
		if shelf != nil {
			shelf.leave(p.id)
		}
	}
}

// keepNot keeps the partition in memory alone from now on.
func (p *partition) keepNot() {
	p.change(func(r *replica.Replica) {
		p.shelf.Store(nil)
		r.StopKeeping()
	})
}
