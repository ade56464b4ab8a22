package engine

import (
	"errors"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/imported"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/internal/model/push"
)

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
