package engine

import (
	"encoding/binary"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/erasure"
)

// Erasing.
//
// To erase keys, a node deletes them, and then writes their marks to the catalogue (api_erase.go,
// catalogue_marks.go). Package erasure says which values a mark applies to. Every member then:
//
//   - refuses edits of those values, and gives each new version its creation time (write_erased.go);
//   - removes such versions: when a mark arrives, when a version does, and before it writes the key (this file);
//   - removes their copies from its journal and caches (erase_purge.go).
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
	// doubtsUntil is the earliest time for a new lease; see erase_lease.go.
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
