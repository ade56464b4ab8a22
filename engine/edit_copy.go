package engine

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/redis/value"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/kv"
)

// Records name the dots of their table, so they cannot follow a key into a backup or another table. A resolved
// key of a three-way table is therefore copied as its result, and an unresolved one with its plan (merge/saved.go).

// copyWait is how long a copy waits for a key that is unavailable. By then the search for a missing
// record has ended.
const copyWait = 10 * time.Second

// copyMerged returns the copy of a key of a three-way table, or nil if readers see no value, and the
// context of what it has copied.
func (e *Engine) copyMerged(ctx context.Context, t *table, key string) (out *archive.Entry, seen clock.Context, err error) {
	isComplete := func() bool {
		out, seen, err = e.copyAsItIs(ctx, t, key)
		return !errors.Is(err, merge.ErrIncomplete) && !errors.Is(err, errHistoryMissing)
	}
	for range readAttempts {
		if isComplete() {
			return out, seen, err
		}
		if errors.Is(err, merge.ErrIncomplete) { // otherwise a write has just replaced the siblings
			break
		}
	}
	// A disabled handler has made no plan, so nobody has asked the members for the missing records.
	if e.fetchRecords(ctx, t, key, isComplete) || out == nil {
		return out, seen, err
	}
	return out, seen, nil // this cluster cannot merge the siblings either
}

// copyAsItIs is copyMerged with the records that this node has. If those do not suffice, it returns the copy without
// edits, and the error of the plan.
func (e *Engine) copyAsItIs(ctx context.Context, t *table, key string) (*archive.Entry, clock.Context, error) {
	var shown kv.Entry
	r, err := e.readAvailable(ctx, &shown, t, key, copyWait)
	switch {
	case err != nil:
		return nil, nil, err
	case shown.State == kv.Unavailable:
		return nil, nil, fmt.Errorf("%w: key %.64q cannot be merged here: %s: try another node, or disable the handler", kv.ErrNotReady, key, shown.Reason)
	}
	versions := t.visible(replica.Canonical(r.versions))
	shown.Value = e.storedResult(ctx, t, versions, &shown)
	switch {
	case !shown.Exists():
		return nil, contextOf(r.seen), nil
	case isDecided(shown) && len(shown.Value) <= kv.MaxValueBytes:
		result := e.shared.archivedEntry(key, t.resultAsVersion(versions, shown.Value))
		return e.shared.withNotes(result, t, versions), contextOf(r.seen), nil
	}
	// The key has no result, or one that is too large to be written again. It is copied as its siblings.
	out := e.shared.withNotes(e.shared.archivedEntry(key, versions), t, versions)
	if from, ok := t.soleOrigin(key, r.versions); ok && len(versions) > 1 {
		if from.base != nil { // a sibling's edit time may be earlier, and a restore drops a base that is newer
			from.base.Stamp = min(from.base.Stamp, versions[0].Time())
		}
		setOrigin(out, from)
	}
	out.Edits, err = e.shared.copyEdits(t, key, r.versions, versions)
	return out, contextOf(r.seen), err
}

// copyEdits returns the edits that merge the versions all, of which readers see the siblings. The errors are
// merge.ErrIncomplete and errHistoryMissing.
func (sh *sharedState) copyEdits(t *table, key string, all, siblings []replica.Version) ([]archive.Edit, error) {
	job, _ := sh.job(t, key, t.readable(key, replica.Canonical(all)))
	if job.planned == nil || len(siblings) < 2 {
		return nil, nil
	}
	plan, _, err := job.plan()
	switch {
	case errors.Is(err, merge.ErrIncomplete), errors.Is(err, errHistoryMissing):
		return nil, err
	case err != nil:
		return nil, nil //nolint:nilerr // no handler will ever get these siblings
	case job.rules.skipsDeletedCreations:
		plan = merge.SkipDeletedCreations(plan)
	}
	shown := make([]merge.Version, len(siblings))
	for i, v := range siblings {
		shown[i] = v.ForMerge()
	}
	return archivedEdits(plan.Save(shown, job.rules.Rules), shown), nil
}

// resultAsVersion returns one version that stands for siblings, which must be in canonical order.
func (t *table) resultAsVersion(siblings []replica.Version, result []byte) []replica.Version {
	ends := t.expiryRule().ExpiryOf(siblings)
	if t.hasTypedValues() {
		ends = redisExpiry(value.Newest(redisValues(siblings)).Expires)
	}
	return []replica.Version{{Stamp: siblings[len(siblings)-1].Time(), Value: result, Ends: ends}}
}

