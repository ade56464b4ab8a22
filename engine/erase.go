package engine

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	journallog "github.com/kvnode/kvnode/internal/features/journal"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/kv"
)

// Erasing.
//
// To erase keys, a node deletes them, and then writes their marks to the catalogue (api_erase.go,
// catalogue_marks.go). Package erasure says which values a mark applies to. Every member then:
//
//   - refuses edits of those values, and gives each new version its creation time (write_erased.go);
//   - removes such versions: when a mark arrives, when a version does, and before it writes the key;
//   - removes their copies from its journal and caches.
//
// Data of version 0.2.0 has catalogue.Erasure records instead of marks. They are turned into marks, and then deleted.

const (
	// scanKeys is how many keys a step examines for the marks of prefixes.
	scanKeys = 4096
	// To remove a spilled value, the step has to read it. It stops after scanValues of them, or scanValueBytes.
	scanValues, scanValueBytes = 32, 1 << 20
	// purgePeriod is how long a node keeps purging after a new mark, or a change of the members. Once would not be
	// enough: a member that returns may report the verdict of an old conflict before it gets the mark.
	purgePeriod = 10 * time.Minute
)

// eraser is the part of the step that applies marks.
type eraser struct {
	*env

	members   *membership
	boot      *boot
	conflicts *conflictManager

	// applied is the version of the marks at the last call of applyMarks, and appliedAt its time.
	applied   uint64
	appliedAt time.Time
	// doubtsUntil is the earliest time for a new lease.
	doubtsUntil time.Time
	// scans lists the partitions that may have versions to remove.
	scans []*cursor
	// converted has the catalogue keys of the Erasure records that have marks, as of their version convertedAt.
	converted   map[string]bool
	convertedAt uint64
}

// applyMarks removes the versions that new marks apply to. A node cannot write before it is ready, and then examines
// all keys, since it may have stopped between storing a mark and applying it.
func (er *eraser) applyMarks() {
	version := er.shared.store.marks.Version()
	if version == er.applied || !er.boot.ready {
		return
	}
	isFirst := er.applied == 0
	er.applied, er.appliedAt = version, er.now
	for _, t := range er.shared.markedTables() {
		news := er.shared.store.marks.TakeNews(er.shared.markTable(t))
		for _, name := range news.Keys {
			er.removeByName(t, name)
		}
		if news.NeedsScan || isFirst {
			er.scheduleScan(t)
		}
	}
	er.scan()
}

func (er *eraser) removeByName(t *table, name erasure.Name) {
	p := t.parts[name.Fast%Partitions]
	var key string
	var isStored bool
	p.view(func(r *replica.Replica) { key, isStored = r.KeyWithHash(name.Strong) })
	if isStored {
		er.remove(t, p, key)
	}
}

func (er *eraser) remove(t *table, p *partition, key string) {
	var hadConflict bool
	p.update(func(r *replica.Replica) {
		_, isSpilled := r.Spilled(key)
		hasSiblings := !isSpilled && len(r.Get(key)) > 1
		hadConflict = er.shared.removeErasedLocked(t, p, key) && hasSiblings
	})
	if hadConflict {
		er.conflicts.noticeConflict(t, strings.Clone(key))
	}
}

// scheduleScan queues the partitions of a table, unless they are waiting already.
func (er *eraser) scheduleScan(t *table) {
	for _, p := range t.parts {
		if !slices.ContainsFunc(er.scans, func(c *cursor) bool { return c.p == p && c.last == "" }) {
			er.scans = append(er.scans, &cursor{p: p, walk: (*replica.Replica).Behind})
		}
	}
}

