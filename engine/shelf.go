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
	stale map[catalogue.PartitionID]struct{}
	// lacks are the partial partitions, in the order in which they are written.
	lacks  []*remainder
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

// enqueue notes that a partition is to be written in pieces.
func (s *shelf) enqueue(p *partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lacks = append(s.lacks, &remainder{p: p})
}

// dequeue notes that no more pieces of it are to be written.
func (s *shelf) dequeue(p *partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lacks = slices.DeleteFunc(s.lacks, func(m *remainder) bool { return m.p == p })
}

// next is what the next piece is taken from, nil when no partition is partial.
func (s *shelf) next() *remainder {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.lacks) == 0 {
		return nil
	}
	return s.lacks[0]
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
	var next *shelf
	if has {
		next = newShelf()
	}
	s.useShelf(next)
}

// fillShelf gives this space a disc that gets everything little by little.
func (s *space) fillShelf() {
	next := newShelf()
	next.fills.Store(true)
	s.useShelf(next)
}

func (s *space) useShelf(next *shelf) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shelf.Store(next)
	s.place(s.catalogue, true)
	for _, t := range s.sortedTablesLocked() {
		s.placeTable(t)
	}
}

// hasTablesOnDisc says whether any table is to be on disc.
func (s *space) hasTablesOnDisc() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, t := range s.tables {
		if t.isKept {
			return true
		}
	}
	return false
}

// placeTable keeps a table where the catalogue says.
func (s *space) placeTable(t *table) {
	for _, p := range t.parts {
		p.patience.Store(int64(t.options.Sync.Patience()))
		if t.isKept {
			p.shifted.Store(t.shift.Stamp)
			s.place(p, true)
			p.lingers.Store(0)
			continue
		}
		if p.isKept() {
			p.lingers.Store(t.shift.Stamp)
		}
		p.shifted.Store(0)
		s.place(p, false)
	}
}

// place keeps a partition on disc from now on, or in memory alone. What shifts to disc is written whole: in pieces where nobody counts on it before this node says
// that it is there.
func (s *space) place(p *partition, onDisc bool) {
	switch shelf := s.shelf.Load(); {
	case !onDisc || shelf == nil:
		p.keepNot()
	case p.shelf.Load() == shelf:
	case (shelf.fills.Load() || p.shifted.Load() != 0) && p.hasKeys():
		p.keepInPieces(shelf)
	default:
		p.keepOn(shelf)
	}
}

// keepNot keeps the partition in memory alone from now on.
func (p *partition) keepNot() {
	before := p.shelf.Load()
	if before == nil {
		return
	}
	p.change(func(r *replica.Replica) {
		p.shelf.Store(nil)
		p.isPartial.Store(false)
		r.StopKeeping()
	})
	before.dequeue(p)
	before.leave(p.id)
}
