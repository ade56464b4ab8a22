package engine

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/internal/features/reports"
	"github.com/kvnode/kvnode/internal/model/overlap"
	"github.com/kvnode/kvnode/internal/model/ownrules"
	"github.com/kvnode/kvnode/kv"
)

// Telling people of their overlaps. Package reports keeps the rows, and this file finds whom an overlap concerns.
//
// A call of a plan applies one edit to the result so far. The edit has an author. But the result may have Anna's due date
// although Carl has written its version, so there the field stamps say who has made the change. Only the handler knows
// what their hashes stand for, so it is asked to list the changes of two small documents that differ only at the place.
//
// Invariant: before a view with overlaps is cached or returned, the store has their rows.

// maxRowsOfMerge bounds the rows that one merge holds until it ends. Those of its last calls are kept.
const maxRowsOfMerge = 2048

// reporter finds the rows of one run of a handler.
type reporter struct {
	job       Job
	loaded    LoadedHandler
	describer overlap.Describer
	rows      []reports.Row

	// siblings has the versions of the key, and stamps their stamps, the newest first.
	siblings []replica.Version
	stamps   []fieldstamp.Stamp
	// first is the version with which the plan begins.
	first clock.Dot
	// seen is the ancestry of the current call's base, or nil if that has not been needed.
	seen *merge.Seen
}

func newReporter(j Job, loaded LoadedHandler) *reporter {
	r := &reporter{job: j, loaded: loaded, describer: overlap.Describer{Config: orDefault(rulesOf(loaded), j.handler.Config)}}
	switch {
	case j.planned != nil:
		r.siblings = j.planned
	case j.rebased != nil:
		r.siblings = j.rebased
	default:
		r.siblings = j.versions
	}
	for _, v := range r.siblings {
		r.stamps = append(r.stamps, v.Notes().Stamps().WithWriters()...)
	}
	slices.SortStableFunc(r.stamps, newestFirst)
	return r
}

func newestFirst(a, b fieldstamp.Stamp) int { return cmp.Compare(b.Time, a.Time) }

// mayReport is false for a merge whose result nobody sees.
func (j Job) mayReport() bool {
	return j.shared.cfg.Reports != nil && !j.t.hasTypedValues() && (!j.isShadow || j.rebased != nil)
}

// add adds the rows for the last of some calls. plan is zero unless those are a plan's.
func (r *reporter) add(ctx context.Context, calls []kv.MergeCall, plan merge.Stamps) error {
	if !r.hasNames(calls[len(calls)-1].Versions) {
		return nil
	}
	r.seen = nil
	for _, c := range r.describer.Contests(calls) {
		writers := make([][]reports.Writer, len(c.Sides))
		for i := range c.Sides {
			var err error
			if writers[i], err = r.writersOf(ctx, &c.Sides[i], i+1 == plan.Applied, plan); err != nil {
				return err
			}
		}
		r.rows = append(r.rows, r.rowsOf(&c, writers)...)
	}
	r.rows = slices.Delete(r.rows, 0, max(len(r.rows)-maxRowsOfMerge, 0))
	return nil
}

// hasNames reports whether one of a call's versions, or any field stamp, names a person.
func (r *reporter) hasNames(versions []kv.Version) bool {
	return slices.ContainsFunc(r.stamps, func(s fieldstamp.Stamp) bool { return s.Writer != "" }) ||
		slices.ContainsFunc(versions, func(v kv.Version) bool { return r.job.shared.writerOf(&v) != nil })
}

func (r *reporter) rowsOf(c *overlap.Contest, writers [][]reports.Writer) []reports.Row {
	j := &r.job
	var newest clock.Timestamp
	for _, v := range r.siblings {
		newest = max(newest, v.Stamp)
	}
	if j.rebased != nil {
		newest = j.shared.stamp()
	}
	// Anna votes for a card, and removes it. Her vote is in the result when her removal meets Ben's edit, but has not lost.
	for i, losers := range writers {
		isWinner := func(w reports.Writer) bool { return w.Person == writers[c.Winner][0].Person }
		if i != c.Winner && len(losers) > 1 && len(writers[c.Winner]) > 0 {
			writers[i] = slices.DeleteFunc(losers, isWinner)
		}
	}
	from := reports.Source{Table: j.t.name, Epoch: j.t.epoch, Key: []byte(j.key), Conflict: j.conflict(), IsInMemory: !j.t.isPersistent}
	if end := replica.ExpiryOf(r.siblings); !end.IsNever() {
		from.Expires = end.UnixMilli()
	}
	from.Shape = shapeOfLoaded(r.loaded)
	from.Created = int64(j.shared.creationOfRead(j.t, j.key, r.siblings))
	return reports.RowsOf(from, newest.Time(), c, writers)
}

