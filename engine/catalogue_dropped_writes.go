package engine

import (
	"context"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/dropped"
	"github.com/kvnode/kvnode/kv"
)

// Writes that a drop has not seen.
//
// A drop, or a restore that replaces a table, wins over the writes that an absent member has acknowledged
// meanwhile. Nobody has decided to discard those, so the member sets them aside when it learns of the drop.
//
//  1. The drop comes with a catalogue.Drop record: the clocks of the table at its node, and who was connected.
//  2. A member that closes the table checks whether it was present. If so, the writes that the drop has not
//     seen were only in flight, and are discarded as the operator intended.
//  3. Otherwise it hands Config.Dropped the keys that have a version which those clocks lack. Without a
//     record that is every key: data of version 0.1.0 has none, and only the latest are kept.
//
// Invariant: step 3 precedes the disk batch that stores the drop. Package datadir writes the file before
// that batch, so after a crash the node has either the file or the table.

// droppedMergeTimeout bounds the merge of one key of a dropped table, for which the disk's next batch waits.
const droppedMergeTimeout = 10 * time.Second

// droppedTable is a table that another node's drop has closed, with its catalogue records at that time.
type droppedTable struct {
	table *table

	handler catalogue.Handler
	records []replica.Version
	// latest is the newest of the records that the drop has written.
	latest replica.Version
}

// describeDrop returns the Drop record for the current table of a name, or nil. It locks the table's
// partitions, so the catalogue must not be locked.
func (sh *sharedState) describeDrop(name string) []byte {
	t, _ := sh.store.table(name) // no table, nothing to describe
	if t == nil {
		return nil
	}
	var present []clock.Actor
	for _, p := range sh.published.Load().peers {
		present = append(present, p.actor)
	}
	clocks := make([]clock.Clock, len(t.parts))
	for i, p := range t.parts {
		clocks[i] = p.clock()
	}
	return sh.codec.Encode(catalogue.NewDrop(t.epoch, present, clocks))
}

// dropRecords returns the Drop records that follow a drop: the result of describeDrop, and the earlier ones
// among held, which the drop overwrites.
func (sh *sharedState) dropRecords(held []replica.Version, described []byte, now clock.Timestamp) []replica.Version {
	records := catalogue.EarlierDrops(sh.codec.Codec, held)
	if described != nil {
		records = append(records, replica.Version{Stamp: now, Value: described})
	}
	return records
}

// noteDroppedLocked leaves a table that has just been closed to the step. records must be sorted by timestamp.
func (s *store) noteDroppedLocked(t *table, handler catalogue.Handler, records []replica.Version) {
	d := droppedTable{table: t, handler: handler, records: records}
	for i, v := range records {
		if len(creationsIn(s.codec, records[i:i+1])) == 0 {
			d.latest = v
		}
	}
	isMeantToLoseKeys := t.options.Evict != "" || t.hasOwnedKeys()
	if d.latest.Dot.Actor != s.self && !isMeantToLoseKeys {
		s.dropped = append(s.dropped, d)
	}
}

// setAsideDroppedWrites processes the tables that have been dropped since the last step.
func (c *Core) setAsideDroppedWrites() {
	tables := c.shared.store.takeDropped()
	if c.shared.cfg.Dropped == nil {
		return
	}
	for _, t := range tables {
		drop, isDescribed := catalogue.DropOf(c.shared.codec.Codec, t.records, t.table.epoch)
		wasListed := !isDescribed || slices.Contains(drop.Present, c.shared.cfg.Actor)
		// Being listed is not enough: the link may have failed a moment before the drop, and for hours.
		if wasListed && c.members.isConnectedSince(t.latest) {
			continue
		}
		c.shared.cfg.Dropped.Add(dropped.Writes{
			Table: t.table.name, HasReferences: t.table.hasReferences(),
			Entries: func(yield func(kv.Entry) bool) { c.shared.unseenEntries(t, drop, yield) },
		})
	}
}

func (s *store) takeDropped() []droppedTable {
	s.mu.Lock()
	defer s.mu.Unlock()
	tables := s.dropped
	s.dropped = nil
	return tables
}

