package engine

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	journallog "github.com/kvnode/kvnode/internal/features/journal"
	"github.com/kvnode/kvnode/internal/model/overlap"
	"github.com/kvnode/kvnode/kv"
)

// Overlaps.
//
// An overlap is a place where a handler had to choose between changes. The next write replaces the siblings,
// and with them the last copy of what lost. That can happen long before the merger looks at the conflict.
//
// Invariant: before a view with overlaps is cached or returned, this node's journal has its conflict, with
// the calls of the handler and all edits that went into them. A reader that finds the entry evicted runs
// the handler again. That entry keeps its position, evicts no other, and is not announced again.
//
// A node that finds overlaps which it had not heard of tells the others. They add what they have of the
// conflict to their journals without running the handler, and the merger counts and logs the overlaps.

const (
	// A table has at most maxOverlapEvents events in overlapEventInterval, each with the first places.
	maxOverlapEvents     = 10
	overlapEventInterval = time.Minute
	maxLoggedPlaces      = 8
)

// overlaps lists the overlaps of one or more calls. count includes those beyond the bound.
type overlaps struct {
	places []string
	count  int
}

func (o *overlaps) add(places []string, count int) {
	o.count += count
	room := overlap.MaxPlaceBytes - o.size()
	for _, place := range places {
		if room -= len(place) + 1; room < 0 {
			return
		}
		o.places = append(o.places, validText(place))
	}
}

func (o *overlaps) size() (n int) {
	for _, place := range o.places {
		n += len(place) + 1
	}
	return n
}

// overlapsOf returns the overlaps of a verdict.
func overlapsOf(v Verdict) (o overlaps) {
	o.add(v.Overlaps, v.NumOverlaps)
	return o
}

func (v view) hasOverlaps() bool { return v.overlaps.count > 0 }

// showOverlaps adds the overlaps of a view, and those that its versions keep, to their entry.
func (t *table) showOverlaps(out *kv.Entry, v view, versions []replica.Version) {
	all := overlaps{slices.Clone(v.overlaps.places), v.overlaps.count}
	if v.state == kv.Resolved {
		all.addUnread(t.unreadOverlaps(out.Key, versions))
	}
	if all.count > 0 {
		out.Overlaps, out.NumOverlaps = all.places, all.count
	}
}

// lacksOverlaps reports whether a cached view has overlaps that the journal has evicted.
func (sh *sharedState) lacksOverlaps(job Job, v view) bool {
	return v.hasOverlaps() && !sh.hasJournaledOverlaps(job.conflict())
}

// hasJournaledOverlaps reports whether the journal has overlaps that the handler has found at this node.
func (sh *sharedState) hasJournaledOverlaps(conflict string) bool {
	h, _ := sh.journal.log.Find(conflict)
	return h.Rank == journallog.Merged
}

// handlerHash identifies what a handler's overlaps depend on.
func handlerHash(h catalogue.Handler) uint64 { return xxh3.HashString(h.SHA256 + h.Config) }

// keepOverlaps adds a run of the handler to the journal, and has it announced if its overlaps are new. It
// may wait for the disk.
func (sh *sharedState) keepOverlaps(job Job, v view) {
	sh.keepReports(v.reports)
	head := journallog.Head{ID: job.conflict(), Table: job.t.name, Key: job.key, Epoch: job.t.epoch, Handler: handlerHash(job.handler), Rank: journallog.Merged}
	if known, _ := sh.journal.log.Find(head.ID); known.Rank == head.Rank && known.Handler == head.Handler {
		return
	}
	entry := sh.verdictEntry(job, v)
	entry.Versions, entry.ThreeWay = publicVersions(job.versions), job.t.isThreeWay()
	entry.Overlaps, entry.NumOverlaps = v.overlaps.places, v.overlaps.count
	if v.calls != nil {
		entry.Calls, entry.NumCalls, entry.Details = v.calls.public(true), v.calls.count, v.calls.unlisted.Details
		entry.Edits = replacedEdits(v.edits, job.versions)
	}
	isNew := sh.journal.beginOverlaps(&head, &entry)
	sh.storeOverlaps(head, entry)
	if isNew {
		sh.notify(overlapsFound{job.t, overlapsFrame{Verdict: job.verdictFrame(v), Handler: head.Handler, Places: v.overlaps.places, Count: v.overlaps.count}})
	}
}

// storeOverlaps completes what journal.beginOverlaps has begun. It may wait for the disk.
func (sh *sharedState) storeOverlaps(head journallog.Head, entry kv.Conflict) {
	t, err := sh.store.table(head.Table)
	sh.nameAuthors(&entry)
	sh.journal.log.Add(head, &entry, err == nil && t.isPersistent)
	sh.journal.endOverlaps(head.ID)
}

// replacedEdits returns the edits of a plan that are not among the siblings.
func replacedEdits(edits []merge.Version, siblings []replica.Version) (out []kv.Version) {
	for _, e := range edits {
		if !slices.ContainsFunc(siblings, func(v replica.Version) bool { return v.Dot == e.Dot }) {
			out = append(out, publicVersion(handlerVersion(e)))
		}
	}
	return out
}

