package engine

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/memlimit"
)

// The memory limit.
//
// Every node has all keys in memory, so the smallest member decides how much the tables may hold. Package
// memlimit gives the data a share of the limit, and replication a reserve on top of that.
//
//   - Accounting (this file). Each replica estimates its own memory. When its partition is unlocked, a
//     change of more than a few kilobytes is added to the node's totals, and each tick adds the rest. So
//     small writes share no counter, and large ones count at once.
//   - A member is full when its data have reached their share, apart from tables that evict. It says so in
//     its hellos, and all nodes then refuse writes that add data (memory_writes.go).
//   - A full member still takes the others' data, up to the reserve. Beyond that it is exhausted, and
//     takes only what frees memory (memory_writes.go). It acknowledges nothing that it has not taken,
//     so to the others it is like a member that has lost frames, and repair completes it once it has room.
//   - Caches and queues are bounded in proportion to the limit (memory_budgets.go).
//   - The values of three-way tables on disk can leave memory, and then do not count (spill.go).
//
// One full member stops writes at all nodes, because further writes would only make it fall behind. It cannot
// make room by dropping keys, or records that a merge needs, since that would lose acknowledged writes. Memory
// is estimated and not measured, because the heap includes garbage, and would make simulations differ from run
// to run.

// memoryState is a set of flags. Hellos carry their values, and have no room for another.
type memoryState uint64

const (
	memoryFull      memoryState = 1 << iota // the data have reached their share
	memoryExhausted                         // the reserve is used up too
	memoryStale                             // it is exhausted, and lacks data that it has had to refuse
)

// isFullAndExhausted reports whether a node is beyond its reserve, and eviction will not change that.
func (s memoryState) isFullAndExhausted() bool { return s&memoryFull != 0 && s&memoryExhausted != 0 }

// maxGranule bounds what a partition may leave uncounted until the next tick.
const maxGranule = 16 << 10

// memoryAccount holds the totals of a store. Safe for concurrent use.
type memoryAccount struct {
	// data, caches and unsaved are the sums of replica.Memory over the open tables and the catalogue.
	// evictable is the part of data that belongs to tables that evict.
	data, caches, unsaved, evictable atomic.Int64
	// granule is the change from which a partition updates those sums at once.
	granule atomic.Int64

	indexMu sync.Mutex // held while the indexes are counted; taken before store.mu
	// indexes is in addition to data, and evictableIndexes is a part of it.
	indexes, evictableIndexes atomic.Int64

	// The step sets the rest. history is the part of data that records of edits take. others is the node's
	// data outside the engine.
	history, others atomic.Int64
	// toReplay is the part of others that a node has set aside in order to join a cluster.
	toReplay atomic.Int64
	// sampled is the memory of the caches outside the replicas, queued that of frames and requests, and
	// saving that of the batch that is being written to disk.
	sampled, queued, saving atomic.Int64
	// floor is the least that data has been since the node has reached the end of its reserve; see
	// sharedState.reserveLeft.
	floor atomic.Int64
	// numTables counts the open tables. Those beyond freeTables are part of data.
	numTables atomic.Int64
	// keepsBases is set while memory is short, and handlers need overwritten values because a member is down.
	keepsBases atomic.Bool
	// isIndexWaiting is set while an index lacks rows for which there was no room.
	isIndexWaiting atomic.Bool
}

// partitionMemory is a partition's part of a memoryAccount. The partition's lock guards it.
type partitionMemory struct {
	account *memoryAccount // nil unless the table is open
	evicts  bool
	counted replica.Memory
	// data is counted.Data, for readers that do not hold the lock.
	data atomic.Int64
}

// count makes the account reflect m.
func (pm *partitionMemory) count(m replica.Memory) {
	if m == pm.counted {
		return
	}
	pm.add(replica.Memory{Data: m.Data - pm.counted.Data, Caches: m.Caches - pm.counted.Caches, Unsaved: m.Unsaved - pm.counted.Unsaved})
}

func (pm *partitionMemory) add(by replica.Memory) {
	a := pm.account
	if a == nil {
		return
	}
	pm.counted = replica.Memory{Data: pm.counted.Data + by.Data, Caches: pm.counted.Caches + by.Caches, Unsaved: pm.counted.Unsaved + by.Unsaved}
	pm.data.Store(pm.counted.Data)
	a.caches.Add(by.Caches)
	a.unsaved.Add(by.Unsaved)
	if pm.evicts && by.Data > 0 { // in this order, a cache does not make the node look full
		a.evictable.Add(by.Data)
	}
	if a.data.Add(by.Data); pm.evicts && by.Data < 0 {
		a.evictable.Add(by.Data)
	}
}

