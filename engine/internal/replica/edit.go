package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/receipt"
)

// In a three-way table every write is an edit of what its client has read, and has a record that says
// so. Package merge keeps the records, plans merges and decides what can be collected. The edit files
// connect it to the replica: to local writes (edit_write.go), and to replication and the disk
// (edit_transfer.go). Such a table uses no ancestries, and its deletes always leave tombstones.
//
// Invariant: a dot enters the clock together with its record, unless the sender has collected that.
//
// A replica accepts and collects records whatever its own mode is, because a peer may learn of a
// change of mode first.

// threeWay is the part of a replica that only a three-way table uses.
type threeWay struct {
	isOn bool
	// wasOn is set if the replica was restored from a state that is as new as its stored log of write IDs.
	wasOn bool
	edits merge.Store
	log   editLog
	// receipts are those of the writes that devices have pushed; see receipts.go.
	receipts  receipt.Store
	shortened shortenedExpiries
	// hasProgress is set if a member has reported its clock since the last CollectEdits.
	hasProgress bool
	scratch     *editScratch // nil until it is needed
}

// editScratch is the memory in which a key is described to package merge.
type editScratch struct {
	key            merge.Key
	after          []merge.Version
	dots           []clock.Dot
	stored, over   clock.Context
	lacks, arrived func(clock.Dot) bool
	isRetired      func(clock.Actor) bool
}

// SetThreeWay says whether local writes are recorded as edits.
func (r *Replica) SetThreeWay(isOn bool) {
	isSwitchedOn := isOn && !r.threeWay.isOn
	if isSwitchedOn && r.clock.Len() > 0 {
		// The writes so far were stored without their IDs, so a repetition of one would not be recognized.
		r.threeWay.edits.NoteLostIDs()
	}
	r.threeWay.isOn = isOn
}

// Edits returns the records of the replica's edits. They are guarded by the same lock.
func (r *Replica) Edits() *merge.Store { return &r.threeWay.edits }

func (r *Replica) editScratch() *editScratch {
	if r.threeWay.scratch == nil {
		r.threeWay.scratch = &editScratch{}
	}
	return r.threeWay.scratch
}

// release drops the references to values.
func (s *editScratch) release() {
	s.key.Versions, s.after = emptied(s.key.Versions), emptied(s.after)
	s.key.Name, s.stored, s.over = "", nil, nil
}

// describe fills in s.key for a key that has these versions and this stored context.
func (r *Replica) describe(s *editScratch, key string, o Object) *merge.Key {
	if s.lacks == nil {
		s.lacks = r.lacks
		s.arrived = func(d clock.Dot) bool {
			// The writes of a retired actor have all arrived. The clock also covers lost writes, which never have.
			return s.over.Covers(d) || !r.IsLost(d) && (r.clock.Has(d) || s.stored.Covers(d))
		}
		s.isRetired = func(a clock.Actor) bool { return r.isRetiredFor(s.stored, a) }
	}
	s.stored = o.Context
	s.key = merge.Key{
		Name: key, Versions: appendEditVersions(s.key.Versions[:0], o.Versions), Context: r.appendFilled(s.key.Context[:0], o.Context),
		HasArrived: s.arrived, IsRetired: s.isRetired,
	}
	if len(o.Context) > 0 {
		s.key.Lacks = s.lacks
	}
	return &s.key
}

func appendEditVersions(out []merge.Version, vs []Version) []merge.Version {
	for i := range vs {
		out = append(out, vs[i].ForMerge())
	}
	return out
}

// ForMerge returns the version as package merge sees it.
func (v Version) ForMerge() merge.Version {
	value := merge.Value{Bytes: v.Value}
	if v.Deleted {
		value = merge.Value{Kind: merge.Absent}
	}
	return merge.Version{Dot: v.Dot, Stamp: v.Stamp, EditStamp: v.editStamp(), Value: value, Author: v.metadata()}
}

