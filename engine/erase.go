package engine

import (
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
	journallog "github.com/kvnode/kvnode/internal/journal"
)

// Erasing the old values of keys.
//
// A delete leaves copies of a key's values in the conflict journal and in caches. To erase the key, its node
// deletes it, and then writes a catalogue.Erasure record with a hash of the key and the time. The record
// reaches absent members like any other.
//
// While the record exists, a member hides the journal entries that it applies to, and purges its journal and
// caches every cleanupInterval. Once would not be enough: a member that returns gets the catalogue before the
// delete, and may meanwhile record the key's old conflict again, and report its verdict to the others. The time
// in the record spares what is written later, such as the new keys of a table that was cleared.
//
// The member with the smallest actor deletes the record once all members have had it, and have been connected,
// for erasureSettleTime.
//
// An erasure is a delete like any other for the writes that it has not seen. So it leaves alone what merging
// those needs: open conflicts, and the records and ancestries that are collected once all members have the delete.
// But it does not wait for forgotten members. If one returns with an edit of the key, its own history suffices
// (edit_forgotten.go).

const (
	erasureSettleTime = 10 * time.Minute
	// maxEndedErasures bounds the records that are deleted at once.
	maxEndedErasures = 1024
)

// erasures is this node's state of applying the Erasure records.
type erasures struct {
	mu sync.Mutex // guards tables and version; taken before store.mu
	// tables is derived from the records as of version. It is replaced, never modified.
	tables  catalogue.ErasedTables
	version uint64

	// purgeMu is held during a purge, and guards what follows.
	purgeMu       sync.Mutex
	purgedVersion uint64
	// spared has the journal entries that the last purge has read and found to be newer than their erasure.
	spared map[journallog.Head]clock.Timestamp
}

// purgeErased is the effect that applies the Erasure records. It may wait for the disk.
type purgeErased struct{}

func (purgeErased) effect() {}

func (s *store) erasureBytes() int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.facts.Erasures.Bytes
}

// erasureRecords returns a copy of the Erasure records by catalogue key, and their version.
func (s *store) erasureRecords() (map[string]catalogue.Erasure, uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.facts.Erasures.All(), s.facts.Erasures.Version
}

// erasedTables returns the effect of the Erasure records, and their version.
func (s *store) erasedTables() (catalogue.ErasedTables, uint64) { return s.erasures.refresh(s) }

func (es *erasures) refresh(s *store) (catalogue.ErasedTables, uint64) {
	es.mu.Lock()
	defer es.mu.Unlock()
	if s.versions().erasures != es.version {
		records, version := s.erasureRecords()
		es.tables, es.version = catalogue.ErasedTables{}, version
		for _, rec := range records {
			es.tables.Add(rec)
		}
	}
	return es.tables, es.version
}

// tickErasures runs every cleanupInterval.
func (c *Core) tickErasures() {
	if c.store.erasureBytes() == 0 && c.erasuresSeen == nil {
		return
	}
	c.do(purgeErased{}) // after the last record has gone, this frees what was derived from it
	c.eraseForgottenHistory()
	records, _ := c.store.erasureRecords()
	var seen map[string]time.Time
	if len(records) > 0 {
		seen = make(map[string]time.Time, len(records))
	}
	var ended []string
	mayEnd := c.haveMembersSettled()
	for key, rec := range records {
		seen[key] = orDefault(c.erasuresSeen[key], c.now)
		if mayEnd && c.now.Sub(seen[key]) >= erasureSettleTime && !c.awaitsForgotten(rec) {
			ended = append(ended, key)
		}
	}
	c.erasuresSeen = seen
	slices.Sort(ended)
	c.deleteRecords(ended[:min(len(ended), maxEndedErasures)])
}

// eraseForgottenHistory drops the records of erased values that are kept only for forgotten members.
func (c *Core) eraseForgottenHistory() {
	known := c.members.knownActors()
	if !c.boot.ready || len(c.members.withForgotten(known)) == len(known) {
		return
	}
	erased, _ := c.store.erasedTables()
	for _, t := range c.store.tablesWhere(func(t *table) bool { return erased[t.name] != nil }) {
		for _, p := range t.parts {
			p.update(func(r *replica.Replica) { r.EraseEdits(erased[t.name].Until, known) })
		}
	}
}

// haveMembersSettled reports whether this node is the one to delete Erasure records, and all members have
// caught up.
func (c *Core) haveMembersSettled() bool {
	isResponsible := c.boot.ready && c.members.hasSmallestActor()
	isStable := c.retirement.allConnected() && c.now.Sub(c.members.changed) >= erasureSettleTime
	isRepairing := len(c.repair.incoming)+len(c.repair.serving) > 0
	lags := func(p *peer) bool { return !p.hello.Ready || !c.retirement.hasSameCatalogue(p) }
	return isResponsible && isStable && !isRepairing && !slices.ContainsFunc(c.members.sorted, lags)
}

// awaitsForgotten reports whether a member that missed an erasure has been forgotten, and could still return
// with the values in its journal.
func (c *Core) awaitsForgotten(rec catalogue.Erasure) bool {
	v := c.published.Load()
	isForgotten := func(name string) bool { return !v.hasName(name) }
	return slices.ContainsFunc(rec.Absent, isForgotten) && c.wall.Sub(rec.Until.Time()) < journallog.DefaultMaxAge
}

// purgeErased applies the Erasure records. It may wait for the disk.
func (sh *sharedState) purgeErased() {
	erased, version := sh.store.erasedTables()
	sh.purge(erased, sh.store.erasures.notePurged(version))
}

