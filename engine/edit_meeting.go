package engine

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// Edits of clusters that began separately.
//
// If a site starts with empty disks during a network split, its nodes form a cluster of their own, in which applications
// create and edit the same keys again. Neither side keeps a history for the other. But their versions have no edit in
// common, so they can be merged as two creations, if one can tell them from versions that were written after the two met.
//
// Hellos therefore announce the cluster's origin. A node that hears another for the first time, and so has none of its
// data yet, writes its clocks to the catalogue. A fallback plan (edit_read.go) looks up there which cluster a write
// is from.

// identityOf returns the identity of the cluster that has this catalogue.
func (sh *sharedState) identityOf(r *replica.Replica) catalogue.Identity {
	id := catalogue.Identity{Founded: math.MaxUint64}
	for _, secret := range r.Get(catalogue.KeySecret) {
		id.Origins = append(id.Origins, originOfSecret(secret))
		id.Founded = min(id.Founded, unixMilliOf(secret.Stamp.Time()))
	}
	id.Restored = max(
		catalogue.LastRestoreOf(sh.codec.Codec, r.Get(catalogue.KeyLastRestore)),
		catalogue.AncestorsOf(sh.codec.Codec, r.Get(catalogue.KeyAncestors)).Time,
	)
	return id
}

// originOfSecret includes the timestamp, because two clusters may be given one secret.
func originOfSecret(v replica.Version) uint64 {
	return originsOf([][]byte{v.Value})[0] ^ uint64(v.Stamp)
}

func (sh *sharedState) identity() (id catalogue.Identity) {
	sh.store.catalogue.view(func(r *replica.Replica) { id = sh.identityOf(r) })
	return id
}

// noteMeeting is called for each hello, before any data of its sender is accepted. If that belongs to an unrelated
// cluster, it records the clocks of the three-way tables that both have.
func (b *boot) noteMeeting(h hello) {
	if b.standalone || len(h.Origins) == 0 { // a standalone node replays its keys instead
		return
	}
	ours := b.shared.identity().Origins
	isShared := func(origin uint64) bool { return slices.Contains(ours, origin) }
	if len(ours) == 0 || slices.ContainsFunc(h.Origins, isShared) {
		return
	}
	// Only the first record counts. Later clocks may cover writes whose clients have read the other cluster's edits.
	isOurs := func(rec catalogue.Meeting) bool { return slices.Equal(rec.Identity.Origins, ours) }
	if records, _ := b.shared.store.meetings(); slices.ContainsFunc(records, isOurs) {
		return
	}
	rec := catalogue.Meeting{Identity: b.shared.identity(), Time: unixMilliOf(b.wall)}
	for _, t := range b.shared.store.tablesWhere((*table).replicatesEdits) {
		if slices.ContainsFunc(h.Tables, func(d tableDigest) bool { return d.Table == t.name }) {
			rec.Clocks = appendClocks(rec.Clocks, t)
		}
	}
	if len(rec.Clocks) > 0 {
		// The key differs for each meeting, because only the record of an earlier one tells the clusters of that apart.
		// Each join adds to the origins, so their number does not repeat.
		key := fmt.Sprintf("%s%s/%d", catalogue.KeyMeeting, b.shared.cfg.Actor, len(ours))
		_, events, err := b.shared.putCatalogue(key, b.shared.codec.Encode(rec), b.shared.stamp())
		b.shared.reportWritten(events, err)
	}
}

func appendClocks(out []catalogue.PartitionClock, t *table) []catalogue.PartitionClock {
	for _, p := range t.parts {
		held := catalogue.PartitionClock{ID: p.id}
		known := p.clock()
		for _, a := range known.Actors() {
			held.Last = append(held.Last, clock.Dot{Actor: a, Counter: known.Entry(a).Max()})
		}
		if len(held.Last) > 0 {
			out = append(out, held)
		}
	}
	return out
}

// meetings returns the records of meetings and those of replays, in the order of their keys.
func (s *store) meetings() (meetings, replays []catalogue.Meeting) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, key := range slices.Sorted(maps.Keys(s.facts.Meetings)) {
		if strings.HasSuffix(key, replaySuffix) {
			replays = append(replays, s.facts.Meetings[key])
		} else {
			meetings = append(meetings, s.facts.Meetings[key])
		}
	}
	return meetings, replays
}

// meetingsBefore returns the sorted keys of the records that are older than a time.
func (s *store) meetingsBefore(end time.Time) (keys []string) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for key, rec := range s.facts.Meetings {
		if time.UnixMilli(int64(rec.Time)).Before(end) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// originsIn returns merge.Key.OriginsOf for a key.
func (sh *sharedState) originsIn(t *table, key string) func(clock.Dot) merge.Origins {
	records, _ := sh.store.meetings()
	if len(records) == 0 {
		return nil
	}
	imported := sh.lastImport(sh.store.catalogue.versions, t.name, key)
	ancestors := catalogue.AncestorsOf(sh.codec.Codec, sh.store.catalogue.versions(catalogue.KeyAncestors))
	for i := range records {
		identity := &records[i].Identity
		if isNeverRestored(t, ancestors) {
			identity.Restored = 0
		}
		// The catalogues have merged, so any cluster that existed by then may have made the import.
		if imported >= identity.Founded {
			identity.Restored = max(identity.Restored, imported)
		}
	}
	sets, written := originSets(records), make([]merge.Vector, len(records))
	for i, rec := range records {
		written[i] = writtenIn(rec, t.partition(key).id)
	}
	return func(d clock.Dot) merge.Origins {
		// If the clusters A and B have met, and then C, a write of A is in the record of A and in that of both.
		narrowest, isCovered := ^merge.Origins(0), false
		for i := range records {
			if written[i].Covers(d) {
				narrowest, isCovered = narrowest&sets[i], true
			}
		}
		if !isCovered {
			return 0
		}
		return orDefault(narrowest, ^merge.Origins(0))
	}
}

// originSets gives each origin a bit, and returns for each record those of the clusters whose edits it may cover.
func originSets(records []catalogue.Meeting) []merge.Origins {
	const numBits = 64 // clusters that share one only count as related
	var origins []uint64
	for _, rec := range records {
		origins = append(origins, rec.Identity.Origins...)
	}
	sets := make([]merge.Origins, len(records))
	for i, rec := range records {
		own := slices.Clone(rec.Identity.Origins)
		for _, other := range records {
			if rec.Identity.MayHaveRestored(other.Identity) {
				// The backup may have been the other cluster's. Merged as two creations, the edits in it would count
				// twice.
				own = append(own, other.Identity.Origins...)
			}
		}
		for _, origin := range own {
			sets[i] |= 1 << (slices.Index(origins, origin) % numBits)
		}
	}
	return sets
}

// writtenIn returns a record's clock of a partition, whose table may have moved to a later epoch since.
func writtenIn(rec catalogue.Meeting, id catalogue.PartitionID) (last merge.Vector) {
	for _, c := range rec.Clocks {
		isSamePartition := c.ID.Table == id.Table && c.ID.Index == id.Index
		if !isSamePartition || c.ID.Epoch > id.Epoch {
			continue
		}
		for _, d := range c.Last {
			d.Actor = Moved{Table: id.Table, From: c.ID.Epoch, To: id.Epoch}.Actor(d.Actor)
			last = append(last, d)
		}
	}
	return last
}

// dropOldMeetings deletes the records of meetings whose keys have long been settled.
func (c *Core) dropOldMeetings() {
	if keys := c.shared.store.meetingsBefore(c.shared.cutoff(c.wall, retirementRetention)); len(keys) > 0 {
		c.shared.deleteRecords(keys)
	}
}
