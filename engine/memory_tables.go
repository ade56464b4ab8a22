package engine

import (
	"fmt"
	"maps"

	"github.com/kvnode/kvnode/engine/internal/replica"
)

// The memory of tables as such, and of those that were dropped; see the overview in memory.go.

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
	a.scrubbing, c.localsToPrune = stillOpen(a.scrubbing), stillOpen(c.localsToPrune)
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
