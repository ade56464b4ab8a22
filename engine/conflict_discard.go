package engine

import (
	"cmp"
	"context"
	"slices"

	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	journallog "github.com/kvnode/kvnode/internal/features/journal"
	"github.com/kvnode/kvnode/kv"
)

// Discarded siblings.
//
// A key that its handler has failed to resolve shows only its newest sibling. A client that reads the key and
// writes it back, or that writes without a context, therefore replaces values that it has never seen. The
// journal keeps them as a conflict with one overlap, the whole value, and marks it as Discarded. From there
// on it is stored, announced and counted like any other overlap (conflict_overlaps.go).
//
// This happens on the writer's goroutine, after the write has been applied and before its client is answered.
// The writer runs the handler if this node knows of no verdict, for example because it has just restarted.
//
// Nothing is discarded by a write that replaces a single version, writes all siblings back, or is based on
// their merged value. Neither is it by Engine.Resolve, whose caller has chosen between the versions, or at a
// key that is Kept, where merging the siblings is the job of the client.

// discardedByWrite takes the place of a handlerHash for an overlap that no handler has reported.
const discardedByWrite = 0

// endangered describes the siblings of a key that a write would discard by replacing them.
type endangered struct {
	key      string
	siblings []replica.Version // canonical order
	view     view
	// wasReadUnresolved is set if the write says that its client has read the siblings without a verdict. Only
	// the writes to a three-way table can say so.
	wasReadUnresolved bool
}

// keepDiscarded adds to the journal what applied writes have discarded. It may run the handler and wait for
// the disk, so no partition may be locked.
func (e *Engine) keepDiscarded(t *table, ws []replica.Write, done []replica.Written) {
	for i, d := range done {
		if !d.New || len(d.Previous) < 2 || len(replacedVersions(d.Previous, d.Versions)) < 2 {
			continue
		}
		if found, ok := e.endangeredBy(t, &ws[i], d.Previous); ok {
			e.keepReplaced(t, found, d.Versions)
		}
	}
}

func (p *partition) hasConflicts() bool {
	p.mu.RLock()
	n := p.rep.NumConflicts()
	p.mu.RUnlock()
	return n > 0
}

// findEndangered and keepIfDiscarded together are keepDiscarded for the fast paths, whose writes do not return
// the previous versions. findEndangered must precede the writes.
func (e *Engine) findEndangered(t *table, ws []replica.Write) (all []endangered) {
	for i := range ws {
		var versions []replica.Version
		t.partition(ws[i].Key).view(func(r *replica.Replica) {
			if r.NumConflicts() > 0 {
				versions = r.Get(ws[i].Key)
			}
		})
		if len(versions) < 2 {
			continue
		}
		if found, ok := e.endangeredBy(t, &ws[i], versions); ok {
			all = append(all, found)
		}
	}
	return all
}

// keepIfDiscarded adds to the journal those of the siblings that are gone. A refused write has left them all.
func (e *Engine) keepIfDiscarded(t *table, all []endangered) {
	for _, found := range all {
		e.keepReplaced(t, found, t.partition(found.key).versions(found.key))
	}
}

// endangeredBy reports whether a write that replaces these versions of its key discards any of them.
func (e *Engine) endangeredBy(t *table, w *replica.Write, versions []replica.Version) (_ endangered, ok bool) {
	// A device's base is whatever it showed, so that does not tell whether the siblings were merged.
	tellsItsRead := t.isThreeWay() && w.Edit != nil && w.Edit.Read != merge.NoRead && w.Edit.Writer != merge.Device
	hasReadSiblings := tellsItsRead && w.Edit.IsMerged
	found := endangered{key: w.Key, wasReadUnresolved: hasReadSiblings && w.Edit.Base.Kind == merge.Unknown}
	hasReadResult := hasReadSiblings && !found.wasReadUnresolved
	isResolution := w.If != nil && e.settling.includes(t.name, w.Key)
	if hasReadResult || isResolution || w.Settles || writesAllBack(w, versions) {
		return found, false
	}
	found.siblings = t.mergeable(canonical(e.shared.unexpired(t, versions)))
	return found, e.shared.examine(e.ctx, t, &found)
}

// writesAllBack reports whether a write has the values of all versions as siblings again, as one does that
// only changes their expiry time.
func writesAllBack(w *replica.Write, versions []replica.Version) bool {
	isLeftOut := func(v replica.Version) bool {
		return !v.Deleted && !slices.ContainsFunc(w.Fork.Siblings, func(s replica.Version) bool { return slices.Equal(s.Value, v.Value) })
	}
	return w.Fork != nil && !slices.ContainsFunc(versions, isLeftOut)
}