// isConnectedSince reports whether the author of a record has been a peer ever since it wrote it.
func (m *membership) isConnectedSince(v replica.Version) bool {
	p := m.peers[v.Dot.Actor]
	return p != nil && !m.wallAt(p.connected).After(v.Stamp.Time().Add(-p.clockOffset))
}

// unseenEntries yields, in a fixed order, the keys of a closed table that have a value, and a version that
// the drop has not seen.
func (sh *sharedState) unseenEntries(t droppedTable, drop catalogue.Drop, yield func(kv.Entry) bool) {
	for i, p := range t.table.parts {
		if drop.HasSeenAll(i, p.clock()) {
			continue
		}
		isUnseen := func(v replica.Version) bool { return !drop.HasSeen(i, v.Dot) }
		for _, key := range slices.Sorted(slices.Values(p.allKeys())) {
			versions := sh.unexpired(t.table, p.versions(key))
			if !slices.ContainsFunc(versions, isUnseen) {
				continue
			}
			if e := sh.droppedEntry(t, key, replica.Canonical(versions)); !e.Deleted && !yield(e) {
				return
			}
		}
	}
}

// droppedEntry returns what is set aside of a key. The siblings of a three-way table cannot be merged without
// their records, which no file has, so their result is set aside instead.
func (sh *sharedState) droppedEntry(t droppedTable, key string, versions []replica.Version) kv.Entry {
	if !t.table.isThreeWay() {
		return sh.unmergedEntry(t.table, key, summedVersion(t.table.visible(versions)))
	}
	versions = t.table.readable(key, versions)
	v, isMerged := sh.mergeDropped(t, key, versions)
	if !isMerged {
		return sh.unmergedEntry(t.table, key, t.table.visible(versions))
	}
	e := kv.Entry{Key: key, Value: v.value, Deleted: v.absent}
	if sh.showExpiry(&e, t.table, versions); t.table.hasTypedValues() {
		sh.showRedisEntry(&e, t.table, v)
	}
	return e
}

// mergeDropped runs the handler that a closed table had. isMerged is false if the versions need none, or get no
// result that can be imported.
func (sh *sharedState) mergeDropped(t droppedTable, key string, versions []replica.Version) (_ view, isMerged bool) {
	distinct, isPlanned := t.table.distinct(key, versions)
	needsHandler := len(distinct) > 1 && (!t.table.hasTypedValues() || sh.needsRedisHandler(t.table, key, versions))
	if !needsHandler || t.handler.Disabled {
		return view{}, false
	}
	job, _ := sh.jobOfDistinct(t.table, key, versions, distinct, isPlanned)
	job.handler, job.record, job.isShadow = t.handler, t.handler.ID(sh.codec.Codec), true // nothing is to be journaled
	v, isCached := t.table.views.get(key, job.input())
	if !isCached || v.state != kv.Resolved {
		ctx, cancel := context.WithTimeout(context.Background(), droppedMergeTimeout)
		defer cancel()
		v, _ = sh.loader.run(ctx, job) // after an error, the view has no state
	}
	return v, v.state == kv.Resolved && len(v.value) <= kv.MaxValueBytes
}

// unmergedEntry is Engine.entry without a handler.
func (sh *sharedState) unmergedEntry(t *table, key string, versions []replica.Version) kv.Entry {
	if len(versions) == 0 {
		return kv.Entry{Deleted: true}
	}
	v := t.orMerged(latest(versions, kv.Kept, ""), versions)
	e := kv.Entry{Key: key, Value: v.value, Siblings: anonymousVersions(versions)}
	sh.showExpiry(&e, t, versions)
	switch {
	case t.hasTypedValues():
		sh.showRedisEntry(&e, t, v)
		e.Siblings = nil // only their merged value can be imported
	case len(versions) > 1 && t.isThreeWay():
		from, _ := t.soleOrigin(key, versions)
		e.Base, e.New = from.public()
	case len(versions) > 1:
		e.Base, e.New = originOf(versions).public()
	}
	return e
}