// writersOf returns those who have made a side's change, the newest first.
func (r *reporter) writersOf(ctx context.Context, side *overlap.Side, isApplied bool, plan merge.Stamps) ([]reports.Writer, error) {
	author := r.job.shared.writerOf(side.Version)
	// The name of a user with a tag may arrive after the edit, when a network split ends. The stamps have it too.
	if isOneEdit := isApplied && !plan.IsRun || plan.Applied == 0; isOneEdit && author != nil {
		return author, nil
	}
	stamps, err := r.stampsOf(ctx, side, isApplied, plan)
	if len(stamps) > 0 || err != nil {
		return writersOfStamps(stamps), err
	}
	if author != nil && r.wouldHaveStamp(side.Version) {
		return nil, nil
	}
	return author, nil
}

// wouldHaveStamp reports whether a change without a stamp is not that of a version, because this has listed all of its own.
// Carl has edited a restored document. What its other fields have is not his.
func (r *reporter) wouldHaveStamp(v *kv.Version) bool {
	return v.Dot == r.first.String() && !v.Deleted && !slices.ContainsFunc(r.siblings, func(sibling replica.Version) bool {
		stamps := sibling.Notes().Stamps()
		return sibling.Dot == r.first && (stamps == "" || stamps.IsFull())
	})
}

// stampsOf returns the stamps of a side's changes, the newest first.
func (r *reporter) stampsOf(ctx context.Context, side *overlap.Side, isApplied bool, plan merge.Stamps) (found []fieldstamp.Stamp, _ error) {
	handler, ok := r.loaded.(StampHandler)
	if !ok || !handler.ListsChanges() || len(r.stamps) == 0 {
		return nil, nil
	}
	changes, err := r.listChanges(ctx, handler, side.Edits...)
	isExplained := make([]bool, len(changes))
	for i, s := range r.stamps {
		at := slices.IndexFunc(changes, s.Describes)
		if at >= 0 && (r.isOfSide(s, isApplied, plan, isExplained[at]) || r.isRepeatedBy(i, found, changes[at])) {
			isExplained[at] = true
			found = append(found, s)
		}
	}
	if err != nil || len(found) == 0 || side.Addition == nil || isApplied {
		return found, err
	}
	// Ben has restored a card with his vote, and another old removal of it arrives. That has not seen the restore either.
	added, err := r.listChanges(ctx, handler, *side.Addition)
	oldest := found[len(found)-1]
	isReturn := func(s fieldstamp.Stamp) bool { return s.Time > oldest.Time && len(added) > 0 && s.Describes(added[0]) }
	if at := slices.IndexFunc(r.stamps, isReturn); at >= 0 {
		found = append(found, r.stamps[at])
		slices.SortStableFunc(found, newestFirst)
	}
	return found, err
}

// isRepeatedBy reports whether one of the stamps found has made the same change as the older one with an index, and nobody has
// changed the place in between. Anna and Carl have both moved a card to one lane, so both lose against its removal.
func (r *reporter) isRepeatedBy(index int, found []fieldstamp.Stamp, c fieldstamp.Change) bool {
	older := r.stamps[index]
	for _, newer := range slices.Backward(r.stamps[:index]) {
		// Several siblings can have one stamp, and two devices can edit in one millisecond.
		isOtherEdit := newer.Time != older.Time || newer.Writer != older.Writer
		if newer.Place == c.Place && isOtherEdit {
			return older.Kind != fieldstamp.Edited && newer.Describes(c) && slices.Contains(found, newer)
		}
	}
	return false
}