// countLargeChangeLocked updates the account if the replica's memory has changed by a granule.
func (p *partition) countLargeChangeLocked() {
	pm := &p.memory
	if pm.account == nil {
		return
	}
	m := p.rep.Memory()
	if abs(m.Data-pm.counted.Data)+abs(m.Caches-pm.counted.Caches)+abs(m.Unsaved-pm.counted.Unsaved) > pm.account.granule.Load() {
		pm.count(m)
	}
}

func abs(n int64) int64 { return max(n, -n) }

// countIn moves a table's memory to an account, which is nil for a table that is being closed.
func (t *table) countIn(a *memoryAccount) {
	for _, p := range t.parts {
		p.update(func(r *replica.Replica) {
			p.memory.count(replica.Memory{})
			p.memory.account, p.memory.evicts = a, t.evicts()
			p.memory.count(r.Memory())
		})
	}
}

// memoryBytes returns the memory of the partition's keys, values and metadata. It takes no lock.
func (p *partition) memoryBytes() int64 { return p.memory.data.Load() }

// memoryBytes returns the memory of the table's keys, values and metadata, without its indexes.
func (t *table) memoryBytes() (n int64) {
	for _, p := range t.parts {
		n += p.memoryBytes()
	}
	return n
}

// indexBytes returns the memory of the table's indexes.
func (t *table) indexBytes() (n int64) {
	for _, x := range t.indexes() {
		n += x.Bytes()
	}
	return n
}

// dataBytes returns the size of all the node's data. It only loads a few counters.
func (sh *sharedState) dataBytes() int64 { return sh.store.memory.dataBytes() }

func (a *memoryAccount) dataBytes() int64 {
	return a.data.Load() + a.indexes.Load() + a.others.Load()
}

// evictableBytes returns the part of dataBytes that belongs to tables that evict.
func (sh *sharedState) evictableBytes() int64 {
	a := &sh.store.memory
	return a.evictable.Load() + a.evictableIndexes.Load()
}

// reserveBytes returns the size of the reserve, or 0 without a limit.
func (sh *sharedState) reserveBytes() int64 {
	return sh.cfg.Memory.DataShareWithReserve() - sh.cfg.Memory.DataShare()
}

// trackMemory reports the engine's memory to the node's limit, until untrack is called.
func (sh *sharedState) trackMemory() (untrack func()) {
	a := &sh.store.memory
	gauges := []struct {
		use   memlimit.Use
		bytes func() int64
	}{
		{memlimit.Tables, func() int64 { return a.data.Load() - min(a.history.Load(), a.data.Load()) }},
		{memlimit.Tables, sh.store.caches.uses.Bytes},
		{memlimit.Tables, a.toReplay.Load},
		{memlimit.History, func() int64 { return min(a.history.Load(), a.data.Load()) }},
		{memlimit.Indexes, a.indexes.Load},
		{memlimit.Caches, func() int64 { return a.caches.Load() + a.sampled.Load() }},
		{memlimit.Storage, func() int64 { return a.unsaved.Load() + a.saving.Load() }},
		{memlimit.Network, a.queued.Load},
		{memlimit.Caches, sh.store.watchBytes},
		{memlimit.Caches, sh.history.CachedBytes},
		{memlimit.Network, sh.resultBytes},
	}
	var all []func()
	for _, g := range gauges {
		all = append(all, sh.cfg.Memory.Track(g.use, g.bytes))
	}
	return func() {
		for _, do := range all {
			do()
		}
	}
}

// tickMemory completes the account, applies the budgets, and finds out whether there is room again.
func (c *Core) tickMemory() {
	tables := c.shared.store.allTables()
	c.forgetOverwritten(tables)
	hasOutdated := c.countTables(tables)
	c.applyBudgets(tables)
	c.countOtherData()
	c.tickSpill(tables, hasOutdated)
	c.repair.checkReserve()
	c.announceMemoryState(c.memoryState())
	if a := &c.shared.store.memory; c.shared.roomForIndexes() > 0 && a.isIndexWaiting.Swap(false) {
		c.shared.store.wakeIndexer()
	}
}

// countTables counts what the partitions have left uncounted, and the indexes. It also frees what visible
// deletes have left, if memory is short. It reports whether any replica has outdated keys.
func (c *Core) countTables(tables []*table) (hasOutdated bool) {
	a, mustForget := &c.shared.store.memory, c.shared.mustForgetDeleted()
	var history int64
	parts := []*partition{c.shared.store.catalogue}
	for _, t := range tables {
		parts = t.appendAwake(parts)
	}
	for _, p := range parts {
		p.update(func(r *replica.Replica) {
			if mustForget && r.ForgetDeleted() {
				c.noteActivity()
			}
			history += r.Edits().Bytes()
			hasOutdated = hasOutdated || r.HasOutdated()
			p.memory.count(r.Memory())
		})
	}
	a.history.Store(history)
	c.shared.store.countIndexes()
	return hasOutdated
}

