package engine

import (
	"runtime"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine/internal/replica"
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