// scan examines the next keys of the queued partitions. A mark has only a hash of its prefix, so no index helps.
func (er *eraser) scan() {
	for left := scanKeys; left > 0 && len(er.scans) > 0; left-- {
		c := er.scans[0]
		t, err := er.shared.store.tableAt(c.p.id.Table, c.p.id.Epoch)
		if err != nil || !c.more() {
			er.scans = slices.Delete(er.scans, 0, 1)
			continue
		}
		if key := c.take(); er.shared.erased(t, key).Removing.Time != 0 {
			s, wasSpilled := c.p.spilled(key)
			er.remove(t, c.p, key)
			if wasSpilled && !c.p.isSpilled(key) {
				left -= max(scanKeys/scanValues, s.Size()/(scanValueBytes/scanKeys))
			}
		}
	}
}

// mayBeErasedLocked reports whether any key of a partition may have a mark.
func (sh *sharedState) mayBeErasedLocked(p *partition) bool {
	return !sh.store.marks.IsEmpty() || p.rep.KnowsErasures()
}

// removeErasedLocked removes the erased versions of a key, and reports whether there were any.
func (sh *sharedState) removeErasedLocked(t *table, p *partition, key string) bool {
	before := sh.erasedLocked(t, p, key).Removing.Time
	mayWrite := before != 0 && sh.store.isReady() && sh.checkWritableLocked([]*partition{p}) == nil
	if !mayWrite || !p.rep.RemoveErased(key, before) {
		return false
	}
	if t.isReplicated() {
		sh.store.markToSend(p)
	} else {
		dropReplicationState(p.rep)
	}
	return true
}

// erasedLocked is erased, and adds the marks that the key's versions know.
//
// Anna's record is erased and created again during a network split. When that ends, the new value may reach a member
// before the mark does. If that member merged it with its own edit of the old one, the mark would remove both.
func (sh *sharedState) erasedLocked(t *table, p *partition, key string) erasure.Erased {
	erased := sh.erased(t, key)
	if !p.rep.KnowsErasures() {
		return erased
	}
	scope := sh.store.marks.Scope()
	if s, isSpilled := p.rep.Spilled(key); isSpilled {
		if m := s.Provenance().Mark(); m.Scope == scope {
			return erased.With(m, scope)
		}
		return erased
	}
	for _, v := range p.rep.Get(key) {
		if m := v.Provenance().Mark(); m.Scope == scope {
			erased = erased.With(m, scope)
		}
	}
	return erased
}

// cleanUp runs every cleanupInterval.
func (er *eraser) cleanUp() {
	er.convertOldRecords()
	isRecent := func(t time.Time) bool { return er.now.Sub(t) < purgePeriod }
	mayHaveCopies := isRecent(er.appliedAt) || isRecent(er.members.changed)
	if !er.shared.store.marks.IsEmpty() && mayHaveCopies {
		er.do(purgeErased{})
		er.eraseForgottenHistory()
	}
	if er.boot.ready && er.members.hasSmallestActor() {
		er.deleteOldRecords()
	}
}

// eraseForgottenHistory drops the records of erased values that are kept only for forgotten members. They are left
// by a mark that removes nothing.
func (er *eraser) eraseForgottenHistory() {
	known := er.members.knownActors()
	if !er.boot.ready || len(er.members.withForgotten(known)) == len(known) {
		return
	}
	for _, t := range er.shared.markedTables() {
		until := func(key string) clock.Timestamp {
			if erased := er.shared.erased(t, key); erased.Latest > erased.Removing.Time {
				return stampOf(erased.Latest)
			}
			return 0
		}
		for _, p := range t.parts {
			p.update(func(r *replica.Replica) { r.EraseEdits(until, known) })
		}
	}
}

// convertOldRecords writes the marks for the erasures of version 0.2.0.
func (er *eraser) convertOldRecords() {
	if !er.boot.ready || er.shared.store.versions().erasures == er.convertedAt {
		return
	}
	records, version := er.shared.store.erasureRecords()
	converted := make(map[string]bool, len(records))
	for _, key := range slices.Sorted(maps.Keys(records)) {
		converted[key] = true
		rec := records[key]
		if _, err := er.shared.store.table(rec.Table); err == nil && !er.converted[key] {
			_, events, err := er.shared.putMarks(rec.Table, marksOfOldRecord(rec))
			er.shared.reportWritten(events, err)
		}
	}
	er.converted, er.convertedAt = converted, version
}