// countIndexes adds up the memory of all indexes. Safe for concurrent use.
func (s *store) countIndexes() { s.memory.countIndexes(s) }

func (a *memoryAccount) countIndexes(s *store) {
	a.indexMu.Lock()
	defer a.indexMu.Unlock()
	var all, evictable int64
	for _, t := range s.tablesWhere((*table).hasIndexes) {
		bytes := t.indexBytes()
		if all += bytes; t.evicts() {
			evictable += bytes
		}
	}
	a.indexes.Store(all)
	a.evictableIndexes.Store(evictable)
}

// mustForgetDeleted reports whether deleted values must be freed although a conflict may yet need them as
// its base. They are otherwise kept until all members have the delete, which a member that is down or
// exhausted prevents.
func (sh *sharedState) mustForgetDeleted() bool {
	v := sh.published.Load()
	if v.memoryState&memoryFull != 0 || len(v.fullPeers) > 0 {
		return true
	}
	share := sh.cfg.Memory.DataShare()
	return sh.dataBytes()-sh.evictableBytes() > share-share/4 && v.hasAbsentMembers()
}

// mustForgetOverwritten is mustForgetDeleted for overwritten values, which could double the data while a
// member is down. It applies only to tables without a handler, since no merge needs their bases.
func (sh *sharedState) mustForgetOverwritten() bool {
	v := sh.published.Load()
	if sh.cfg.Memory.Bytes() == 0 && len(v.fullPeers) == 0 { // every write asks
		return false
	}
	return sh.mustForgetDeleted() && v.hasAbsentMembers()
}

func (v *clusterView) hasAbsentMembers() bool { return v.knownConnected() < len(v.known) }

// needsBases reports whether a table's conflicts are merged. The caller must hold no partition's lock.
func (s *store) needsBases(t *table) bool {
	_, hasHandler := s.handler(t)
	return hasHandler || t.isThreeWay()
}

// omitAncestries keeps writes from adding to the values that forgetOverwritten must free.
func (sh *sharedState) omitAncestries(t *table, ws []replica.Write) {
	if !sh.mustForgetOverwritten() || !t.isReplicated() || sh.store.needsBases(t) {
		return
	}
	for i := range ws {
		ws[i].OmitsAncestry = ws[i].OmitsAncestry || ws[i].Fork == nil
	}
}

// forgetOverwritten frees the overwritten values that are kept for an absent member, if memory is short.
func (c *Core) forgetOverwritten(tables []*table) {
	keepsBases := false
	if c.shared.mustForgetOverwritten() {
		for _, t := range tables {
			switch {
			case !t.isReplicated():
			case c.shared.store.needsBases(t):
				keepsBases = keepsBases || slices.ContainsFunc(t.parts[:], (*partition).keepsBases)
			default:
				c.forgetOverwrittenIn(t)
			}
		}
	}
	c.shared.store.memory.keepsBases.Store(keepsBases)
}

// keepsBases reports whether the partition has ancestries or records of edits.
func (p *partition) keepsBases() (keeps bool) {
	p.view(func(r *replica.Replica) { keeps = r.NumPasts() > 0 || r.Edits().Len() > 0 })
	return keeps
}

func (c *Core) forgetOverwrittenIn(t *table) {
	for _, p := range t.parts {
		p.update(func(r *replica.Replica) {
			if r.ForgetOverwritten() > 0 {
				c.noteActivity()
			}
		})
	}
}

// countOtherData finds the size of the data outside the engine, and follows changes of the limit.
func (c *Core) countOtherData() {
	a, limit := &c.shared.store.memory, c.shared.cfg.Memory.Bytes()
	granule := int64(maxGranule)
	if limit > 0 {
		granule = min(granule, limit/8192)
	}
	a.granule.Store(granule)
	// The limit knows only the sum, so a write during Refresh must not be taken for other data.
	before := a.data.Load() + a.indexes.Load()
	all := c.shared.cfg.Memory.Refresh()
	if own := a.data.Load() + a.indexes.Load(); abs(own-before) <= maxGranule {
		a.others.Store(max(all-max(own, before), 0))
	}
	if data := a.data.Load(); limit != c.lastLimit || c.shared.dataBytes() < c.shared.cfg.Memory.DataShareWithReserve() || data < a.floor.Load() {
		a.floor.Store(data)
	}
	c.lastLimit = limit
}

// memoryState returns the present state of this node.
func (c *Core) memoryState() (s memoryState) {
	if c.shared.cfg.Memory.Bytes() == 0 {
		return 0
	}
	data, evictable := c.shared.dataBytes(), c.shared.evictableBytes()
	switch {
	case c.repair.reserve.needed > 0:
		s = memoryExhausted | memoryStale
	case data >= c.shared.cfg.Memory.DataShareWithReserve():
		s = memoryExhausted
	}
	if data-evictable >= c.shared.cfg.Memory.DataShare() || s != 0 && evictable == 0 {
		s |= memoryFull
	}
	return s
}

