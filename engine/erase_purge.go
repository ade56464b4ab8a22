package engine

import (
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	journallog "github.com/kvnode/kvnode/internal/features/journal"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/kv"
)

// Removing the copies of erased values from the conflict journal and the caches; see erase.go. Until a purge has
// removed them, the journal's entries are hidden.

// purgeErased is the effect that purges. It may wait for the disk.
type purgeErased struct{}

func (purgeErased) effect() {}

// sparedEntries has the journal entries that the last purge has read and found to be newer than their marks.
type sparedEntries struct {
	mu    sync.Mutex // held while a purge reads the journal
	heads sparedHeads
}

type sparedHeads map[journallog.Head]erasure.Erased

// purge performs purgeErased.
func (sh *sharedState) purge() {
	tables := sh.markedTables()
	if len(tables) == 0 {
		return
	}
	ids := sh.findErasedEntries()
	for _, t := range tables {
		// After a new mark the journal's files are searched in any case, since they may have superseded entries.
		if sh.store.marks.TakeUnpurged(sh.markTable(t)) || len(ids[t.name]) > 0 {
			sh.journal.erase(t.name, ids[t.name])
		}
		sh.purgeCaches(t)
	}
}

// renew replaces the entries with what find returns, which gets those that there were.
func (s *sparedEntries) renew(find func(before sparedHeads) sparedHeads) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.heads = find(s.heads)
}

// findErasedEntries returns the IDs of the journal entries to remove, by table.
func (sh *sharedState) findErasedEntries() map[string][]string {
	ids := map[string][]string{}
	sh.store.spared.renew(func(before sparedHeads) sparedHeads {
		spared := sparedHeads{}
		sh.storeHeard()
		mergeHeads(sh.journal.unloggedBefore(newestHead()), sh.journal.log.Before(newestHead()), func(h journallog.Head) bool {
			switch t, erased := sh.erasureOfEntry(h); {
			case erased.Latest == 0:
			case before[h] == erased || !sh.hasErasedValues(t, h, erased):
				spared[h] = erased
			default:
				ids[h.Table] = append(ids[h.Table], h.ID)
			}
			return true
		})
		return spared
	})
	return ids
}

// isErased reports whether the next purge will remove a journal entry. It may wait for the disk.
func (sh *sharedState) isErased(id string) bool {
	if sh.store.marks.IsEmpty() {
		return false
	}
	h, _ := sh.journal.head(id)
	t, erased := sh.erasureOfEntry(h)
	return erased.Latest != 0 && sh.hasErasedValues(t, h, erased)
}

// erasureOfEntry returns the marks that concern a journal entry. None concerns an open conflict.
func (sh *sharedState) erasureOfEntry(h journallog.Head) (*table, erasure.Erased) {
	t, err := sh.store.table(h.Table)
	if err != nil {
		return nil, erasure.Erased{}
	}
	if erased := sh.erased(t, h.Key); erased.Latest != 0 && t.openSiblings(h.Key, h.ID) == nil {
		return t, erased
	}
	return t, erasure.Erased{}
}

// hasErasedValues reports whether a journal entry may have an erased value.
func (sh *sharedState) hasErasedValues(t *table, h journallog.Head, erased erasure.Erased) bool {
	recorded := erasure.Time(time.Unix(0, h.Position).UnixMilli())
	if recorded < erased.Latest || recorded <= erased.Learned && !t.wasCreatedUnaware(h.Key, erased) {
		return true
	}
	recent, _ := sh.journal.get(h.ID)
	logged, _ := sh.journal.log.Load(h.ID, true)
	versions := slices.Concat(datedVersions(recent), datedVersions(logged))
	if len(versions) == 0 {
		// Only a verdict has arrived, perhaps from a member that has returned with the old siblings.
		return t.lacksValue(h.Key)
	}
	// Much later, an old timestamp is that of a restored value, or of one that a device has created offline.
	isSoonAfter := recorded < erased.Learned+erasure.Time(purgePeriod.Milliseconds())
	return isSoonAfter && slices.ContainsFunc(versions, func(v kv.Version) bool { return !v.Deleted && v.Stamp < stampOf(erased.Latest) })
}

// wasCreatedUnaware reports whether a key's value is newer than its erasure, but from a node that did not know of that.
func (t *table) wasCreatedUnaware(key string, erased erasure.Erased) bool {
	return slices.ContainsFunc(t.partition(key).versions(key), func(v replica.Version) bool {
		return v.Provenance().Created() >= erased.Latest && v.Provenance().Mark().Time < erased.Latest
	})
}

// datedVersions returns the versions and edits of a journal entry, and the bases that have a timestamp.
func datedVersions(c kv.Conflict) []kv.Version {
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
func (sh *sharedState) purgeCaches(t *table) {
	name := sh.markTable(t)
	until := func(key string) clock.Timestamp { return stampOf(sh.erased(t, key).Learned) }
	untilByHash := func(hash uint64) clock.Timestamp { return stampOf(sh.store.marks.LearnedByFastHash(name, hash)) }
	for _, p := range t.parts {
		p.update(func(r *replica.Replica) { r.EraseCachedValues(until, untilByHash) })
	}
	// A member that was absent may have computed a result from the old values after their erasure.
	isErased := func(key string, computed clock.Timestamp) bool {
		learned := until(key)
		return learned != 0 && (computed < learned || t.lacksValue(key))
	}
	sh.store.mergedValues.erase(t.name, isErased)
	sh.store.shadows.erase(t.name, isErased)
	for key, siblings := range t.views.siblingsByKey() {
		if until(key) != 0 && siblings != siblingsHash(t.siblings(key)) {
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

// erase removes differences and refusals from the report on a table's shadow.
func (sr *shadowReports) erase(table string, isErased func(key string, computed clock.Timestamp) bool) {
	sr.mu.Lock()
	defer sr.mu.Unlock()
	if tally := sr.m[table]; tally != nil {
		r := &tally.report
		r.Differences = slices.DeleteFunc(r.Differences, func(d kv.Difference) bool { return isErased(d.Key, clock.TimestampOf(d.Time)) })
		r.Refusals = slices.DeleteFunc(r.Refusals, func(f kv.Refusal) bool { return isErased(f.Key, clock.TimestampOf(f.Time)) })
	}
}
