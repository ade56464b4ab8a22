package replica

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

// recordsEdit reports whether a write gets a record. The siblings of a fork do not.
func (r *Replica) recordsEdit(w *Write) bool { return r.threeWay.isOn && w.Fork == nil }

// editOf returns what the client of a write has read. A condition that is satisfied shows that it has
// read the key as it is, unless its context is partial. A context that comes without an Edit has a
// tag, which lists the versions that were read.
func editOf(w *Write) (e merge.Edit) {
	if w.Edit != nil {
		e = *w.Edit
	}
	switch {
	case w.If != nil:
		if e.Read == merge.FullRead {
			e.Read = merge.ExactRead
		}
		if len(w.If) == 1 {
			// A client creates a key if it is still absent, and repeats that across a network split, where the write
			// replaces another tombstone. As blind writes with different parents, both attempts would count.
			e.Writer = merge.ConditionalClient
		}
	case e.Read != merge.NoRead || w.Context == nil:
	case w.Read == nil: // a token of level 1 has no tag
		e.Read, e.Base = merge.FullRead, merge.Value{Kind: merge.Unknown}
	case *w.Read == "":
		e.Read, e.Base = merge.FullRead, merge.Value{Kind: merge.Absent}
	default:
		e.Read, e.Parents = merge.FullRead, w.Read.Dots()
		e.IsMerged = len(e.Parents) != 1
		if !e.IsBaseBorrowed { // the client has not sent it
			e.Base = merge.Value{Kind: merge.Missing}
		}
	}
	if w.IsPartial && len(e.Parents) > 0 {
		e.Read = merge.PartialRead
	}
	return e
}

// hasPartialEdit reports whether the write's token names only the versions that its client has seen.
func (w *Write) hasPartialEdit() bool { return w.Edit != nil && w.Edit.Read == merge.PartialRead }

// draft checks a write to a three-way table, and returns the versions that survive it. A repetition
// is recognized before its condition is tested, which the first attempt has made false.
func (r *Replica) draft(w *Write, old *entry, s *editScratch) (d merge.Draft, kept []Version, err error) {
	e := editOf(w)
	edits := &r.threeWay.edits
	d.Repeats = edits.FindAttempt(w.Key, e.ID)
	if !d.Repeats.IsZero() {
		return d, nil, nil
	}
	k := r.describe(s, old.at.key, old.Object)
	k.HasExpired, k.HidesDeletes, s.over = r.expiryRule.hasExpired(old.Versions, w.Time), !w.Visible, w.Over
	// A device or a person may deliver an edit long after its key has expired, and must not revive the expired values.
	isLongAfterExpiry := k.HasExpired && (w.Receipt != nil || e.Writer == merge.Saver)
	// A repeated put has arrived after the delete of its first attempt. Readers see no value, and neither must a write.
	isHiddenByDelete := !isLongAfterExpiry && k.HidesDeletes && edits.AreValuesReplaced(w.Key, k.Versions)
	if isLongAfterExpiry || isHiddenByDelete {
		k.HasExpired, k.CountsAsDeleted = true, true
	}
	if err := edits.CheckAttempt(k, e, w.Context); err != nil {
		return d, nil, err
	}
	if err := r.checkPreconditions(w, old); err != nil {
		return d, nil, err
	}
	if w.Context[r.self] > r.clock.Base(r.self) {
		return d, nil, ErrContextAhead
	}
	s.over = w.Over // that of the condition, if there is one
	if w.Delete && k.IsRewritten(&e) {
		// An operator has settled the key, or has set its time to live, while a device was offline. That has not changed
		// the value, and must not win against the device's delete, which therefore replaces the key as it is.
		e.Read = merge.ExactRead
	}
	if !w.Delete {
		edits.NoteValue(k, &e, w.Value)
	}
	s.dots = slices.Grow(s.dots[:0], len(e.Parents)+len(k.Versions)+len(k.Context))
	if d, err = edits.Draft(k, e, w.Context, s.dots); err != nil {
		return d, nil, err
	}
	if w.Delete {
		edits.NoteRepeatedDelete(k, &d)
	}
	d.NoteExpired(r.expiredOfRead(e, old.Versions, k.HasExpired && !d.HasBase()))
	kept = unreplaced(old.Versions, d.Replaces)
	return d, kept, r.checkSiblings(w, &e, &d, old.Versions, kept)
}