// IsCurrent reports whether vs, in any order, are exactly the key's versions.
func (r *Replica) IsCurrent(key string, vs []Version) bool {
	now := r.Get(key)
	return len(now) == len(vs) && !slices.ContainsFunc(vs, func(v Version) bool { return !hasDot(now, v.Dot) })
}

// IsRecorded reports whether any of the versions has a record, or all have placeholders. Other siblings
// date from before the table became three-way, or were imported.
func (r *Replica) IsRecorded(key string, vs []Version) bool {
	edits := &r.threeWay.edits
	return slices.ContainsFunc(vs, func(v Version) bool { return edits.HasRecord(key, v.Dot) }) ||
		len(vs) > 1 && !slices.ContainsFunc(vs, func(v Version) bool { return !edits.HasRecordOrPlaceholder(key, v.Dot) })
}

// PlanMerge returns the plan that merges versions of a key, which it has or has just had. It is
// read-only.
func (r *Replica) PlanMerge(key string, vs []Version) (merge.Plan, error) {
	k := r.keyToPlan(key, vs)
	return r.threeWay.edits.Plan(&k)
}

func (r *Replica) keyToPlan(key string, vs []Version) merge.Key {
	stored := r.storedContext(key)
	k := merge.Key{Name: key, Versions: appendEditVersions(make([]merge.Version, 0, len(vs)), vs)}
	k.IsRetired = func(a clock.Actor) bool { return r.isRetiredFor(stored, a) }
	if len(stored) > 0 {
		k.Lacks = r.lacks
	}
	return k
}

// PlanFallback is PlanMerge for a key of which no member has the records that PlanMerge needs. origins is
// merge.Key.OriginsOf.
func (r *Replica) PlanFallback(key string, vs []Version, now clock.Timestamp, origins func(clock.Dot) merge.Origins) (merge.Plan, error) {
	k := r.keyToPlan(key, vs)
	k.OriginsOf, k.BaseOf = origins, baseInAncestry(vs)
	return r.threeWay.edits.FallbackPlan(&k, r.self, now)
}

func (r *Replica) lacks(d clock.Dot) bool { return !r.clock.Has(d) }

// isRetiredFor implements merge.Key.IsRetired for a key with this stored context.
func (r *Replica) isRetiredFor(stored clock.Context, a clock.Actor) bool {
	return r.hasRetired(a) && stored[a] == 0
}

// AreValuesReplaced reports whether the only values among a key's versions add nothing to what
// has been deleted; see merge.Store.AreValuesReplaced. It is read-only.
func (r *Replica) AreValuesReplaced(key string, vs []Version) bool {
	var few [4]merge.Version
	return len(vs) > 1 && r.threeWay.edits.AreValuesReplaced(key, appendEditVersions(few[:0], vs))
}

// UnreadOverlaps is merge.Store.UnreadOverlaps. It is read-only.
func (r *Replica) UnreadOverlaps(key string, vs []Version) []merge.Overlaps {
	return r.threeWay.edits.UnreadOverlaps(key, appendEditVersions(nil, vs))
}

// ValueOf returns the value that a write to the key has stored, if that is still known. It is
// read-only.
func (r *Replica) ValueOf(key string, d clock.Dot) (merge.Value, bool) {
	return r.threeWay.edits.ValueOf(key, appendEditVersions(nil, r.Get(key)), d)
}

// noteReplaced keeps the values that a change of a key overwrites, as bases for late writes.
func (r *Replica) noteReplaced(key string, old, next []Version) {
	edits := &r.threeWay.edits
	if edits.Len() > 0 {
		edits.Touch(key)
	}
	if !r.threeWay.isOn {
		return
	}
	for i := range old {
		if v := &old[i]; !v.Deleted && !hasDot(next, v.Dot) {
			edits.NoteOverwritten(key, v.valueForMerge(), newestValue(next).valueForMerge())
			if len(next) > 0 && IsAbsent(next) {
				last := slices.MaxFunc(next, Version.compareTime)
				edits.NoteDeleted(last.ForMerge())
			}
		}
	}
}