func marksOfOldRecord(rec catalogue.Erasure) (marks []erasure.Named) {
	mark := erasure.Record{Time: erasureTimeOf(rec.Until)}
	if rec.IsOfAllKeys {
		return []erasure.Named{{Record: mark, Name: erasure.OfPrefix("")}}
	}
	for _, h := range rec.Keys {
		marks = append(marks, erasure.Named{Record: mark, Name: erasure.OfHashes(h.Fast, binary.BigEndian.Uint64(h.Strong[:]))})
	}
	return marks
}

// deleteOldRecords deletes some of the Erasure records that have marks.
func (er *eraser) deleteOldRecords() {
	const maxDeletes = 1024
	keys := slices.Sorted(maps.Keys(er.converted))
	er.shared.deleteRecords(keys[:min(len(keys), maxDeletes)])
}

// Whether a node may lack marks.
//
// An erasure waits only for the members that its node is connected to. One that was left out must store the creation
// times of its new keys, or the mark would remove them. But it may not know yet that it was left out: its process has
// just resumed after a pause, or its own failure timeout ends a little later.
//
// So leaving those times out needs a lease. The step renews that while it hears from all peers, and it ends before
// they can have given up on this node.

// doubtPeriod is the least time without a lease after a doubt. A node that resumes first gets outdated hellos.
const doubtPeriod = 5 * time.Second

// renewLease runs at each tick, before a pause of this node is excused.
func (er *eraser) renewLease() {
	peers, term := er.members.sorted, er.shared.cfg.SuspectAfter*3/4
	held, left := er.shared.store.markLease.Load(), term
	for _, p := range peers {
		left = min(left, term-er.now.Sub(p.heard))
	}
	wasPaused := er.now.Sub(er.lastTick) >= term
	missesThisNode := func(p *peer) bool { return p.hello.Ready && p.links.has(er.shared.cfg.Name, linkUnheard) }
	hasOtherCatalogue := func(p *peer) bool { return !er.members.retirement.hasSameCatalogue(p) }
	switch {
	case len(peers) == 0: // the view says whether any member is absent
		er.shared.store.markLease.Store(math.MaxUint64)
	case left <= 0, wasPaused, slices.ContainsFunc(peers, missesThisNode):
		er.doubtsUntil = er.now.Add(doubtPeriod)
		er.shared.store.markLease.Store(0)
	case er.now.Before(er.doubtsUntil):
	case held == 0 && slices.ContainsFunc(peers, hasOtherCatalogue):
	default:
		er.shared.store.markLease.CompareAndSwap(held, uint64(clock.TimestampOf(er.wall.Add(left))))
	}
}

// datesCreations reports whether new keys must store their creation time, because a member may have marks that this
// node lacks.
func (sh *sharedState) datesCreations(t *table, now clock.Timestamp) bool {
	v := sh.published.Load()
	hasReturned := func(p peerView) bool { return p.ready && !p.hasSharedCatalogue.Load() }
	hasLeaseEnded := len(v.peers) > 0 && uint64(now) >= sh.store.markLease.Load()
	wasApart := hasLeaseEnded || slices.ContainsFunc(v.peers, hasReturned)
	mayLackMarks := wasApart || v.hasForgotten || v.hasAbsentMembers()
	return mayLackMarks && t.isReplicated()
}

// Removing the copies of erased values from the conflict journal and the caches. Until a purge has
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
	ids, hasNewMark := sh.findErasedEntries(), false
	for _, t := range tables {
		// After a new mark the journal's files are searched in any case, since they may have superseded entries.
		isUnpurged := sh.store.marks.TakeUnpurged(sh.markTable(t))
		if isUnpurged || len(ids[t.name]) > 0 {
			sh.journal.erase(t.name, ids[t.name])
		}
		sh.purgeCaches(t)
		hasNewMark = hasNewMark || isUnpurged
	}
	sh.purgeReports(hasNewMark)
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