// checkSiblings checks the versions that a drafted write leaves.
func (r *Replica) checkSiblings(w *Write, e *merge.Edit, d *merge.Draft, old, kept []Version) error {
	addsSibling := len(kept) == len(old) && !d.NeedsTombstone
	mustMergeWithoutBase := e.MustMerge && d.LacksBase()
	isTooLarge := w.exceedsSiblingBytes(kept)
	isSettled := len(kept) == 1 && (len(old) == 1 || e.Waived.Has(merge.Unsettled))
	isTooMany := addsSibling && r.isAtSiblingLimit(w.Key, kept)
	switch {
	case w.IfCovered && len(kept) > 0:
		return ErrConflict
	case mustMergeWithoutBase && needsHandler(w, d, old, kept):
		// A client has merged two siblings by hand, and a third has arrived since. Nobody has the base of its write, so
		// storing that would make the key fail.
		return merge.ErrUnmergeable
	case isTooLarge && isSettled:
		return errSiblingBytes // a settlement cannot make the key any smaller
	case !isTooLarge && !isTooMany:
		return nil
	case e.Waived.Has(merge.Unsettled): // the siblings have no result, or new ones keep arriving
		return r.errSiblingLimit()
	}
	return merge.ErrMustSettle
}

// needsHandler reports whether a read has to merge a drafted write with other versions.
func needsHandler(w *Write, d *merge.Draft, old, kept []Version) bool {
	switch values := countPuts(kept); {
	case !w.Delete:
		return values > 0 || w.Visible && (len(kept) > 0 || d.NeedsTombstone)
	case w.Visible:
		return values > 0
	default: // a hidden delete that replaces no value is not written
		return values > 1 && values < countPuts(old)
	}
}

// expiredOfRead returns the versions that a write has found expired. hasExpired says that the whole key has.
// It returns none without Options.Contending.
func (r *Replica) expiredOfRead(e merge.Edit, versions []Version, hasExpired bool) (expired []clock.Dot) {
	if r.options.Contending == nil {
		return nil
	}
	if e.HasExpired {
		return e.Parents
	}
	contending := versions
	if hasExpired {
		contending = nil
	} else if len(versions) > 1 {
		contending = r.options.Contending.Among(versions)
	}
	for _, v := range versions {
		if !v.Deleted && !hasDot(contending, v.Dot) {
			expired = append(expired, v.Dot)
		}
	}
	return expired
}

// writeEdit applies a write to a three-way table, and returns the key's object afterwards.
func (r *Replica) writeEdit(w *Write, old *entry, buf *[1]Version) (done Done, _ Object, _ error) {
	s := r.editScratch()
	defer s.release()
	old.at.key, done.NumPrevious = old.cell.ownedKey(w.Key), len(old.Versions)
	d, kept, err := r.draft(w, old, s)
	if err != nil {
		return Done{}, old.Object, fmt.Errorf("write %q: %w", w.Key, err)
	}
	var isNoOp bool
	done.Dot, isNoOp = r.isNoOpEdit(w, old, &d, kept)
	if isNoOp {
		r.logNoOp(w, old, &d)
		return done, old.Object, nil
	}
	if d.NeedsTombstone {
		kind := merge.Absent
		if r.expiryRule.hasExpired(old.Versions, w.Time) || merge.EditsLostValue(w.Edit, s.key.Versions) {
			// Nobody has deleted the key. With visible deletes, the handler would get an ordinary tombstone as a delete
			// that conflicts with this write.
			kind = merge.Expired
		}
		// The office deletes a key on Monday, and a device edits it on Tuesday and delivers that on Friday. Settles
		// gives the new tombstone Monday's time, or the delete would count as newer than the edit.
		tombstone := Write{Key: old.at.key, Now: w.Now, Settles: true, Provenance: w.Provenance}
		if len(old.Versions) == 0 {
			tombstone.EditTime = r.timeOfRemovedDelete(w)
		}
		if w.Edit != nil && w.Edit.KeepsLast {
			tombstone.Edit = &merge.Edit{KeepsLast: true, Last: w.Edit.Last, LastTime: w.Edit.LastTime}
		}
		r.writeTombstone(&tombstone, kind)
		settled, _ := r.objects.get(old.at.key)
		old, kept = &settled, settled.Versions
		r.describe(s, old.at.key, old.Object)
	}
	next := r.commit(w, old, &d, kept, buf)
	done.Dot, done.New = buf[0].Dot, true
	if w.Receipt != nil {
		r.addReceipt(old.at, *w.Receipt, done.Dot)
	}
	return done, next, nil
}

// isNoOpEdit is isNoOp for a three-way table. A hidden delete that replaces no value would lose
// against every sibling, and is not written.
func (r *Replica) isNoOpEdit(w *Write, old *entry, d *merge.Draft, kept []Version) (clock.Dot, bool) {
	isSettlement := w.Edit != nil && w.Edit.Writer == merge.Settler
	switch {
	case !d.Repeats.IsZero():
		return d.Repeats, true
	case isSettlement && len(kept) == len(old.Versions):
		// Another node has settled the same siblings first. A second settlement would be a new conflict.
		return clock.Dot{}, true
	case d.IsAhead, w.Receipt != nil:
		// The write must replace versions that have not arrived, or needs a dot with which its receipt travels.
		return clock.Dot{}, false
	}
	current := *w
	current.Context = nil // the parents have arrived, so the context is not ahead in this key
	return r.isNoOp(&current, old, kept)
}

