package engine

import (
	"cmp"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// Staged tables.
//
// A restore must leave a table either as it was or wholly restored. So it fills a staged table: a later
// epoch of the same name, which is replicated, repaired and persisted beside the current one, but which no
// client, handler or expiry sweep can reach.
//
//  1. The restoring node writes a catalogue.Staging record, and every member opens the staged table.
//  2. It writes the keys of the backup there (restore_write.go).
//  3. It writes the table's own record with the staged epoch (restore_swap.go). The highest epoch wins, so
//     every member closes the old table and serves the staged one. No data move, in memory or on disk.
//  4. A member that has missed some of the keys does not serve the table until repair has brought them
//     (restore_completion.go).
//
// Deleting the record of step 1 discards the staged table. A restore that fails does that itself, and the
// other members do it for one whose node has died.
//
// A staged table acknowledges mutations like any other, which needs care in two places. A client's write
// counts a member only once that has made the table current (mayBeStagedAt). And the other members remember
// what a discarded table had, so a node that needs it after all continues under a new actor (noteReopenedLocked).
//
// An epoch must never be used twice, or keys of a failed restore would appear in a later table. Drops
// count epochs up by one, on any side of a network split, so a restore picks a random one far ahead.

const (
	// A staged epoch is at least minEpochStep, and less than twice that, above the table's. That leaves
	// room for millions of restores below 2^53, up to which JSON numbers are exact.
	minEpochStep = 1 << 29
	// abandonAfter is how long the node of a restore may be unreachable before its staged tables are
	// discarded.
	abandonAfter = time.Minute
	// maxDiscarded bounds the discarded tables that a node remembers.
	maxDiscarded = 4096
)

// tableID identifies one epoch of a table.
type tableID struct {
	name  string
	epoch uint64
}

// stagedTables is the part of the store that concerns restores. Its mutex guards what is not atomic.
type stagedTables struct {
	// staged holds the tables that restores are filling, and promoted those of them that have become
	// current since the last step.
	staged   map[tableID]*table
	promoted []tableID
	// discarded lists the latest staged tables that this incarnation has discarded. hasReopened is
	// set if one of them has been opened again since the last step.
	discarded   []tableID
	hasReopened bool
	// hasStagings is set while there is a Staging record, and hasIncomplete while a table lacks restored keys.
	hasStagings, hasIncomplete atomic.Bool
}

// learnStagingLocked applies a change of a Staging record: it opens or discards the staged table.
func (s *store) learnStagingLocked(key string) {
	before, existed := s.facts.Stagings[key]
	s.facts.Learn(key, replica.Canonical(s.catalogue.versions(key)))
	switch rec, exists := s.facts.Stagings[key]; {
	case exists:
		s.openStagedLocked(rec)
	case existed:
		s.discardStagedLocked(tableID{before.Table, before.Epoch})
	}
	s.hasStagings.Store(len(s.facts.Stagings) > 0)
}

func (s *store) openStagedLocked(rec catalogue.Staging) {
	id := tableID{rec.Table, rec.Epoch}
	if s.staged[id] != nil || s.facts.Tables[rec.Table].Epoch >= rec.Epoch {
		return
	}
	rec.Options.Evict = "" // no key is evicted from it, so it counts as permanent data
	t := newTable(rec.Table, rec.Epoch, rec.Options, s.self)
	t.isStaged, t.isPersistent = true, rec.Options.Storage == kv.OnDisk
	s.staged[id] = t
	s.noteContentLocked(t.hasReferences())
	s.openLocked(t)
}

func (s *store) discardStagedLocked(id tableID) {
	t, isOpen := s.staged[id]
	if !isOpen {
		return
	}
	delete(s.staged, id)
	s.releaseLocked(t)
	s.discarded = append(s.discarded[max(len(s.discarded)+1-maxDiscarded, 0):], id)
}

// isDiscardedLocked reports whether a partition belongs to a staged table that has been discarded. After a
// crash, only its epoch shows that.
func (s *store) isDiscardedLocked(id catalogue.PartitionID) bool {
	fact, known := s.facts.Tables[id.Table]
	wasStaged := known && id.Epoch >= fact.Epoch+minEpochStep || slices.Contains(s.discarded, tableID{id.Table, id.Epoch})
	return wasStaged && s.openAtLocked(id.Table, id.Epoch) == nil
}

// noteReopenedLocked is called for each table that is opened, and notes if this incarnation has discarded
// it before.
func (s *store) noteReopenedLocked(t *table) {
	s.hasReopened = s.hasReopened || t.isReplicated() && slices.Contains(s.discarded, tableID{t.name, t.epoch})
}

// promoteStagedLocked returns the staged table that a new record has made the current one, or nil. It
// discards those that can no longer win.
func (s *store) promoteStagedLocked(name string, want catalogue.TableFact) (promoted *table) {
	for id, t := range s.staged {
		switch {
		case id.name != name || id.epoch > want.Epoch:
		case id.epoch == want.Epoch && want.Live:
			served := *t
			served.isStaged, promoted = false, &served
			delete(s.staged, id)
			s.opened.Add(1)
			s.promoted = append(s.promoted, id)
		default:
			s.discardStagedLocked(id)
		}
	}
	return promoted
}

// notePromoted looks for conflicts in the staged tables that have become current since the last step. It
// restarts the node if one of them had been discarded here.
func (c *Core) notePromoted() {
	promoted, hasReopened := c.shared.store.takePromoted()
	if hasReopened {
		c.retirement.reincarnate("a restore has succeeded whose data this node had discarded")
	}
	for _, id := range promoted {
		if t, err := c.shared.store.tableAt(id.name, id.epoch); err == nil {
			c.outgoing.changed(t.parts[0], t.conflicts())
		}
	}
}

func (s *store) takePromoted() (promoted []tableID, hasReopened bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	promoted, hasReopened = s.promoted, s.hasReopened
	s.promoted, s.hasReopened = nil, false
	return promoted, hasReopened
}

// isRestoredAfter reports whether a restore has replaced a table that was closed.
func (s *store) isRestoredAfter(t *table) bool {
	fact, _ := s.tableFact(t.name)
	return fact.Live && fact.Epoch >= t.epoch+minEpochStep
}

// openAtLocked returns the current or staged table with a name and an epoch, or nil.
func (s *store) openAtLocked(name string, epoch uint64) *table {
	if t, isOpen := s.tables[name]; isOpen && t.epoch == epoch {
		return t
	}
	return s.staged[tableID{name, epoch}]
}

func (s *store) openAt(name string, epoch uint64) *table {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.openAtLocked(name, epoch)
}

// allTables returns the current and the staged tables, sorted by name and epoch. It is for what concerns
// the replicas as such: replication, persistence and memory.
func (s *store) allTables() []*table {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.allTablesLocked()
}

func (s *store) allTablesLocked() []*table {
	all := s.sortedTablesLocked()
	if len(s.staged) > 0 {
		all = slices.AppendSeq(all, maps.Values(s.staged))
		slices.SortFunc(all, func(a, b *table) int { return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.epoch, b.epoch)) })
	}
	return all
}