// valueForMerge is ForMerge without the edit time. v may be nil.
func (v *Version) valueForMerge() merge.Version {
	if v == nil {
		return merge.Version{}
	}
	return merge.Version{Dot: v.Dot, Stamp: v.Stamp, Value: merge.Value{Bytes: v.Value}, Author: v.metadata()}
}

// newestValue returns the newest of the versions that is not a tombstone, or nil.
func newestValue(vs []Version) (newest *Version) {
	for i := range vs {
		v := &vs[i]
		isNewer := newest == nil || v.Stamp > newest.Stamp
		if !v.Deleted && isNewer {
			newest = v
		}
	}
	return newest
}

// maxCollectKeys limits the histories visited by one call of CollectEdits.
const maxCollectKeys = 4096

// CollectEdits sets the view, and drops the records that no merge will need. It reports whether it
// has left work for the next call.
func (r *Replica) CollectEdits(v merge.View) (more bool) {
	t := &r.threeWay
	if t.edits.SetView(v) {
		// The reports from before the change do not show what the members had when this view began.
		t.hasProgress = true
		for _, s := range r.stable {
			s.isOfView, s.pending = false, nil
		}
	}
	if t.edits.Len() == 0 && v.ID == 0 { // otherwise the very first edits must be able to start a run
		return false
	}
	r.promoteReports()
	isAwaited := func(m clock.Actor) bool { return r.stable[m] == nil || !r.stable[m].isOfView }
	if !t.edits.IsCaughtUp() && !slices.ContainsFunc(v.Present, isAwaited) {
		t.edits.SetCaughtUp(r.appendFilled(nil, nil))
	}
	if t.hasProgress {
		t.hasProgress = false
		t.edits.NoteProgress()
	}
	defer r.editScratch().release()
	more = t.edits.Collect(maxCollectKeys, r.editVersionsOf, func(d clock.Dot) bool {
		if !r.clock.Has(d) {
			// A fetch has brought the record without its dot, and the only node that had the write may have crashed.
			// Waiting for that dot would keep the record forever, and its actor from being retired.
			return r.IsLost(d) || t.edits.AreRecordsLost(d.Actor)
		}
		return r.isStable(d, v.Present) || r.IsLost(d) // no member will ever report a lost write
	}, r.mayBeRepeated)
	r.dropStableClocks()
	return more
}

// RebaseEdits saves the memory that CollectEdits would, without dropping any record.
func (r *Replica) RebaseEdits() {
	defer r.editScratch().release()
	r.threeWay.edits.Rebase(maxCollectKeys, r.editVersionsOf)
}

// EraseEdits drops the records that are older than until says for their key, once the given members have them.
func (r *Replica) EraseEdits(until func(key string) clock.Timestamp, members []clock.Actor) {
	defer r.editScratch().release()
	r.threeWay.edits.EraseRecords(until, r.editVersionsOf, func(d clock.Dot) bool {
		return r.IsLost(d) || r.clock.Has(d) && r.isStable(d, members)
	})
}

// EraseCachedValues removes the values that are older than until says for their key from those that are kept for
// late writes, and from the sources of patches. untilByHash is until for the XXH3 hash of a key.
func (r *Replica) EraseCachedValues(until func(key string) clock.Timestamp, untilByHash func(uint64) clock.Timestamp) {
	defer r.editScratch().release()
	r.threeWay.edits.EraseOverwritten(until, untilByHash)
	r.threeWay.edits.EraseSources(until, r.editVersionsOf)
}

// ShrinkEdits makes the records of a key lose values, to free about the given number of bytes. It returns
// the bytes freed.
func (r *Replica) ShrinkEdits(key string, bytes int64) (freed int64) {
	defer r.editScratch().release()
	return r.threeWay.edits.Shrink(key, r.editVersionsOf(key), bytes)
}

// editVersionsOf returns the versions of a key, which are valid until the next call.
func (r *Replica) editVersionsOf(key string) []merge.Version {
	var buf [1]Version
	s := r.editScratch()
	s.after = appendEditVersions(s.after[:0], r.objects.lookup(key, &buf).Versions)
	return s.after
}