// announceShortage tells the members in this very step that memory has become short, since they keep
// writing until they hear of it. That there is room again can wait for the next tick.
func (c *Core) announceShortage() {
	c.announceMemoryState(c.announcedMemory | c.memoryState())
}

func (c *Core) announceMemoryState(s memoryState) {
	if s == c.announcedMemory {
		return
	}
	c.announcedMemory = s
	if c.members.publish(); !c.stopped {
		c.heartbeats.sendHeartbeat()
	}
}

// announcedWriteCeiling returns the writeCeiling for a hello. There is one if there is a limit and the node is ready.
func (sh *sharedState) announcedWriteCeiling() (bytes int64, ok bool) {
	if sh.cfg.Memory.Bytes() == 0 || !sh.store.isReady() {
		return 0, false
	}
	return sh.writeCeiling(), true
}

// addMemoryStates lists the peers that are short of memory.
func (v *clusterView) addMemoryStates() {
	for _, p := range v.peers {
		if p.memoryState&memoryFull != 0 {
			v.fullPeers = append(v.fullPeers, p.name)
		}
		if p.memoryState&memoryExhausted != 0 {
			v.exhaustedPeers = append(v.exhaustedPeers, p.name)
		}
	}
}

// The memory of tables as such, and of those that were dropped.

const (
	// tableBytes is the memory of an empty table.
	tableBytes = 32 << 10
	// freeTables is how many tables can always be created. Only further ones count as data.
	freeTables = 64
)

// countOpenTablesLocked updates the account after a table was opened or closed.
func (s *store) countOpenTablesLocked() {
	n := int64(len(s.tables) + len(s.staged))
	before := s.memory.numTables.Swap(n)
	s.memory.data.Add((max(n, freeTables) - max(before, freeTables)) * tableBytes)
}

// checkRoomForTable refuses a new table that would take the data of some member far beyond their share. Tables
// may use a quarter of the reserve, so that a full node can still create some.
func (sh *sharedState) checkRoomForTable() error {
	v, numTables := sh.published.Load(), sh.store.memory.numTables.Load()
	if numTables < freeTables {
		return nil
	}
	kept := sh.dataBytes() - sh.evictableBytes()
	var full []string
	if kept > sh.cfg.Memory.DataShare()+sh.reserveBytes()/4-tableBytes {
		full = append(full, sh.cfg.Name)
	}
	for _, p := range v.peers {
		if p.memoryState.isFullAndExhausted() || p.memoryState&memoryFull != 0 && kept > p.writeCeiling-tableBytes {
			full = append(full, p.name)
		}
	}
	if len(full) > 0 {
		return fmt.Errorf("no room beside %d tables, which take %d KiB each even when empty: %w", numTables, tableBytes>>10, errMemoryFull(full...))
	}
	return nil
}

// releaseClosedTables ends the background work on tables that were dropped. Their data no longer count, so
// nothing may keep them alive while writers take their room. The replicas are not emptied instead, since
// a read or a backup in progress would take that for the table's contents.
func (c *Core) releaseClosedTables() {
	a := &c.audit
	if len(a.scrubbing) > 0 && a.scrubbing[0].isClosed.Load() {
		a.at = replica.Scrub{}
	}
	if closed := c.shared.store.closed.Load(); closed != c.seenClosed {
		c.seenClosed = closed
		a.scrubbing, c.localsToPrune = stillOpen(a.scrubbing), stillOpen(c.localsToPrune)
	}
	maps.DeleteFunc(a.corrupt, func(id corruptID, _ *corruptKey) bool { return id.p.isClosed.Load() })
	deleteClosed(a.diverging)
	deleteClosed(a.investigations)
	deleteClosed(c.boot.pulled)
	c.repair.forgetServedOfClosed()
}

// forgetServedOfClosed forgets the served transfers of dropped tables, once their last pull is answered.
func (r *repairs) forgetServedOfClosed() {
	r.forgetServed(func(s *servedTransfer) bool {
		isOver := s.answer == nil && s.p.isClosed.Load()
		if isOver {
			r.confirmChunk(s) // or it would stay in the peer's window
		}
		return isOver
	})
}

// stillOpen returns the open partitions in a new array. The old one also has those that were sliced off.
func stillOpen(parts []*partition) (open []*partition) {
	for _, p := range parts {
		if !p.isClosed.Load() {
			open = append(open, p)
		}
	}
	return open
}

func deleteClosed[T any](m map[*partition]T) {
	maps.DeleteFunc(m, func(p *partition, _ T) bool { return p.isClosed.Load() })
}