// stagings returns the Staging records in a fixed order.
func (s *store) stagings() (all []catalogue.Staging) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if len(s.facts.Stagings) == 0 {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(s.facts.Stagings)) {
		all = append(all, s.facts.Stagings[key])
	}
	return all
}

// mayBeStagedAt reports whether a member may still have the current table of a partition as a staged one.
// Its readers would not see a write there, and it might discard it.
func (s *store) mayBeStagedAt(member clock.Actor, id catalogue.PartitionID) bool {
	if id.Epoch < minEpochStep || !s.hasStagings.Load() {
		return false
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	t := s.tables[id.Table]
	_, hasRecord := s.facts.Stagings[catalogue.Staging{Table: id.Table, Epoch: id.Epoch}.Key()]
	return hasRecord && t != nil && t.epoch == id.Epoch && !t.completion.record.Actor.IsZero() && !s.catalogue.knows(member, t.completion.record)
}

// deleteStagings deletes the Staging records that are no longer needed, or whose restore has been abandoned.
// It waits until the catalogues are equal, since a member may be about to report that a restore has succeeded.
func (c *Core) deleteStagings() {
	var keys []string
	var absentSince map[clock.Actor]time.Time
	for _, rec := range c.shared.store.stagings() {
		_, isConnected := c.members.peers[rec.Actor]
		switch fact, _ := c.shared.store.tableFact(rec.Table); {
		case fact.Epoch > rec.Epoch, fact.Epoch == rec.Epoch && !c.shared.published.Load().hasAbsentMembers():
			keys = append(keys, rec.Key())
		case fact.Epoch == rec.Epoch, isConnected, rec.Actor == c.shared.cfg.Actor:
		default:
			if absentSince == nil {
				absentSince = map[clock.Actor]time.Time{}
			}
			if absentSince[rec.Actor] = cmp.Or(c.restorersAbsentSince[rec.Actor], c.now); c.isAbandoned(rec, absentSince[rec.Actor]) {
				keys = append(keys, rec.Key())
			}
		}
	}
	c.restorersAbsentSince = absentSince
	if len(keys) > 0 && c.boot.ready && !slices.ContainsFunc(c.members.sorted, func(p *peer) bool { return !c.retirement.hasSameCatalogue(p) }) {
		c.shared.deleteRecords(keys)
	}
}

// isAbandoned reports whether the node of a restore has restarted, or has been unreachable for too long. If
// the restore is still running then, it fails.
func (c *Core) isAbandoned(rec catalogue.Staging, absentSince time.Time) bool {
	return c.now.Sub(absentSince) >= abandonAfter || rec.Node == c.shared.cfg.Name ||
		slices.ContainsFunc(c.members.sorted, func(p *peer) bool { return p.hello.Name == rec.Node && p.hello.Ready })
}

// discardUnreachable discards what unreachable nodes have staged of some tables, without waiting for
// abandonAfter. An operator who repeats their restore needs the room.
func (sh *sharedState) discardUnreachable(tables []string) {
	var keys []string
	v := sh.published.Load()
	for _, rec := range sh.store.stagings() {
		isReachable := rec.Actor == sh.cfg.Actor || slices.ContainsFunc(v.peers, func(p peerView) bool { return p.actor == rec.Actor })
		if fact, _ := sh.store.tableFact(rec.Table); !isReachable && fact.Epoch < rec.Epoch && slices.Contains(tables, rec.Table) {
			keys = append(keys, rec.Key())
		}
	}
	sh.deleteRecords(keys)
}
