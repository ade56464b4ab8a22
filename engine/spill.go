package engine

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/scratch"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/users/quota"
	"github.com/kvnode/kvnode/kv"
)

// Tables that are larger than memory.
//
// Keys and clocks are always in memory. Once the data take more than half of their share, the quiet values of three-way
// tables on disk are spilled: they move to a scratch file (package scratch). The store remains the only durable copy,
// and no other node can tell where a value is.
//
//   - A worker writes values without a lock, and replaces the cells that are still unchanged (spill_worker.go). A value
//     must be its key's only version, so the worker also settles quiet conflicts (spill_worker.go). A starting node spills
//     while it reads the store (spill_worker.go).
//   - A read loads its value without a lock, and leaves it in the file. So a scan evicts nothing, and the kernel's page
//     cache keeps what is read often. Transfers do the same between two steps.
//   - A write needs the old value as its base. It first takes that back into memory, and marks the key as in use for a
//     few seconds. The network's goroutine does that for the keys of a frame (spill_load.go).
//   - Any other code that asks a replica for a version makes it read the file under the lock. That is counted.
//   - Writers and transfers wait while values arrive faster than they leave.
//
// Whatever is read is checked against the hashes in the cell. If the file has lost a value, it is read from the store.
// If that lacks it too, the process stops, since its caller can be given neither a value nor an absence.

// spillState is what the partitions of a store share. Safe for concurrent use.
type spillState struct {
	// folder is nil if values cannot leave memory.
	folder atomic.Pointer[scratch.Folder]
	// saved is where the store has the tables, or nil.
	saved atomic.Pointer[volume]
	// isOn is set once any partition is.
	isOn                  atomic.Bool
	isWorking, isSettling atomic.Bool
	collectionsDue        atomic.Int64 // see noteDropped
	numValues             atomic.Int64
	numReads, numLocked   atomic.Uint64
	numFailures           atomic.Uint64
	failure               atomic.Pointer[error] // the latest one that has not been reported
	// fixed is the size of the data without records, caches and the values that can leave.
	fixed atomic.Int64
	// Writers wait while the data exceed ceiling, but not after waitUntil, in Unix nanoseconds.
	ceiling, waitUntil atomic.Int64
	// worker belongs to whoever has set isWorking, and lastSettled to whoever has set isSettling.
	worker      spillWorker
	lastSettled tableKey
}

func (s *spillState) noteFailure(err error) {
	if !errors.Is(err, scratch.ErrNoRoom) { // the disk has its own alarm
		s.numFailures.Add(1)
		s.failure.Store(&err)
	}
}

// takesAll reports whether every value leaves that can, as in simulations.
func (s *spillState) takesAll() bool {
	folder := s.folder.Load()
	return folder != nil && folder.TakesAll
}

func (s *spillState) minBytes() int {
	if s.takesAll() {
		return 1
	}
	return replica.MinSpilledBytes
}

// useScratchOf takes the scratch folder of a disk, if it has one. Tables that are opened later can then spill.
func (s *spillState) useScratchOf(d Disk) {
	if with, ok := d.(interface{ Scratch() *scratch.Folder }); ok {
		s.folder.CompareAndSwap(nil, with.Scratch())
	}
}

// partitionSpill is a partition's part of the spillState.
type partitionSpill struct {
	// values is nil without a scratch folder. It is set before the table is shared.
	values *spilledValues
	// isOn is set before the first value leaves, and stays set.
	isOn atomic.Bool
	// inUse has the hashes of the keys that were taken for writes, in this period and the one before. Guarded by the
	// partition's lock.
	inUse [2]map[uint64]struct{}
	// sweep belongs to the worker.
	sweep replica.Sweep
}

// maxKeysInUse bounds the keys of a partition that are marked in one period.
const maxKeysInUse = 4096

func (s *partitionSpill) markInUse(key string) {
	if len(s.inUse[0]) == maxKeysInUse {
		s.beginPeriod()
	}
	if s.inUse[0] == nil {
		s.inUse[0] = map[uint64]struct{}{}
	}
	s.inUse[0][xxh3.HashString(key)] = struct{}{}
}

func (s *partitionSpill) beginPeriod() { s.inUse = [2]map[uint64]struct{}{nil, s.inUse[0]} }

func (s *partitionSpill) isInUse(key string) bool {
	hash := xxh3.HashString(key)
	_, is := s.inUse[0][hash]
	_, was := s.inUse[1][hash]
	return is || was
}

func isNeverInUse(string) bool { return false }

// attach lets the values of a replica leave memory.
func (s *partitionSpill) attach(r *replica.Replica) {
	if s.values != nil {
		r.UseScratch(s.values)
	}
}

// openScratch gives a new table its scratch file.
func (s *store) openScratch(t *table) {
	folder := s.spill.folder.Load()
	if folder == nil || t.parts[0].spill.values != nil {
		return
	}
	file := folder.NewFile()
	for _, p := range t.parts {
		p.spill.values = &spilledValues{File: file, id: p.id, state: &s.spill, memory: &s.memory, unprunedBytes: &s.unprunedBytes}
		p.update(p.spill.attach)
	}
}

// canSpill reports whether the values of a table can be out of memory.
func (t *table) canSpill() bool {
	return t.parts[0].spill.values != nil && t.isPersistent && kinds.CanBeThreeWay(t.options) && !t.hasTypedValues()
}

// shouldSpill reports whether they leave when memory is short. A table that is being restored has no mode yet.
func (t *table) shouldSpill() bool { return t.canSpill() && (t.isThreeWay() || t.isStaged) }

