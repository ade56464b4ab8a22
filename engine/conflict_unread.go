package engine

import (
	"slices"

	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// Reads report an overlap until somebody writes who has read the merged value. A node's own settlement or rebase does not
// count, and keeps the overlaps in its version; see merge.Overlaps.

// unreadOverlaps returns the overlaps that the versions keep.
func (t *table) unreadOverlaps(key string, versions []replica.Version) (unread []merge.Overlaps) {
	if slices.ContainsFunc(versions, func(v replica.Version) bool { return v.Notes().HasOverlaps() }) {
		t.partition(key).view(func(r *replica.Replica) { unread = r.UnreadOverlaps(key, versions) })
	}
	return unread
}

// showUnreadOfSole adds the kept overlaps to the entry of a key without siblings. A settlement stays alone if the write
// that has caused it is refused.
func (t *table) showUnreadOfSole(out *kv.Entry, versions []replica.Version) {
	for _, kept := range t.unreadOverlaps(out.Key, versions) {
		out.Conflict, out.Overlaps, out.NumOverlaps = kept.Conflict, kept.Places, kept.Count
	}
}

// addUnread adds the kept overlaps whose places are not listed yet.
func (o *overlaps) addUnread(unread []merge.Overlaps) {
	for _, kept := range unread {
		others := slices.DeleteFunc(slices.Clone(kept.Places), func(place string) bool { return slices.Contains(o.places, place) })
		o.add(others, len(others))
		o.count = max(o.count, kept.Count)
	}
}

// overlapsToKeep returns what a node keeps when it replaces versions that readers see as the entry, or nil.
func (sh *sharedState) overlapsToKeep(t *table, versions []replica.Version, shown *kv.Entry) *merge.Overlaps {
	if shown.NumOverlaps == 0 || !t.hasNotes() {
		return nil
	}
	kept := &merge.Overlaps{Conflict: shown.Conflict, Places: shown.Overlaps, Count: shown.NumOverlaps}
	unread := t.unreadOverlaps(shown.Key, versions)
	if len(unread) == 0 || sh.hasJournaledOverlaps(shown.Conflict) {
		for _, v := range versions {
			kept.Merged = append(kept.Merged, v.Dot)
		}
		return kept
	}
	for _, earlier := range unread { // these versions have no overlaps of their own
		kept.Conflict, kept.Merged = earlier.Conflict, append(kept.Merged, earlier.Merged...)
	}
	return kept
}

// addUnreadDetails gives the entry of an open conflict the kept overlaps, with what the journal still has of their sides.
// A read names this conflict as the place to look.
func (sh *sharedState) addUnreadDetails(entry *kv.Conflict) {
	t, err := sh.store.table(entry.Table)
	if err != nil {
		return
	}
	unread := t.unreadOverlaps(entry.Key, t.openSiblings(entry.Key, entry.ID))
	for _, kept := range unread {
		earlier, _, _ := sh.entry(kept.Conflict, withDetails)
		entry.Details = slices.Concat(entry.Details, earlier.Details)
	}
	all := overlaps{slices.Clone(entry.Overlaps), entry.NumOverlaps}
	all.addUnread(unread)
	entry.Overlaps, entry.NumOverlaps = all.places, all.count
}