func (r *reporter) listChanges(ctx context.Context, handler StampHandler, edits ...overlap.Edit) (changes []fieldstamp.Change, _ error) {
	for _, e := range edits {
		if e.Before == nil || e.After == nil { // the whole key was created or deleted
			continue
		}
		if shape := shapeOfLoaded(r.loaded); shape > 0 { // these small documents are parts of upgraded ones
			e.Before, e.After = ownrules.WithShape(e.Before, shape), ownrules.WithShape(e.After, shape)
		}
		listed, _, err := handler.ListChanges(ctx, r.job.key, e.Before, e.After)
		if err != nil && !errors.Is(err, fieldstamp.ErrNotListed) {
			return nil, err
		}
		changes = append(changes, listed...)
	}
	return changes, nil
}

// isOfSide reports whether a stamp that describes one of a side's changes is that of an edit in the side. isExplained
// says that a newer stamp of that change is.
func (r *reporter) isOfSide(s fieldstamp.Stamp, isApplied bool, plan merge.Stamps, isExplained bool) bool {
	switch {
	case s.Kind != fieldstamp.Edited: // it has the side's value
		return !isExplained
	case isApplied:
		return plan.IsPending(s.Origin)
	case plan.IsPending(s.Origin):
		// Anna and Carl have both voted, but Carl's edit has yet to be applied.
		return false
	}
	if r.seen == nil {
		r.job.t.partition(r.job.key).view(func(rep *replica.Replica) { r.seen = new(rep.Edits().SeenBy(r.job.key, plan)) })
	}
	// Anna voted last month, and Dan today. Ben has removed the card with her vote in it, so only Dan's is lost. Where
	// that cannot be told any more, the newest is.
	return r.seen.Lacks(s, r.job.shared.isMemberOrigin(s.Origin)) || !isExplained && !r.seen.Has(s)
}

func (sh *sharedState) isMemberOrigin(o fieldstamp.Origin) bool {
	isItsActor := func(a clock.Actor) bool { return fieldstamp.OriginOf(clock.Dot{Actor: a}).Actor == o.Actor }
	return isItsActor(sh.cfg.Actor) || slices.ContainsFunc(sh.published.Load().peers, func(p peerView) bool { return isItsActor(p.actor) })
}

// writersOfStamps returns each person once, with the time of the first of the stamps.
func writersOfStamps(stamps []fieldstamp.Stamp) (writers []reports.Writer) {
	for _, s := range stamps {
		w := reports.Writer{Person: personOf(publicAuthor(merge.AuthorOfWriter(s.Writer))), Time: s.Time.Time()}
		if !slices.ContainsFunc(writers, func(other reports.Writer) bool { return other.Person == w.Person }) {
			writers = append(writers, w)
		}
	}
	return writers
}

// writerOf returns the author of a version, which may be nil, or nil if that has none.
func (sh *sharedState) writerOf(v *kv.Version) []reports.Writer {
	if v == nil {
		return nil
	}
	if p := personOf(sh.withAuthor(*v).Author); p != (kv.Person{}) {
		return []reports.Writer{{Person: p, Time: v.Time}}
	}
	return nil
}

// personOf returns the zero Person for nil.
func personOf(a *kv.Author) kv.Person {
	switch {
	case a == nil:
		return kv.Person{}
	case a.User != "":
		return kv.Person{User: a.User}
	}
	return kv.Person{Device: a.Device}
}

// reportsOfCall returns the rows for a merge that has taken one call, with all siblings.
func (j Job) reportsOfCall(ctx context.Context, loaded LoadedHandler, v view) []reports.Row {
	if !j.mayReport() {
		return nil
	}
	call := kv.MergeCall{Versions: publicVersions(j.versions), Verdict: v.verdict, Value: v.value, Overlaps: v.overlaps.places, NumOverlaps: v.overlaps.count}
	call.Base, call.New = j.public()
	for i := range call.Versions {
		upgradeValues(ctx, loaded, j.key, &call.Versions[i].Value)
	}
	if call.Base != nil {
		upgradeValues(ctx, loaded, j.key, &call.Base.Value)
	}
	r := newReporter(j, loaded)
	_ = r.add(ctx, []kv.MergeCall{call}, merge.Stamps{}) // such siblings have no stamps, so it calls no handler
	return r.rows
}

// keepReports may wait for the disk.
func (sh *sharedState) keepReports(rows []reports.Row) {
	if len(rows) > 0 {
		sh.cfg.Reports.Add(rows...)
		sh.cfg.Reports.Flush()
	}
}