// hasSpilled reports whether some of a table's values may be out of memory. It takes no lock.
func (t *table) hasSpilled() bool { return t.parts[0].spill.isOn.Load() }

// beginSpilling makes the users of a table look for spilled values.
func (s *spillState) beginSpilling(t *table) {
	s.isOn.Store(true)
	for _, p := range t.parts {
		p.spill.isOn.Store(true)
	}
}

func (t *table) spillCounts() (all replica.SpillCounts) {
	for _, p := range t.parts {
		p.view(func(r *replica.Replica) {
			c := r.SpillCounts()
			all.NumSpilled += c.NumSpilled
			all.SpilledBytes += c.SpilledBytes
			all.LargeBytes += c.LargeBytes
		})
	}
	return all
}

// spilledValues reads and writes the spilled values of one partition. It is immutable.
type spilledValues struct {
	*scratch.File

	id            catalogue.PartitionID
	state         *spillState
	memory        *memoryAccount
	unprunedBytes *atomic.Int64 // that of the store
}

var _ replica.Scratch = (*spilledValues)(nil)

var errScratchDiffers = errors.New("a scratch file does not have what was written")

// load reads a value. Without the partition's lock, it also fails if the key has just changed.
func (sv *spilledValues) load(s *replica.Spilled) (replica.Version, error) {
	sv.state.numReads.Add(1)
	b, err := sv.Read(s.Place())
	v, ok := s.With(b)
	if !ok {
		return v, cmp.Or(err, errScratchDiffers)
	}
	return v, nil
}

// MustLoad implements replica.Scratch.
func (sv *spilledValues) MustLoad(s replica.Spilled) replica.Version {
	sv.state.numLocked.Add(1)
	v, err := sv.load(&s)
	if err == nil {
		return v
	}
	if v, ok := sv.loadSaved(&s); ok {
		sv.state.noteFailure(fmt.Errorf("%w, so values are read from the store, which is slow: check the disk, and restart the node", err))
		return v
	}
	err = fmt.Errorf("table %s: %w, and the store lacks the value too: check the disk, and start the node again", sv.id.Table, err)
	sv.state.folder.Load().Stop(err)
	panic(err)
}

// loadSaved reads a value from the store.
func (sv *spilledValues) loadSaved(s *replica.Spilled) (v replica.Version, ok bool) {
	if saved := sv.state.saved.Load(); saved != nil {
		prefix := partitionKey(sv.id)
		_ = readRow(saved, objectKey(prefix, s.Key()), func(stored []byte) { // ok says enough
			if object, err := patched(saved, prefix, s.Key(), stored); err == nil {
				v, ok = s.WithPersisted(object)
			}
		})
	}
	return v, ok
}

// store writes values, and returns those before the first failure.
func (sv *spilledValues) store(found []replica.Spillable) ([]replica.Spillable, error) {
	for i := range found {
		if err := found[i].Store(sv.File); err != nil {
			sv.state.noteFailure(fmt.Errorf("values stay in memory: %w", err))
			return found[:i], err
		}
	}
	return found, nil
}

// ScratchStatus describes the values that are out of memory, or is nil if none has left.
func (e *Engine) ScratchStatus() *kv.ScratchStatus {
	s := &e.shared.store.spill
	if !s.isOn.Load() {
		return nil
	}
	return &kv.ScratchStatus{
		Values: s.numValues.Load(), Bytes: s.folder.Load().Bytes(),
		Reads: s.numReads.Load(), BlockingReads: s.numLocked.Load(), Failures: s.numFailures.Load(),
	}
}

// ScratchRoom says how much of the room on disk the spilled values have taken.
func (e *Engine) ScratchRoom() quota.Room {
	s := &e.shared.store.spill
	folder := s.folder.Load()
	if !s.isOn.Load() || folder.Room == nil {
		return quota.Room{}
	}
	const copies = 3 // in the scratch file, in the store, and during compactions
	return quota.Room{Used: folder.Bytes(), Capacity: folder.Bytes() + max(folder.Room(), 0)/copies}
}

// checkRoomInMemory refuses to move a table to memory if its values would not fit there.
func (sh *sharedState) checkRoomInMemory(t *table, to kv.Storage) error {
	if to != kv.InMemory || !t.hasSpilled() {
		return nil
	}
	needed, free := t.spillCounts().SpilledBytes, sh.roomToUnspill()
	if needed > max(free, 0) {
		return sh.errTooLargeForMemory("the rest of the table", needed, free)
	}
	return nil
}

// outageDivisor gives the part of the room for data up to which the history may grow by values that writes take back.
const outageDivisor = 3

// checkRoomForOutage refuses to take spilled values back for writes, if too many must stay for absent members.
// Deleting a whole table would fill this node, and the returning member could not hold as much while it catches up.
func (sh *sharedState) checkRoomForOutage(t *table, bytes int64) error {
	v, share := sh.published.Load(), sh.cfg.Memory.DataShare()
	keepsValues := bytes > 0 && t.isReplicated() && v.hasAbsentMembers()
	hasRoom := sh.store.memory.history.Load()+bytes <= share/outageDivisor && !sh.isAboveOwnCeiling(bytes)
	if !keepsValues || hasRoom {
		return nil
	}
	if wouldFit := t.spillCounts().SpilledBytes <= share-sh.dataBytes(); wouldFit {
		return nil
	}
	return fmt.Errorf("%w: replaced and deleted values stay in memory for the members that are down (%s): "+
		"start them, or 'kvnode cluster forget' them if gone permanently", kv.ErrMemoryFull, v.disconnected(v.known))
}
