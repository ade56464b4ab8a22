package engine

import (
	"context"
	"slices"

	"github.com/kvnode/kvnode/engine/replica"
)

// Three-way tables whose scope is the site.
//
// Siblings can be merged only with the records of the edits that led to them. If a frame from another site
// followed a lost one, the key would be unavailable until the link has delivered the rest, which it may not
// do for weeks. Two rules keep that from happening:
//
//   - A node leaves out an edit from another site whose parents have not arrived. Repair delivers both
//     together. So the members of a site have, between them, the history of every version that they hold.
//   - A node that has got a version from its own site before its history fetches that from its own site.

// keepMergeable removes the objects from a peer's delta that the first rule excludes, and reports whether
// all remain.
func (o *outgoing) keepMergeable(p *partition, delta *replica.Delta, sender *peer) bool {
	hasRecords := func(object replica.Packed) bool { return len(object.Records) > 0 }
	if sender == nil || !slices.ContainsFunc(delta.Objects, hasRecords) || o.isInSite(sender) || !o.shared.store.isPerSite(p.id.Table) {
		return true
	}
	before := len(delta.Objects)
	p.view(func(r *replica.Replica) {
		delta.Objects = slices.DeleteFunc(delta.Objects, func(object replica.Packed) bool { return r.LacksParents(object, o.shared.store.isRetired) })
	})
	if soon := o.now.Add(sender.roundTrip()); len(delta.Objects) < before && sender.nextSync.After(soon) {
		sender.nextSync = soon
	}
	return len(delta.Objects) == before
}

// fetchRecords asks the members in a table's scope for the records that a reader lacks, until isComplete
// returns true. It reports whether that has happened.
func (e *Engine) fetchRecords(ctx context.Context, t *table, key string, isComplete func() bool) bool {
	isDone := func(*[]byte) bool { return isComplete() }
	if !t.isPerSite() {
		return e.fetchHistory(ctx, t, key, wantedBase{}, isDone)
	}
	for range readAttempts { // a hot key may have newer versions by the time of the answers
		l := newHistoryFetch(t, key, wantedBase{})
		if l.isPerSite = true; e.awaitFetch(ctx, l, isDone) {
			return true
		}
	}
	return false
}
