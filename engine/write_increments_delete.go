package engine

import (
	"slices"

	"github.com/kvnode/kvnode/engine/replica"
)

// deletesCounts reports whether writes may delete a number that another node is incrementing. No partition may be locked.
func (sh *sharedState) deletesCounts(t *table, ws []replica.Write) bool {
	hasDelete := slices.ContainsFunc(ws, func(w replica.Write) bool { return w.Delete })
	return hasDelete && !sh.published.Load().isOnlyMember() && sh.store.keepsCounts(t)
}

// keepDeletedCountsLocked makes the delete of a number leave a tombstone with its counts; see package increments. A table
// with hidden deletes does not show that tombstone, and it is reaped once all members have it.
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