// soleOrigin returns the origin of siblings that are merged in a single call.
func (t *table) soleOrigin(key string, siblings []replica.Version) (_ origin, ok bool) {
	if len(siblings) != 2 {
		return origin{}, false
	}
	var call mergeCall
	t.partition(key).view(func(r *replica.Replica) {
		if plan, err := r.PlanMerge(key, siblings); err == nil {
			var base merge.Version
			base, ok = plan.SoleBase([]merge.Version{siblings[0].ForMerge(), siblings[1].ForMerge()})
			call.base = handlerVersion(base)
		}
	})
	return call.origin(), ok
}

// resultOrSettle prepares a key of a three-way table for the restored versions of w. If it has siblings, and is to
// stay as it is, it returns their result. That is so if w has that result, or if there is one and keepsValue is
// set. Otherwise it settles the key, since siblings cannot be merged once versions without records join them.
func (e *Engine) resultOrSettle(ctx context.Context, t *table, w *replica.Write, keepsValue bool) []replica.Version {
	held, saved := t.partition(w.Key).versions(w.Key), w.Fork.Siblings
	addsNothing := len(saved) > 1 && containsAll(held, saved)
	if len(held) < 2 || addsNothing {
		return nil
	}
	if now, _, _ := e.copyMerged(ctx, t, w.Key); now != nil { // nil if there is no result to keep
		result := restoredWrite(*now).Fork.Siblings
		if isSaved := len(result) == 1 && containsAll(result, saved); isSaved || keepsValue {
			return result
		}
	}
	e.settleBefore(ctx, t, w)
	return nil
}

// A standalone node has no edit in common with the cluster that it joins. So it replays each key of a three-way table as
// one creation, which the handler merges with the cluster's value like any other.

// replayedEdit is a write that replaces nothing, and counts by its base alone.
type replayedEdit struct {
	replica.Version

	base merge.Value
	// id is that of the original write, or zero. Its client may have repeated it at the cluster.
	id   merge.ID
	role merge.Role
}

// compareIdentities notes the identities of both sides, as far as they concern the current table of a replay set.
func (b *boot) compareIdentities(l *replaySet) {
	own, cluster := b.shared.identityOf(l.catalogue), b.shared.identity()
	if isNeverRestored(l.current, catalogue.AncestorsOf(b.shared.codec.Codec, l.catalogue.Get(catalogue.KeyAncestors))) {
		own.Restored = 0
	}
	if t, err := b.shared.store.table(l.current.name); err == nil && isNeverRestored(t, l.clusterAncestors) {
		cluster.Restored = 0
	}
	l.own, l.cluster = own, cluster
}

// mayShareEdits reports whether the cluster may have some of the edits that a standalone node has of a key.
func (b *boot) mayShareEdits(l *replaySet, key string) bool {
	own, cluster := l.own, l.cluster
	own.Restored = max(own.Restored, b.shared.lastImport(l.catalogue.Get, l.current.name, key))
	cluster.Restored = max(cluster.Restored, b.shared.lastImport(b.shared.store.catalogue.versions, l.current.name, key))
	return len(own.Origins) == 0 || own.MayShareEdits(cluster)
}

// isNeverRestored reports whether a cluster is known to have restored only other tables. A restore that the record
// does not list yet counts as an import.
func isNeverRestored(t *table, a catalogue.Ancestors) bool {
	listsAllRestored := a.Time != 0 && len(a.Tables) < catalogue.MaxRestoredTables
	return listsAllRestored && !a.HasTable(t.name)
}

// replayedVersions returns what a standalone node replays of a key. No handler can run in the step, but
// the node has been the merger of all its conflicts. It still has their results, unless its process
// has been restarted since.
func (b *boot) replayedVersions(l *replaySet, from *partition, key string) []replica.Version {
	t, versions := l.current, from.versions(key)
	if len(versions) < 2 || !t.isThreeWay() {
		return versions
	}
	siblings := t.siblings(key)
	rec, _ := l.facts.Handler(t.name, t.epoch, t.options.Handler)
	input := viewInput{siblings: siblingsHash(siblings), handler: rec.ID(b.shared.codec.Codec), deletes: t.options.Deletes}
	v := t.views.underAnyRules(key, input) // meeting a member of an earlier release may just have changed them
	switch {
	case len(siblings) < 2:
		return siblings
	case v.state != kv.Resolved || len(v.value) > kv.MaxValueBytes:
		return versions
	case v.absent:
		return nil
	case v.redis != nil:
		return t.resultAsVersion(siblings, v.redis.stored.Bytes)
	default:
		return t.resultAsVersion(siblings, v.value)
	}
}

