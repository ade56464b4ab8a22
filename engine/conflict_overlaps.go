package engine

import (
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
