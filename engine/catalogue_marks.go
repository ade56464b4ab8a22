package engine

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/kv"
)

// The marks of erasures; see erase.go.
//
// They are in the catalogue, and not among a table's keys, because the mark of a prefix concerns all partitions, and
// a node that joins must have it before any of them. They belong to the table's name, so they outlast a drop,
// and apply to a backup that is restored after it.

func erasureTimeOf(t clock.Timestamp) erasure.Time { return erasure.Time(t.Time().UnixMilli()) }

func stampOf(t erasure.Time) clock.Timestamp { return clock.TimestampOf(time.UnixMilli(int64(t))) }

// markTable returns the name under which a table has its marks. The keys of a local table are each node's own.
func (sh *sharedState) markTable(t *table) string {
	if t.isReplicated() {
		return t.name
	}
	return t.name + "/" + sh.cfg.Name
}

// erased returns the effect of the marks on a key.
func (sh *sharedState) erased(t *table, key string) erasure.Erased {
	if sh.store.marks.IsEmpty() {
		return erasure.Erased{}
	}
	return sh.store.marks.Lookup(sh.markTable(t), key)
}

func (sh *sharedState) markedTables() []*table {
	return sh.store.tablesWhere(func(t *table) bool { return sh.store.marks.Latest(sh.markTable(t)) != 0 })
}

// latestMark returns the winner among the versions of a mark, or the zero Record.
func latestMark(c record.Codec, versions []replica.Version) (winner erasure.Record) {
	for _, v := range versions {
		if r, err := record.Decode[erasure.Record](c, v.Value); err == nil && r.Supersedes(winner) {
			winner = r
		}
	}
	return winner
}

// learnMarksLocked updates the index of the marks after a catalogue key has changed.
func (s *store) learnMarksLocked(key string) {
	if key == erasure.KeyScope || strings.HasPrefix(key, catalogue.KeySecret) {
		s.marks.SetScope(scopeOf(s.scopeParts()))
	}
	table, name, isMark := erasure.ParseKey(key)
	if !isMark {
		return
	}
	var learned erasure.Time
	if now := s.now.Load(); now != nil { // nil while the disk is being read
		learned = erasure.Time((*now)().UnixMilli())
	}
	mark := latestMark(s.codec, s.catalogue.versions(key))
	if mark.Time == 0 {
		// A member of version 0.4.0 drops a table, which deletes its marks, and creates it again. Its new keys may reach a peer that still has the old marks.
		s.markLease.Store(0)
	}
	before := s.marks.Bytes()
	s.marks.Set(strings.Clone(table), erasure.Named{Record: mark, Name: name}, learned)
	s.memory.data.Add(s.marks.Bytes() - before)
}

// scopeParts returns the cluster's origins, and a like hash for each version of the record erasure.KeyScope. They
// depend on no dots, since those change when the versions are reissued.
func (s *store) scopeParts() (parts []uint64) {
	for _, v := range slices.Concat(s.catalogue.versions(catalogue.KeySecret), s.catalogue.versions(erasure.KeyScope)) {
		parts = append(parts, originOfSecret(v))
	}
	slices.Sort(parts)
	return slices.Compact(parts)
}

func scopeOf(parts []uint64) erasure.Scope {
	var b []byte
	for _, part := range parts {
		b = binary.BigEndian.AppendUint64(b, part)
	}
	return max(erasure.Scope(xxh3.Hash(b)), 1)
}

// leaveScopeFor changes the cluster's scope if a peer may have values that are newer than a mark, and do not say
// so. It is called for each hello, before any data of its sender is accepted.
//
// A table was erased last year. Then a site starts with empty disks during a network split, and fills that table.
// The mark would remove all of the site's keys.
func (b *boot) leaveScopeFor(h hello) {
	if b.standalone || !h.Ready || !b.shared.store.marks.Removes() {
		return
	}
	ours := b.shared.store.scopeParts()
	isForeign := func(origin uint64) bool { return !slices.Contains(ours, origin) }
	// A peer that announces no origins may have any. A standalone node replays its keys as creations.
	mayBeForeign := len(h.Origins) == 0 && !h.IsStandalone
	if mayBeForeign || slices.ContainsFunc(h.Origins, isForeign) {
		_, events, err := b.shared.putCatalogue(erasure.KeyScope, []byte(h.Actor.String()+b.shared.stamp().String()), b.shared.stamp())
		b.shared.reportWritten(events, err)
	}
}