// notePurged reports whether the records have changed since the last purge.
func (es *erasures) notePurged(version uint64) (hasChanged bool) {
	es.purgeMu.Lock()
	defer es.purgeMu.Unlock()
	hasChanged = version != es.purgedVersion
	es.purgedVersion = version
	return hasChanged
}

// purge removes erased values from the journal and the caches. With searchesFiles, the journal's files are
// searched even if its index has no erased entry, since they may have superseded ones.
func (sh *sharedState) purge(erased catalogue.ErasedTables, searchesFiles bool) {
	ids := sh.store.erasures.erasedEntries(sh, erased)
	for name, keys := range erased {
		if searchesFiles || len(ids[name]) > 0 {
			sh.journal.erase(name, ids[name])
		}
		if t, err := sh.store.table(name); err == nil {
			sh.purgeCaches(t, keys)
		}
	}
}

// erasedEntries returns the IDs of the journal entries to remove, by table.
func (es *erasures) erasedEntries(sh *sharedState, erased catalogue.ErasedTables) map[string][]string {
	es.purgeMu.Lock()
	defer es.purgeMu.Unlock()
	ids, spared := map[string][]string{}, map[journallog.Head]clock.Timestamp{}
	if len(erased) == 0 {
		es.spared = nil
		return nil
	}
	sh.storeHeard()
	mergeHeads(sh.journal.unloggedBefore(newestHead()), sh.journal.log.Before(newestHead()), func(h journallog.Head) bool {
		switch until := erased[h.Table].Until(h.Key); {
		case until == 0, sh.isOpenConflict(h):
		case es.spared[h] == until || !sh.hasErasedValues(h, until):
			spared[h] = until
		default:
			ids[h.Table] = append(ids[h.Table], h.ID)
		}
		return true
	})
	es.spared = spared
	return ids
}

// isErased reports whether the next purge will remove a journal entry. It may wait for the disk.
func (sh *sharedState) isErased(id string) bool {
	erased, _ := sh.store.erasedTables()
	if len(erased) == 0 {
		return false
	}
	h, _ := sh.journal.head(id)
	until := erased[h.Table].Until(h.Key)
	return until != 0 && !sh.isOpenConflict(h) && sh.hasErasedValues(h, until)
}

func (sh *sharedState) isOpenConflict(h journallog.Head) bool {
	t, err := sh.store.table(h.Table)
	return err == nil && t.openSiblings(h.Key, h.ID) != nil
}

// hasErasedValues reports whether a journal entry may have a value from before until.
func (sh *sharedState) hasErasedValues(h journallog.Head, until clock.Timestamp) bool {
	if h.Position < until.Time().UnixNano() {
		return true
	}
	recent, _ := sh.journal.get(h.ID)
	logged, _ := sh.journal.log.Load(h.ID, true)
	versions := slices.Concat(datedVersions(recent), datedVersions(logged))
	if len(versions) == 0 {
		// Only a verdict has arrived, perhaps from a member that has returned with the old siblings.
		t, err := sh.store.table(h.Table)
		return err != nil || t.lacksValue(h.Key)
	}
	return slices.ContainsFunc(versions, func(v Version) bool { return !v.Deleted && v.Stamp < until })
}

// datedVersions returns the versions and edits of a journal entry, and the bases that have a timestamp.
func datedVersions(c Conflict) []Version {
	all := slices.Concat(c.Versions, c.Edits)
	if c.Base != nil && c.Base.Stamp != 0 {
		all = append(all, *c.Base)
	}
	return all
}

func (t *table) lacksValue(key string) bool { return replica.IsAbsent(t.partition(key).versions(key)) }

// erase removes entries of a table, and has the log search its files for what is left of them.
func (j *journal) erase(table string, ids []string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, id := range ids {
		if e := j.m[id]; e != nil {
			j.bytes -= e.bytes
			delete(j.m, id)
		}
	}
	j.order = slices.DeleteFunc(j.order, func(e *journalEntry) bool { return j.m[e.ID] != e })
	j.log.Erase(table, ids)
}

// purgeCaches removes a table's erased values from the overwritten and the merged values, the views, and the
// report on its shadow.
func (sh *sharedState) purgeCaches(t *table, erased *catalogue.Erased) {
	for _, p := range t.parts {
		p.update(func(r *replica.Replica) { r.EraseCachedValues(erased.Until, erased.UntilByFastHash) })
	}
	// A member that was absent may have computed a result from the old values after their erasure.
	isErased := func(key string, computed clock.Timestamp) bool {
		until := erased.Until(key)
		return until != 0 && (computed < until || t.lacksValue(key))
	}
	sh.store.mergedValues.erase(t.name, isErased)
	sh.store.shadows.erase(t.name, isErased)
	for key, siblings := range t.views.siblingsByKey() {
		if erased.Until(key) != 0 && siblings != siblingsHash(t.siblings(key)) {
			t.views.forget(key)
		}
	}
}

// siblingsByKey returns the hash of the siblings of each cached view.
func (c *viewCache) siblingsByKey() map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make(map[string]string, len(c.m))
	for key, v := range c.m {
		all[key] = v.input.siblings
	}
	return all
}

// erase removes differences from the report on a table's shadow.
func (sr *shadowReports) erase(table string, isErased func(key string, computed clock.Timestamp) bool) {
	sr.mu.Lock()
	defer sr.mu.Unlock()
	if tally := sr.m[table]; tally != nil {
		r := &tally.report
		r.Differences = slices.DeleteFunc(r.Differences, func(d Difference) bool { return isErased(d.Key, clock.TimestampOf(d.Time)) })
	}
}
