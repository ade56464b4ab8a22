package engine

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// Spilling while a node reads its store; see the overview in spill.go.
//
// Nobody knows beforehand how much memory the keys and the other tables will need. So once the data exceed half of their
// share, all values leave, also those that have been read already.

// startSpiller is shared by the goroutines that read partitions.
type startSpiller struct {
	state *spillState
	// data is the memory of the replicas so far, and peak the most that it has been.
	data, peak atomic.Int64
	// failure is set if the data do not fit, and cannot leave either.
	failure atomic.Pointer[error]

	mu sync.Mutex
	// waiting has the partitions that were read whole before their values had to leave.
	waiting []*partitionSpiller
}

// partitionSpiller follows the reading of one partition.
type partitionSpiller struct {
	*startSpiller

	table   *table
	values  *spilledValues
	rep     *replica.Replica
	counted int64
	// isSpilling is set once the earlier values have left.
	isSpilling bool
}

// of returns the spiller of a partition, or nil if that has no scratch file.
func (s *startSpiller) of(t *table, p *partition) *partitionSpiller {
	if p.spill.values == nil {
		return nil
	}
	return &partitionSpiller{startSpiller: s, table: t, values: p.spill.values}
}

func (s *startSpiller) err() error {
	if err := s.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// mustSpill reports whether the partition's values have to leave. Those of a table that is not three-way do so only if the
// node could not run otherwise, for example because a large table has lost its handler.
func (ps *partitionSpiller) mustSpill() bool {
	limit, peak := ps.state.folder.Load().Memory, ps.peak.Load()
	if ps.table.shouldSpill() && peak > limit.DataShare()/2 {
		return true
	}
	return ps.table.canSpill() && (ps.state.takesAll() || peak-limit.DataShare()/8 > limit.DataShareWithReserve())
}

// restored is called after each key. It reports whether the reading may continue.
func (ps *partitionSpiller) restored(r *replica.Replica, key string) bool {
	ps.rep = r
	if ps.isSpilling {
		if s, ok := r.Spillable(key, ps.state.minBytes()); ok {
			ps.spill([]replica.Spillable{s})
		}
	}
	if abs(r.Memory().Data-ps.counted) > maxGranule {
		ps.catchUp()
	}
	return ps.failure.Load() == nil
}

// catchUp counts the partition, and spills what has been read if the time has come.
func (ps *partitionSpiller) catchUp() {
	ps.count()
	if !ps.isSpilling && ps.mustSpill() {
		ps.spillAll()
	}
	for _, other := range ps.takeDue() {
		other.spillAll()
	}
}

func (ps *partitionSpiller) count() {
	now := ps.rep.Memory().Data
	if data := ps.data.Add(now - ps.counted); data > ps.peak.Load() {
		ps.peak.Store(data)
	}
	ps.counted = now
}

func (ps *partitionSpiller) spillAll() {
	ps.isSpilling = true
	ps.state.beginSpilling(ps.table)
	var at replica.Sweep
	for hasEnded := false; !hasEnded; hasEnded = at == (replica.Sweep{}) {
		ps.spill(ps.rep.NextSpillable(&at, ps.state.minBytes(), isNeverInUse))
	}
	ps.count()
}

func (ps *partitionSpiller) spill(found []replica.Spillable) {
	_ = ps.values.ClearFreed() // a damaged partition is copied, and frees its places; the worker reports a failure
	found, err := ps.values.store(found)
	for i := range found {
		ps.rep.Spill(&found[i], isNeverInUse)
	}
	if limit := ps.state.folder.Load().Memory.Bytes(); err != nil && ps.data.Load() > limit-limit/4 {
		ps.failure.Store(new(fmt.Errorf("%w, and values cannot move to the disk (%w): free space there, or raise --max-memory", kv.ErrMemoryFull, err)))
	}
}

// finish is called when the partition has been read. Its replica may then be changed by the other readers.
func (ps *partitionSpiller) finish() {
	if ps == nil || ps.rep == nil {
		return
	}
	if ps.catchUp(); !ps.isSpilling && ps.table.shouldSpill() {
		ps.addWaiting(ps)
	}
}

func (s *startSpiller) addWaiting(ps *partitionSpiller) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting = append(s.waiting, ps)
}

func (s *startSpiller) takeDue() (due []*partitionSpiller) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.waiting) > 0 && s.waiting[0].mustSpill() {
		due, s.waiting = s.waiting, nil
	}
	return due
}

// finishSpilledStart completes the contexts of the tables that have been read; see replica.Replica.DropFromContexts.
func (s *store) finishSpilledStart() {
	if s.spill.folder.Load() == nil {
		return
	}
	for _, t := range s.allTables() {
		for _, p := range t.parts {
			if t.isReplicated() {
				p.update(func(r *replica.Replica) { r.DropFromContexts(s.isRetired) })
			}
		}
	}
	s.spill.numLocked.Store(0) // nobody has waited for those reads
}
