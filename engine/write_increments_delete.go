package engine

import (
	"maps"
	"slices"

	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// deletesCounts reports whether writes may delete a number that another node is incrementing. No partition may be locked.
// The deletes of a renamed table only move its keys, so they subtract nothing from an increment that arrives later.
func (sh *sharedState) deletesCounts(t *table, ws []replica.Write) bool {
	hasDelete := slices.ContainsFunc(ws, func(w replica.Write) bool { return w.Delete })
	return hasDelete && !sh.published.Load().isOnlyMember() && sh.store.keepsCounts(t) && !sh.store.isRenamed(t)
}

// keepDeletedCountsLocked makes the delete of a number leave a tombstone with its counts; see package increments. A table
// with hidden deletes shows that tombstone only beside concurrent increments. Alone, it is reaped once all members have it.
func (sh *sharedState) keepDeletedCountsLocked(t *table, w *replica.Write) {
	if !w.Delete {
		return
	}
	replaced := t.expiryRule().Unexpired(t.partition(w.Key).rep.Get(w.Key), sh.time())
	if w.Context != nil {
		replaced = slices.DeleteFunc(slices.Clone(replaced), func(v replica.Version) bool { return !w.Context.Covers(v.Dot) })
	}
	if replica.IsAbsent(replaced) {
		return
	}
	if counts, ok := t.countsOf(replaced); ok && attachCounts(w, counts.Deleted()) {
		w.Visible = true
	}
}

// deletesAsZeros returns the versions with the number 0 for each tombstone, if they then differ only by increments, of
// which the deletes have not seen all. Otherwise a delete loses as usual, for example to a new time to live.
func (t *table) deletesAsZeros(versions []replica.Version) (_ []replica.Version, ok bool) {
	hasDeletedCounts := func(v replica.Version) bool { return v.Deleted && merge.CountsIn(v.Notes()) != "" }
	if !slices.ContainsFunc(versions, hasDeletedCounts) || t.isThreeWay() {
		return nil, false
	}
	zeroed := withZeros(versions)
	counts, _, ok := mergeIncrements(zeroed)
	return zeroed, ok && !maps.Equal(counts.Added, counts.Removed)
}

// withZeros returns a copy in which each tombstone is the number 0, and expires with the values.
func withZeros(versions []replica.Version) []replica.Version {
	zeroed := slices.Clone(versions)
	for i := range zeroed {
		if v := &zeroed[i]; v.Deleted {
			v.Deleted, v.Value, v.Ends = false, []byte("0"), replica.ExpiryOf(versions)
		}
	}
	return zeroed
}