// replayedEdits returns the edits with which the versions of a key are replayed into a table. ok is false if they must be
// added without records instead. Siblings without a result are replayed as the calls of their plan.
func (b *boot) replayedEdits(l *replaySet, to *table, from *partition, key string, versions []replica.Version) (edits []replayedEdit, ok bool) {
	areBothPlain := to.mergeMode() == kv.MergeThreeWay && !l.current.hasTypedValues()
	if !areBothPlain || b.mayShareEdits(l, key) {
		// If both have the same edits, as after a restore from one backup, a creation would count those again.
		return nil, false
	}
	if replica.IsAbsent(versions) {
		return nil, true
	}
	if len(versions) == 1 {
		return []replayedEdit{{Version: versions[0], base: merge.Value{Kind: merge.Absent}}}, true
	}
	var plan merge.Plan
	err := merge.ErrIncomplete
	from.view(func(r *replica.Replica) { plan, err = r.PlanMerge(key, versions) })
	if err != nil || plan.Len() >= maxReplayedEdits {
		return nil, false
	}
	ends := l.current.expiryRule().ExpiryOf(replica.Canonical(versions))
	for _, call := range plan.Calls() {
		if call.Edit.Value.Kind == merge.Missing { // its patch is damaged
			return nil, false
		}
		v := handlerVersion(call.Edit)
		v.Ends = ends
		edits = append(edits, replayedEdit{withReplayedMetadata(l, []replica.Version{v})[0], call.Base, call.ID, v.Notes().Mark()})
	}
	return edits, true
}

// maxReplayedEdits leaves a key room for the siblings that it has in the cluster.
const maxReplayedEdits = 128

// replayEdits writes the edits of a key, and returns their dots. Their IDs are the same if a crash makes the node
// replay them again. ok is false if the key takes no more siblings.
func (b *boot) replayEdits(l *replaySet, t *table, key string, edits []replayedEdit) (dots []clock.Dot, ok bool) {
	for i, e := range edits {
		id := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte(key), l.own.Origins[0]), uint64(i))
		seen := readOfNoVersion(e.base)
		seen.Edit.ID, seen.Edit.Waived = cmp.Or(e.id, hash128(id)), merge.AllObstacles
		seen.Edit.Mark, seen.Edit.KeepsLast = e.role.Requested()
		ws := []replica.Write{{
			Key: key, Value: e.Value, Delete: e.Deleted, Ends: e.Ends, IsForced: true, Author: e.Author(),
			EditTime: instantAt(e.Time().Time()), Context: seen.Context, Edit: seen.Edit,
		}}
		var done replica.Written
		var err error
		t.partition(key).update(func(r *replica.Replica) {
			b.shared.stampWrites(t, ws)
			ws[0].Provenance = b.shared.provenanceOfCopyLocked(t, key)
			ws[0].Alone = !t.isReplicated() // the node may not know the members yet
			if done, err = r.Write(ws[0]); !t.isReplicated() {
				dropReplicationState(r)
			}
		})
		if err != nil {
			return dots, false
		}
		if done.New {
			dots = append(dots, done.Dot)
		}
	}
	return dots, true
}

// replaySuffix ends the key of a catalogue.Meeting that has the identity of a standalone node, and covers its replay.
const replaySuffix = "/replay"

// noteReplay records which writes this node has replayed, since an absent member may have imported one of their values.
func (b *boot) noteReplay(l *replaySet) {
	if len(l.own.Origins) == 0 {
		return
	}
	rec := catalogue.Meeting{Identity: l.own, Time: unixMilliOf(b.wall)}
	for _, t := range b.shared.store.tablesWhere((*table).replicatesEdits) {
		for _, p := range t.parts {
			if last := p.entry(b.shared.cfg.Actor).Max(); last > 0 { // this incarnation has not served yet
				rec.Clocks = append(rec.Clocks, catalogue.PartitionClock{ID: p.id, Last: []clock.Dot{{Actor: b.shared.cfg.Actor, Counter: last}}})
			}
		}
	}
	if len(rec.Clocks) > 0 {
		_, events, err := b.shared.putCatalogue(catalogue.KeyMeeting+b.shared.cfg.Actor.String()+replaySuffix, b.shared.codec.Encode(rec), b.shared.stamp())
		b.shared.reportWritten(events, err)
	}
}
