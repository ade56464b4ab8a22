package engine

import (
	"errors"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/imported"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/internal/model/push"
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
		_, events, err := b.shared.putCatalogue(catalogue.KeyMeeting+b.shared.cfg.Actor.String(), b.shared.codec.Encode(rec), b.shared.stamp())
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

// Keys that may have the edits of another cluster; package imported has the overview. They get those in three ways:
//
//   - A device or a person delivers an edit of what they have read there. The table accepts old writes, or both
//     clusters have one secret.
//   - An operator imports the copies of devices, and then accepts the cluster.
//   - A restore, which catalogue.Ancestors lists only once it has succeeded.

const maxZoneError = 26 * time.Hour

var errImportedTwice = errors.New("base unknown: two separate clusters have joined, and one may have got the key's value from the other")

// mayImport reports whether the base of a device's write may come from another cluster.
func (sh *sharedState) mayImport(t *table, w *replica.Write, pushed *push.Write) bool {
	editsValue := !pushed.IsNew && !pushed.IsDelete
	switch {
	case !editsValue, len(w.Edit.Parents) > 0:
		return false
	case push.NamesVersions(pushed.Context): // but none that this cluster knows
		return true
	}
	return !sh.store.isTableID(t, pushed.TableID) || len(t.partition(w.Key).versions(w.Key)) == 0
}

// noteImport is called before a key gets such a value. context is that of its read, or "".
func (sh *sharedState) noteImport(t *table, key, context string) error {
	keys := []string{key}
	switch versions := t.partition(key).versions(key); {
	case replica.IsAbsent(versions):
		keys = append(keys, imported.WholeValue(key))
		if err := sh.noteReadOfEarlierTable(t, key, context); err != nil {
			return err
		}
	case sh.areOfJoinedClusters(t.partition(key), versions):
		// Two clusters have joined, and the key has the value of each. Then somebody saves a form that was open all
		// the time. That cannot have carried anything from one to the other, and must not make the key fail.
		return nil
	}
	return sh.noteImports(t.name, slices.Values(keys))
}

// areOfJoinedClusters reports whether separate clusters had written some of the versions before they met.
func (sh *sharedState) areOfJoinedClusters(p *partition, versions []replica.Version) bool {
	meetings, _ := sh.store.meetings()
	writers := slices.DeleteFunc(meetings, func(rec catalogue.Meeting) bool {
		written := writtenIn(rec, p.id)
		return !slices.ContainsFunc(versions, func(v replica.Version) bool { return written.Covers(v.Dot) })
	})
	isOtherCluster := func(rec catalogue.Meeting) bool {
		return !slices.Equal(rec.Identity.Origins, writers[0].Identity.Origins)
	}
	return len(versions) > 1 && slices.ContainsFunc(writers, isOtherCluster)
}

// noteImport is called before restored keys of a table become visible.
func (o *restoration) noteImport(t *restored) error {
	if t.Handler == nil { // the backup has no edits of it
		return nil
	}
	return o.shared.noteImports(t.Name, slices.Values([]string{imported.WholeTable}))
}

// wasRestored reports whether a restore may have written a three-way table. It is true before the keys become visible.
func (sh *sharedState) wasRestored(t *table) bool {
	return sh.lastImport(sh.store.catalogue.versions, t.name, imported.WholeTable) != 0
}

func (sh *sharedState) noteImports(table string, keys iter.Seq[string]) error {
	added, now := map[string]imported.Bucket{}, unixMilliOf(sh.cfg.Now())
	for key := range keys {
		id := imported.IDOf(table, key)
		name := id.RecordKey()
		bucket := added[name]
		if key == imported.WholeTable {
			bucket.Add(id, now)
		} else {
			// The time is compared with the founding of another cluster, whose clock may be set to the wrong zone.
			bucket.Add(id, now+uint64(maxZoneError.Milliseconds()))
		}
		added[name] = bucket
	}
	for _, name := range slices.Sorted(maps.Keys(added)) {
		_, events, err := sh.decideCatalogue(name, sh.stamp(), func(held []replica.Version) ([]byte, error) {
			bucket := sh.importsOf(held)
			bucket.Merge(added[name])
			return sh.codec.Encode(bucket), nil
		})
		if err != nil {
			return err
		}
		sh.report(events...)
	}
	return nil
}

// mayRepeatImport reports whether a plan applies one cluster's creation of a key to a version that may have imported it.
// A device has carried a stock of 100 to a rebuilt cluster. A member of the old one returns, and still has the key's whole
// history. No record is missing then, but the plan would add the 100 again.
func (sh *sharedState) mayRepeatImport(t *table, key string, plan merge.Plan) bool {
	meetings, replays := sh.store.meetings()
	// A standalone node has looked for imports before its replay, but the member that had one may have been down. The
	// old writes that its devices deliver after the replay do not count, since the key then gets only their changes.
	return sh.appliesImported(t, key, plan, meetings, key) || len(replays) > 0 && sh.appliesImported(t, key, plan, replays, imported.WholeValue(key))
}

// appliesImported is mayRepeatImport for the creations that some records cover, and the imports that are noted under a name.
func (sh *sharedState) appliesImported(t *table, key string, plan merge.Plan, records []catalogue.Meeting, name string) bool {
	if len(records) == 0 {
		return false
	}
	id := imported.IDOf(t.name, name)
	bucket := sh.importsOf(sh.store.catalogue.versions(id.RecordKey()))
	covers := func(rec catalogue.Meeting, d clock.Dot) bool { return writtenIn(rec, t.partition(key).id).Covers(d) }
	return slices.ContainsFunc(records, func(source catalogue.Meeting) bool {
		return bucket.TimeOf(id) >= source.Identity.Founded && plan.AppliesCreation(func(first, creation clock.Dot) bool {
			// Several members of a cluster may each have recorded the meeting, with different clocks.
			hasFirst := func(rec catalogue.Meeting) bool {
				return slices.Equal(rec.Identity.Origins, source.Identity.Origins) && covers(rec, first)
			}
			return covers(source, creation) && !slices.ContainsFunc(records, hasFirst)
		})
	})
}

// lastImport returns the time of a key's last import in Unix milliseconds, or 0. versionsOf reads a catalogue.
func (sh *sharedState) lastImport(versionsOf func(string) []replica.Version, table, key string) (last uint64) {
	for _, id := range [...]imported.ID{imported.IDOf(table, key), imported.IDOf(table, imported.WholeTable)} {
		bucket := sh.importsOf(versionsOf(id.RecordKey()))
		last = max(last, bucket.TimeOf(id))
	}
	return last
}

func (sh *sharedState) importsOf(versions []replica.Version) (all imported.Bucket) {
	for _, v := range versions {
		if bucket, err := record.Decode[imported.Bucket](sh.codec.Codec, v.Value); err == nil {
			all.Merge(bucket)
		}
	}
	return all
}