// examine sets the view of the siblings, and reports whether replacing them discards values.
func (sh *sharedState) examine(ctx context.Context, t *table, found *endangered) (discards bool) {
	if len(found.siblings) < 2 {
		return false
	}
	job, hasHandler := sh.job(t, found.key, found.siblings)
	if !hasHandler || job.isRoutine || len(job.versions) < 2 {
		return false
	}
	found.view = sh.knownOrNewView(ctx, job, found.siblings)
	switch found.view.state { //nolint:exhaustive // a view has no others
	case kv.Failed, kv.Quarantined, kv.Disabled:
		return true
	case kv.Resolved:
		// The handler was repaired between the client's read and its write, which lacks the merge all the same.
		return found.wasReadUnresolved
	case kv.Unavailable:
		// It is unknown whether the handler would fail, so the values are kept to be safe. In a three-way table
		// the write knows better, and the records that a merge needs may be gone with the siblings.
		return found.wasReadUnresolved || !t.isThreeWay()
	}
	return false
}

// knownOrNewView returns the view of a job's siblings. It does not run the handler if the journal has its
// verdict, which is usually the merger's.
func (sh *sharedState) knownOrNewView(ctx context.Context, job Job, siblings []replica.Version) view {
	if _, isCached := job.cached(); !isCached && !job.handler.Disabled {
		known := sh.journal.withVerdict(job.conflict())
		isOfThisHandler := known.SHA256 == job.handler.SHA256 && known.Config == job.handler.Config
		if known.Verdict != "" && isOfThisHandler {
			return view{state: known.State, verdict: known.Verdict, value: known.Value, reason: known.Reason, fuel: known.Fuel, took: known.Took}
		}
	}
	return sh.resolve(ctx, job.t, job.key, siblings)
}

// withVerdict returns the recent entry of a conflict if that has a verdict, and otherwise the log's, which may
// have one from before a restart. It is zero if there is none. It may wait for the disk.
func (j *journal) withVerdict(id string) kv.Conflict {
	if recent, _ := j.get(id); recent.Verdict != "" {
		return recent
	}
	logged, _ := j.log.Load(id, true)
	return logged
}

// keepReplaced adds the siblings that are not among the remaining versions to the journal.
func (e *Engine) keepReplaced(t *table, found endangered, remaining []replica.Version) {
	if replaced := replacedVersions(found.siblings, remaining); len(replaced) < len(found.siblings) {
		// A further sibling arrived after the client's read, and stays. It may be the only one at fault.
		if found.siblings = t.mergeable(replaced); !e.shared.examine(e.ctx, t, &found) {
			return
		}
	}
	job, _ := e.shared.job(t, found.key, found.siblings)
	e.shared.storeDiscarded(job, found.view)
}

// replacedVersions returns, in a new slice, the previous versions that do not remain.
func replacedVersions(previous, remaining []replica.Version) []replica.Version {
	return slices.DeleteFunc(slices.Clone(previous), func(v replica.Version) bool {
		return slices.ContainsFunc(remaining, func(kept replica.Version) bool { return kept.Dot == v.Dot })
	})
}

// storeDiscarded is keepOverlaps for siblings that a write has discarded.
func (sh *sharedState) storeDiscarded(job Job, v view) {
	head := journallog.Head{ID: job.conflict(), Table: job.t.name, Key: job.key, Epoch: job.t.epoch, Handler: discardedByWrite, Rank: journallog.Merged}
	if known, _ := sh.journal.log.Find(head.ID); known.Rank == head.Rank {
		return // the overlaps of some handler have already put all versions there, and the edits too
	}
	if v.state == kv.Quarantined {
		v.verdict = cmp.Or(v.verdict, kv.VerdictTrap)
	}
	if v.isPending() { // no verdict will come, because the records of the edits are gone with the siblings
		v.reason = "the key was unresolved when the client read it"
	}
	entry := sh.verdictEntry(job, v)
	entry.Versions, entry.ThreeWay = publicVersions(job.versions), job.t.isThreeWay()
	entry.Overlaps, entry.NumOverlaps, entry.Discarded = []string{""}, 1, true
	known := sh.journal.withVerdict(head.ID)
	entry.Calls, entry.NumCalls = known.Calls, known.NumCalls
	addOrigin(&entry, known.Base, known.New)
	isNew := sh.journal.beginOverlaps(&head, &entry)
	sh.storeOverlaps(head, entry)
	if isNew {
		sh.notify(overlapsFound{job.t, overlapsFrame{Verdict: job.verdictFrame(v), Handler: head.Handler, Places: entry.Overlaps, Count: entry.NumOverlaps}})
	}
}