// describeOverlaps adds to an entry what each side had at the places of its listed calls, or of its only
// call.
func describeOverlaps(entry *kv.Conflict, rules string) {
	d := overlap.Describer{Config: orDefault(rules, entry.Config), Details: entry.Details}
	switch {
	case entry.NumOverlaps == 0, entry.Discarded, entry.Type != "" && len(entry.Calls) == 0:
	case len(entry.Calls) > 0:
		d.Add(entry.NumCalls-len(entry.Calls)+1, entry.Calls...)
	case !entry.ThreeWay, entry.Base != nil, entry.New: // a merge with several calls has no one base
		d.Add(1, kv.MergeCall{Versions: entry.Versions, Base: entry.Base, Value: entry.Value, Overlaps: entry.Overlaps})
	}
	entry.Details = d.Details
}

// overlapsFrame tells the other members of overlaps that the sender has found. Verdict.Merger is the
// member that counts them.
type overlapsFrame struct {
	_       struct{} `cbor:",toarray"`
	Verdict verdictFrame
	Handler uint64 // see handlerHash and discardedByWrite
	Places  []string
	Count   int
}

// overlapsFound is the input with which a reader or the merger has its overlaps announced.
type overlapsFound struct {
	t     *table
	frame overlapsFrame
}

func (e overlapsFound) apply(c *Core) {
	f := e.frame
	if f.Verdict.Merger = c.conflicts.merger(e.t, string(f.Verdict.Key)); e.t.isReplicated() {
		c.members.broadcast(c.shared.codec.frame(frameOverlaps, f))
	}
	c.conflicts.countOverlaps(f)
}

// onOverlaps queues another member's overlaps for the journal.
func (c *conflictManager) onOverlaps(from clock.Actor, f overlapsFrame) error {
	t, err := c.shared.store.table(f.Verdict.Table)
	if err != nil || f.Count <= 0 {
		return nil //nolint:nilerr // it was dropped meanwhile
	}
	entry := f.Verdict.entry(c.now)
	var found overlaps
	found.add(f.Places, f.Count)
	entry.Overlaps, entry.NumOverlaps, entry.ThreeWay = found.places, found.count, t.isThreeWay()
	entry.Discarded = f.Handler == discardedByWrite
	if p := c.members.peers[from]; p != nil {
		entry.MergedAt = p.hello.Name
	}
	if rec, _ := c.shared.store.handler(t); handlerHash(rec) == f.Handler || entry.Discarded && rec.SHA256 == entry.SHA256 {
		entry.Config = rec.Config
	}
	c.addVersions(t, &entry)
	head := journallog.Head{ID: entry.ID, Table: t.name, Key: entry.Key, Epoch: t.epoch, Handler: f.Handler, Rank: journallog.Heard}
	if c.shared.journal.beginOverlaps(&head, &entry) {
		c.shared.journal.queueHeard(head, entry)
		c.countOverlaps(f)
	}
	return nil
}

// addVersions gives an entry the siblings, the replaced edits and the base of its conflict if that is open
// here, and otherwise what the journal has of them.
func (c *conflictManager) addVersions(t *table, entry *kv.Conflict) {
	versions := t.openSiblings(entry.Key, entry.ID)
	if versions == nil {
		if known, ok := c.shared.journal.get(entry.ID); ok {
			entry.Versions, entry.Base, entry.New, entry.Type = known.Versions, known.Base, known.New, known.Type
		}
		return
	}
	job, _ := c.shared.job(t, entry.Key, versions)
	from := job.origin
	if job.planned != nil {
		if plan, _, err := job.plan(); err == nil {
			entry.Edits = replacedEdits(plan.Edits(), versions)
		}
		from, _ = t.soleOrigin(entry.Key, versions)
	}
	entry.Versions, entry.Type = publicVersions(job.versions), t.conflictType(versions)
	entry.Base, entry.New = from.public()
}

// overlapEvents is the state of the limit on one table's events.
type overlapEvents struct {
	since           time.Time
	events, skipped int
}

// countOverlaps counts and reports overlaps, if this node is their merger.
func (c *conflictManager) countOverlaps(f overlapsFrame) {
	if f.Verdict.Merger != c.shared.cfg.Name {
		return
	}
	table := f.Verdict.Table
	c.shared.journal.countOverlaps(table, f.Count)
	limit := c.overlapEvents[table]
	if c.now.Sub(limit.since) >= overlapEventInterval {
		limit.since, limit.events = c.now, 0
	}
	if limit.events == maxOverlapEvents {
		limit.skipped++
		c.overlapEvents[table] = limit
		return
	}
	attrs := []slog.Attr{slog.Int("overlaps", f.Count), slog.String("places", strings.Join(f.Places[:min(len(f.Places), maxLoggedPlaces)], ", "))}
	if f.Handler == discardedByWrite {
		attrs[1] = slog.String("cause", "a write has discarded siblings that the handler had not merged")
	}
	if limit.skipped > 0 {
		attrs = append(attrs, slog.Int("conflicts not logged", limit.skipped))
	}
	c.overlapEvents[table] = overlapEvents{since: limit.since, events: limit.events + 1}
	attrs = append(attrs, slog.String("next", "kvnode conflict show "+f.Verdict.ID))
	c.shared.report(Event{Kind: EventOverlaps, Table: table, Key: string(f.Verdict.Key), Attrs: attrs})
}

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

// Discarded siblings.
//
// A key that its handler has failed to resolve shows only its newest sibling. A client that reads the key and
// writes it back, or that writes without a context, therefore replaces values that it has never seen. The
// journal keeps them as a conflict with one overlap, the whole value, and marks it as Discarded. From there
// on it is stored, announced and counted like any other overlap.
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