// commit stores a drafted write as the version buf[0], with its record.
func (r *Replica) commit(w *Write, old *entry, d *merge.Draft, kept []Version, buf *[1]Version) Object {
	s := r.threeWay.scratch
	w.followRead(d)
	buf[0] = Version{Stamp: r.stamp(w, old, nil), Deleted: w.Delete}
	buf[0].EditTime = r.editTimeOf(w, &s.key, d, old.Versions, buf[0].Stamp)
	// A flat cell copies the value into itself. Any other value is copied here, once for the key and for the edit log.
	mayBeFlat := len(kept) == 0 && len(w.Value) <= maxFlatValue
	next := entry{Context: r.stripped(old.Context), isBorrowed: mayBeFlat}
	if !w.Delete {
		buf[0].Value, buf[0].Ends = w.Value, w.Ends
		if !next.isBorrowed {
			buf[0].Value = bytes.Clone(w.Value)
		}
	}
	if d.IsCreation() {
		buf[0].Past = r.rootAncestry // lets two clusters merge their creations after the records are gone
	}
	if w.Settles && w.Delete && w.Author == nil {
		w.Author = r.deleterOf(w.Key, old.Versions)
	}
	buf[0].Dot = r.upcomingDot() // the stamps name it
	buf[0].Past = buf[0].Past.withMetadata(w.metadataAt(buf[0].Stamp, r.notesOf(w, &s.key, d, buf[0])))
	// The token that Anna's put has returned may cover Bob's sibling, which she has never seen. If her next write
	// stored that context, it would remove his edit.
	hasWholeContext := !w.IsPartial && !w.hasPartialEdit()
	if d.IsAhead && hasWholeContext {
		// The client has read versions at another node. The stored context removes them when they arrive here.
		next.Context = r.stripped(old.Context, w.Context)
	}
	buf[0].Dot = r.nextDot()
	r.logWrite(w, old, d, &buf[0])
	isAlone := r.staysLocal(w, old.at.key)
	if !isAlone {
		r.log.add(buf[0].Dot, old.at.key)
		r.outbox.add(old.at, buf[0].Dot, len(kept) == 0)
	}
	next.Versions = withSole(kept, buf)
	r.swapEntry(old, &next)
	r.compactGroups()
	if isAlone && len(kept) == 0 {
		r.threeWay.edits.CommitAlone(&s.key, d, buf[0].ForMerge())
		return next.Object
	}
	s.after = appendEditVersions(s.after[:0], next.Versions)
	r.threeWay.edits.Commit(&s.key, d, buf[0].ForMerge(), s.after)
	return next.Object
}

// deleterOf returns who has deleted a key, or nil. A tombstone that takes the place of that delete names this person, who
// is told if a late edit loses against it.
func (r *Replica) deleterOf(key string, versions []Version) *merge.Metadata {
	if len(versions) == 0 {
		return r.threeWay.edits.LastDeleter(key)
	}
	for i := range versions {
		if v := &versions[i]; v.Deleted && v.metadata().IsNamed() {
			return merge.AuthorOfWriter(strings.Clone(v.metadata().Writer()))
		}
	}
	return nil
}

// notesOf completes a draft with its role, and returns the notes of its version v. k is the key before the write.
func (r *Replica) notesOf(w *Write, k *merge.Key, d *merge.Draft, v Version) merge.Notes {
	if w.Edit == nil && !w.Settles {
		return ""
	}
	r.threeWay.edits.SetMark(k, w.Edit, d, w.Delete)
	var writer string
	if w.NamesWriter {
		writer = w.Author.Writer()
	}
	return r.threeWay.edits.NotesFor(k, w.Edit, d, v.ForMerge(), w.Settles, writer)
}

// writeTombstone replaces all versions of a key that readers see as absent with a new tombstone. kind
// is merge.Absent or merge.Expired.
func (r *Replica) writeTombstone(w *Write, kind merge.Kind) {
	old, _ := r.objects.get(w.Key)
	d := merge.DraftTombstone(r.describe(r.editScratch(), w.Key, old.Object), kind)
	if kind == merge.Expired {
		d.NoteExpired(r.expiredOfRead(merge.Edit{}, old.Versions, true))
	}
	if len(old.Versions) > 0 {
		w.Provenance = OldestProvenance(old.Versions)
	}
	w.Delete = true
	r.commit(w, &old, &d, nil, new([1]Version))
}
