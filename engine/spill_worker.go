package engine

import (
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// The worker that moves values; see the overview in spill.go. Each tick starts it, unless it is still running.

const (
	// usePeriod is the least time for which a key stays in use.
	usePeriod = 2 * time.Second
	// spillTimeout is how long writers keep waiting for a worker that frees nothing. Records are collected sooner than
	// that, unless a member is down.
	spillTimeout = 5 * time.Second
	// spillRounds bounds how often one run visits each partition.
	spillRounds = 8
	// maxResavedBytes is the size of the unsaved changes up to which outdated keys are added to them.
	maxResavedBytes = 2 << 20
	// failureInterval is the time between alarms about the scratch files.
	failureInterval = time.Minute
)

// spillWorker is what the worker remembers between its runs.
type spillWorker struct {
	nextPeriod, nextAlarm time.Time
	lastData              int64
	// turn is the partition that was visited last.
	turn int
}

// moveValues is the effect that runs the worker.
type moveValues struct{}

func (moveValues) effect() {}

// tickSpill starts the worker if it may have work.
func (c *Core) tickSpill(tables []*table, hasOutdated bool) {
	s := &c.shared.store.spill
	if s.folder.Load() == nil {
		return
	}
	isShort := s.takesAll() || c.shared.dataBytes() > c.shared.cfg.Memory.DataShare()/2 && slices.ContainsFunc(tables, (*table).shouldSpill)
	mayHaveWork := isShort || hasOutdated || s.isOn.Load()
	if !mayHaveWork {
		return
	}
	s.saved.Store(&volume{c.persister.disk, c.boot.volumes.Current})
	if !s.isWorking.Swap(true) {
		c.do(moveValues{})
	}
	if s.takesAll() {
		return
	}
	if c.shared.isSpillingEffective() && c.shared.isAboveTarget() {
		c.repair.syncWithin(urgentSyncInterval) // values cannot leave until their records are collected
	}
	c.maybeSettleQuiet()
}

// moveValues performs the effect.
func (sh *sharedState) moveValues() {
	s := &sh.store.spill
	defer s.isWorking.Store(false)
	tables := sh.store.allTables()
	hasMoved := sh.spillExcess(tables)
	var numValues int64
	for _, t := range tables {
		sh.saveOutdated(t)
		if !t.hasSpilled() {
			continue
		}
		sh.unspillUnwanted(t)
		if err := t.parts[0].spill.values.ClearFreed(); err != nil {
			s.noteFailure(err)
		}
		numValues += t.spillCounts().NumSpilled
	}
	s.numValues.Store(numValues)
	sh.endPeriod(tables)
	sh.noteSpillProgress(hasMoved)
	if now := sh.cfg.Now(); s.failure.Load() != nil && !now.Before(s.worker.nextAlarm) {
		s.worker.nextAlarm = now.Add(failureInterval)
		sh.report(Event{Kind: EventAlarm, Err: *s.failure.Swap(nil)})
	}
}

// spillExcess moves values out until the data are at their target, and reports whether it has moved any.
func (sh *sharedState) spillExcess(tables []*table) (hasMoved bool) {
	s := &sh.store.spill
	tables = slices.DeleteFunc(slices.Clone(tables), func(t *table) bool { return !sh.wantsToSpill(t) })
	target := sh.setSpillTarget(tables)
	if sh.dataBytes() <= target || !sh.store.hasDisk() {
		return false
	}
	var parts []*partition
	for _, t := range tables {
		if t.hasSpilled() { // otherwise the writes in progress, which have not marked their keys, get until the next run
			parts = append(parts, t.parts[:]...)
		}
		s.beginSpilling(t)
	}
	numFruitless := 0
	for range spillRounds * len(parts) {
		if numFruitless == len(parts) || sh.dataBytes() <= target {
			break
		}
		s.worker.turn = (s.worker.turn + 1) % len(parts)
		if numFruitless++; parts[s.worker.turn].spillNext() {
			numFruitless, hasMoved = 0, true
		}
	}
	return hasMoved
}

func (sh *sharedState) wantsToSpill(t *table) bool {
	return t.shouldSpill() || t.canSpill() && sh.store.spill.takesAll()
}

// setSpillTarget decides how large the data should be, and from which size writers wait.
func (sh *sharedState) setSpillTarget(tables []*table) (target int64) {
	s, share := &sh.store.spill, sh.cfg.Memory.DataShare()
	if s.takesAll() {
		return 0
	}
	fixed := sh.dataBytes()
	for _, t := range tables {
		fixed -= t.spillCounts().LargeBytes
	}
	// If the keys alone take half, a few values still stay. The sweep would otherwise visit all keys for each new one.
	target = max(share/2, fixed+share/32)
	fixed -= sh.store.memory.history.Load() + sh.evictableBytes()
	s.fixed.Store(max(fixed, 0))
	s.ceiling.Store(max(share/4*3, min(fixed+share/8, share-share/32), fixed+share/16))
	return target
}

// spillNext moves the next few values out of memory, and reports whether there were any.
func (p *partition) spillNext() (hasMoved bool) {
	sv, isInUse := p.spill.values, p.spill.isInUse
	if sv.state.takesAll() {
		isInUse = isNeverInUse
	}
	var found []replica.Spillable
	p.view(func(r *replica.Replica) {
		hasCandidates := r.SpillCounts().LargeBytes > 0 || sv.state.takesAll()
		if hasCandidates && !p.isPartial.Load() {
			found = r.NextSpillable(&p.spill.sweep, sv.state.minBytes(), isInUse)
		}
	})
	if found, _ = sv.store(found); len(found) == 0 { // which has noted a failure
		return false
	}
	p.update(func(r *replica.Replica) {
		for i := range found {
			hasMoved = r.Spill(&found[i], isInUse) || hasMoved
		}
	})
	return hasMoved
}

// unspillUnwanted takes back the values of a table that is no longer three-way or on disk, as far as they fit.
func (sh *sharedState) unspillUnwanted(t *table) {
	for _, p := range t.parts {
		if sh.wantsToSpill(t) || sh.roomToUnspill() <= 0 {
			return
		}
		var keys []string
		p.view(func(r *replica.Replica) {
			if r.SpillCounts().NumSpilled > 0 {
				keys = r.NextSpilled(&p.spill.sweep)
			}
		})
		for _, key := range keys {
			p.unspill(key)
		}
	}
}

// roomToUnspill returns how much of such values may come back, without making the node full.
func (sh *sharedState) roomToUnspill() int64 { return sh.cfg.Memory.DataShare()/8*7 - sh.dataBytes() }

// saveOutdated has some of the keys stored again whose contexts on disk are outdated. Their values come back for that, so
// it waits until those of the earlier runs have left.
func (sh *sharedState) saveOutdated(t *table) {
	if t.hasSpilled() && sh.isAboveTarget() && !sh.store.spill.takesAll() {
		return
	}
	for _, p := range t.parts {
		lacksRoom := t.hasSpilled() && sh.isAboveOwnCeiling(0) && !sh.store.spill.takesAll()
		if lacksRoom || sh.store.memory.unsaved.Load() >= maxResavedBytes {
			return
		}
		var keys []string
		p.update(func(r *replica.Replica) { keys = r.TakeOutdated() })
		for _, key := range keys {
			p.unspill(key)
			p.update(func(r *replica.Replica) { r.SaveAgain(key) })
		}
	}
}

// isAboveTarget reports whether clearly more values and records are in memory than should stay there.
func (sh *sharedState) isAboveTarget() bool {
	share := sh.cfg.Memory.DataShare()
	return sh.dataBytes()-sh.evictableBytes() > max(share/2, sh.store.spill.fixed.Load())+share/16
}

// endPeriod releases the keys that are no longer in use, and the files of dropped tables.
func (sh *sharedState) endPeriod(tables []*table) {
	s, now := &sh.store.spill, sh.cfg.Now()
	if now.Before(s.worker.nextPeriod) {
		return
	}
	s.worker.nextPeriod = now.Add(usePeriod)
	for _, t := range tables {
		for _, p := range t.parts {
			p.update(func(*replica.Replica) { p.spill.beginPeriod() })
		}
	}
	if s.collectionsDue.Load() > 0 && !s.takesAll() {
		s.collectionsDue.Add(-1)
		runtime.GC() // an idle process would keep the file for two minutes
	}
}

// noteDropped has the file of a table removed soon. Requests in progress may outlast the first garbage collection.
func (s *spillState) noteDropped(t *table) {
	const collections = 3
	if t.hasSpilled() {
		s.collectionsDue.Store(collections)
	}
}

// noteSpillProgress lets writers wait for the worker, as long as that helps.
func (sh *sharedState) noteSpillProgress(hasMoved bool) {
	s, data := &sh.store.spill, sh.dataBytes()
	isEffective := hasMoved || data < s.worker.lastData-maxGranule || !sh.isAboveCeiling(0)
	if isEffective && s.isOn.Load() && !s.takesAll() {
		s.waitUntil.Store(sh.cfg.Now().Add(spillTimeout).UnixNano())
	}
	s.worker.lastData = data
}

// Settling quiet conflicts, so that their values can leave memory; see the overview in spill.go.
//
// Such a settlement keeps the overlaps, so readers are told of them as before. Two members that settled the same key at
// once would only make new siblings, so they take turns by the cluster's time.

const (
	// quietTime is how long nobody must have written a key.
	quietTime = time.Minute
	// settleTurn is the length of a member's turn. It starts to settle in the first quarter, and stops after another.
	settleTurn = 4 * time.Second
)

// settleQuiet is the effect that settles for one turn.
type settleQuiet struct{}

func (settleQuiet) effect() {}

// maybeSettleQuiet starts this node's turn. While a member is absent, the records would stay in memory anyway.
func (c *Core) maybeSettleQuiet() {
	s, now := &c.shared.store.spill, c.shared.time().UnixMilli()
	turn := now / settleTurn.Milliseconds()
	isBeginning := now%settleTurn.Milliseconds() < settleTurn.Milliseconds()/4 && turn != c.lastSettleTurn
	if !isBeginning || !s.isOn.Load() || !c.boot.ready {
		return
	}
	c.lastSettleTurn = turn
	actors := c.members.connectedActors()
	isOwn := actors[turn%int64(len(actors))] == c.shared.cfg.Actor
	if isOwn && !c.members.isAnyAbsent(c.members.knownActors()) && !s.isSettling.Swap(true) {
		c.do(settleQuiet{})
	}
}

// settleQuiet performs the effect. It continues after the last turn's keys, since some may never get a result.
func (e *Engine) settleQuiet() {
	sh, s := e.shared, &e.shared.store.spill
	defer s.isSettling.Store(false)
	deadline, last := sh.cfg.Now().Add(settleTurn/4), s.lastSettled
	for _, t := range sh.store.tablesWhere(func(t *table) bool { return t.hasSpilled() && t.name >= last.table }) {
		for _, key := range slices.Sorted(slices.Values(t.conflicts())) {
			if e.ctx.Err() != nil || sh.cfg.Now().After(deadline) {
				return
			}
			isVisited := t.name == last.table && key <= last.key
			if !isVisited && sh.isQuietConflict(t, key) {
				s.lastSettled = tableKey{t.name, t.epoch, key}
				e.settleBefore(e.ctx, t, &replica.Write{Key: key})
				e.post(conflictNoticed{t, key})
			}
		}
	}
	s.lastSettled = tableKey{}
}

// isQuietConflict reports whether a key has old siblings whose result is probably large enough to leave memory.
func (sh *sharedState) isQuietConflict(t *table, key string) bool {
	if !t.shouldSpill() || !t.hasNotes() || !sh.store.isReady() || sh.published.Load().diskState != 0 {
		return false
	}
	versions, since := t.partition(key).versions(key), clock.TimestampOf(sh.cfg.Now().Add(-quietTime))
	isRecent := func(v replica.Version) bool { return v.Stamp > since }
	isLarge := func(v replica.Version) bool { return len(v.Value) >= replica.MinSpilledBytes }
	return len(versions) > 1 && !slices.ContainsFunc(versions, isRecent) && slices.ContainsFunc(versions, isLarge)
}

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