// awaitsScopeOf reports whether this node must get a peer's catalogue before its tables. A starting node reaches both this
// cluster and a separate one, and has copied a key from that. Here a mark would remove the key, since the scope has not changed yet.
func (b *boot) awaitsScopeOf(member clock.Actor) bool {
	p := b.members.peers[member]
	isStarting := p != nil && !p.hello.Ready
	return isStarting && b.ready && b.shared.store.marks.Removes() && !b.retirement.hasSameCatalogue(p)
}

// putMarks writes the marks that supersede those of their names. It returns the dots of all.
func (sh *sharedState) putMarks(table string, marks []erasure.Named) (dots []waitDot, _ []Event, _ error) {
	keys := keysOfMarks(table, marks)
	events, err := sh.changeCatalogue(keys, func(r *replica.Replica) error {
		for i, m := range marks {
			if !m.Supersedes(latestMark(sh.codec.Codec, r.Get(keys[i]))) {
				continue
			}
			done, err := r.Set(replica.Write{Key: keys[i], Value: sh.codec.Encode(m.Record), Now: sh.stamp(), OmitsAncestry: true})
			if err != nil {
				return err
			}
			dots = append(dots, waitDot{p: sh.store.catalogue, dot: done.Dot})
		}
		return nil
	})
	return dots, events, err
}

func keysOfMarks(table string, marks []erasure.Named) []string {
	keys := make([]string, len(marks))
	for i, m := range marks {
		keys[i] = m.Name.Key(table)
	}
	return keys
}

// deleteMarks deletes the marks with these catalogue keys that are older than a time.
func (sh *sharedState) deleteMarks(keys []string, before erasure.Time) {
	for batch := range slices.Chunk(keys, kv.MaxBatch) {
		sh.reportWritten(sh.changeCatalogue(batch, func(r *replica.Replica) error {
			for _, key := range batch {
				if latestMark(sh.codec.Codec, r.Get(key)).Time >= before {
					continue
				}
				if _, err := r.Set(replica.Write{Key: key, Delete: true, Now: sh.stamp()}); err != nil {
					return err
				}
			}
			return nil
		}))
	}
}

// replayMarks writes a standalone node's marks of a table. Those of prefixes are left out if the cluster has the
// table too, since they would refuse edits of keys that this node has never had.
func (b *boot) replayMarks(l *replaySet, t *table, isInCluster bool) {
	var marks []erasure.Named
	for key, versions := range l.catalogue.Prefix(erasure.KeyMark + t.name + "/") {
		_, name, _ := erasure.ParseKey(key)
		if !isInCluster || !name.IsPrefix() {
			marks = append(marks, erasure.Named{Record: latestMark(b.shared.codec.Codec, versions), Name: name})
		}
	}
	if len(marks) > 0 {
		_, events, err := b.shared.putMarks(b.shared.markTable(t), marks)
		b.shared.reportWritten(events, err)
	}
}

// erasureRecords returns a copy of the Erasure records by catalogue key, and their version.
func (s *store) erasureRecords() (map[string]catalogue.Erasure, uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.facts.Erasures.All(), s.facts.Erasures.Version
}

// maxDroppedMarkBytes bounds the marks of dropped tables, apart from those of the last one that had any. Somebody who drops a
// table in order to restore it needs all of its marks, and the memory limit has admitted those already.
const maxDroppedMarkBytes = 8 << 20

// limitDroppedMarks follows the drop of a table. It keeps the marks of the other dropped tables that fit, beginning with the
// table whose last erasure is the latest, and deletes the rest.
func (sh *sharedState) limitDroppedMarks(justDropped string) {
	var earlier []erasure.Summary
	var hasMarks bool
	for _, s := range sh.store.marks.Summaries() {
		name, _, _ := strings.Cut(s.Table, "/") // see markTable
		if name == justDropped {
			hasMarks = true
		} else if fact, _ := sh.store.tableFact(name); !fact.Live {
			earlier = append(earlier, s)
		}
	}
	if !hasMarks {
		return
	}
	var keptBytes int64
	for _, s := range earlier {
		if keptBytes+s.Bytes <= maxDroppedMarkBytes {
			keptBytes += s.Bytes
			continue
		}
		all := sh.store.marks.Where(s.Table, func(erasure.Record) bool { return true })
		sh.deleteMarks(keysOfMarks(s.Table, all), s.Latest+1)
		sh.report(Event{Kind: EventAlarm, Err: fmt.Errorf("the marks of dropped tables exceed %d MiB, so those of %s were deleted: "+
			"if you restore that table, repeat its erasures", maxDroppedMarkBytes>>20, s.Table)})
	}
}
