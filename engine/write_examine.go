package engine

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/kv"
)

// Examined writes.
//
// Some writes are stored only as an edit of what their key shows: all writes to a table with a check, those of a record's
// holder (write_held.go), a late one whose own value breaks the schema, and one that follows a rebase (write_rebase.go). They
// take these steps:
//
//  1. The write waits for the other such writes of its key at this node.
//  2. An attempt that changes nothing finds out whether it is a repetition, or has to wait for what its client has read.
//  3. The node reads the key. If the client has seen something else, the write is rebased.
//  4. The result is checked, and committed with the context of that read.
//
// Invariant: the base and the value of each record are a pair that the checks have accepted. So whatever a client says of
// its base, context and time can only influence a result that is then checked.
//
// A version that arrives from another node during steps 3 and 4 remains as a sibling, as if it had arrived just after
// them. Otherwise nobody could write a busy key.

var (
	errNeedsExamination = errors.New("the write must first be examined")
	errKeyChanged       = reword.As("overloaded: the key keeps changing while this write is checked: nothing was written, try again", kv.ErrOverloaded)
)

// needsExamination reports whether writes may be stored only as edits of what their keys show.
func (r *writeRequest) needsExamination(ws []replica.Write) bool {
	mayBeRefused := r.isChecked() || r.isOfHolder(ws) || r.violation != nil
	return mayBeRefused || r.table.followsRebase(&ws[0]) || r.table.followsLostDelete(&ws[0])
}

// attemptExamined is attempt for such writes. It leaves their values as the client has sent them.
func (e *Engine) attemptExamined(ctx context.Context, r writeRequest, ws []replica.Write, guard writeGuard) ([]replica.Written, error) {
	if err := r.checkModeForHolder(ws); err != nil {
		return nil, err
	}
	endTurns, err := r.table.takeTurns(ctx, ws)
	if err != nil {
		return nil, err
	}
	defer endTurns()
	for range maxTrials {
		var isNew []bool
		done, err := e.attempt(ctx, r, ws, func() (err error) {
			if err = guard(); err == nil {
				isNew, err = e.shared.findNewLocked(r.table, ws)
			}
			return err
		}, nil)
		if !errors.Is(err, errNeedsExamination) {
			return done, e.shared.refusalOfEarlyWrite(r.table, &ws[0], err)
		}
		all, err := e.examineAndCheck(ctx, &r, ws, isNew)
		if err != nil {
			return nil, err
		}
		if done, err = e.commitExamined(ctx, r, ws, all, guard); !errors.Is(err, errKeyChanged) {
			return done, err
		}
	}
	return nil, errKeyChanged
}

// takeTurns waits for the other examined writes of some keys.
func (t *table) takeTurns(ctx context.Context, ws []replica.Write) (end func(), _ error) {
	keys := make([]string, len(ws))
	for i := range ws {
		keys[i] = ws[i].Key
	}
	slices.Sort(keys) // or two batches could wait for each other
	var ends []func()
	end = func() {
		for _, endOne := range ends {
			endOne()
		}
	}
	for _, key := range keys {
		endOne, err := t.checks.turns.Take(ctx, key)
		if err != nil {
			end()
			return nil, err
		}
		ends = append(ends, endOne)
	}
	return end, nil
}

// findNewLocked says which writes are not repetitions, and returns errNeedsExamination if there are any. Other errors are
// obstacles or refusals.
func (sh *sharedState) findNewLocked(t *table, ws []replica.Write) (isNew []bool, _ error) {
	if err := sh.checkErasedLocked(t, t.partition(ws[0].Key), &ws[0]); err != nil { // no handler may see an erased value
		return nil, err
	}
	isNew = make([]bool, len(ws))
	for i := range ws {
		w, rep := &ws[i], t.partition(ws[i].Key).rep
		isNew[i] = w.Edit == nil || rep.Edits().FindAttempt(w.Key, w.Edit.ID).IsZero()
		if err := sh.checkReadLocked(t, *w); err != nil {
			return nil, refusal(w.Key, err)
		}
	}
	if !slices.Contains(isNew, true) {
		return isNew, nil
	}
	return isNew, errNeedsExamination
}

// checkReadLocked returns the replica's objections to what the client of a write has read. It leaves out those that concern
// only the siblings that the write would leave.
func (sh *sharedState) checkReadLocked(t *table, w replica.Write) error {
	edit := *editOf(&w)
	mayLackBase := edit.Waived.Has(merge.MissingRead)
	edit.Waived = merge.Unsettled | merge.Uncollected
	w.Edit, w.Time = &edit, sh.time()
	err := t.partition(w.Key).rep.Check(w)
	objections := []error{merge.ErrParentsMissing, merge.ErrUndecidable, kv.ErrConflict, replica.ErrBehind, replica.ErrContextAhead}
	if !mayLackBase {
		objections = append(objections, merge.ErrBaseMissing)
	}
	if slices.ContainsFunc(objections, func(o error) bool { return errors.Is(err, o) }) {
		return err
	}
	return nil
}

// refusalOfEarlyWrite ends the wait of a write for what its client has read, if another table would store it now. Its value
// contains edits that this node lacks, and as an edit of the shown value, it would make them count twice.
func (sh *sharedState) refusalOfEarlyWrite(t *table, w *replica.Write, err error) error {
	switch hasWaited := w.Edit != nil && w.Edit.Waived.Has(merge.MissingRead); {
	case !hasWaited || !errors.Is(err, merge.ErrParentsMissing):
		return err
	case sh.awaitsParent(t, w):
		return fmt.Errorf("key %.64q: %w", w.Key, errReadAhead)
	}
	return staleContext(w, err)
}

// examineAndCheck returns an examination for each write, or nil for a repetition.
func (e *Engine) examineAndCheck(ctx context.Context, r *writeRequest, ws []replica.Write, isNew []bool) ([]*examination, error) {
	check, err := e.checkOf(ctx, r)
	if err != nil {
		return nil, err
	}
	all := make([]*examination, len(ws))
	for i := range ws {
		if !isNew[i] {
			continue
		}
		if all[i], err = e.examine(ctx, r, ws[i]); err != nil {
			return nil, err
		}
		e.shared.keepHeldExpiry(r, &all[i].shown, &all[i].stored)
		changes := all[i].changes()
		if err := r.checkHeld(ws[i].Key, &all[i].shown, changes); err != nil {
			return nil, err
		}
		if err := check.run(ctx, changes); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// commitExamined stores the results of examinations in place of the writes.
func (e *Engine) commitExamined(ctx context.Context, r writeRequest, ws []replica.Write, all []*examination, guard writeGuard) ([]replica.Written, error) {
	sent := slices.Clone(ws)
	for i, x := range all {
		if x != nil {
			ws[i] = x.stored
		}
	}
	e.prepareNotes(ctx, r.table, ws)
	done, err := e.attempt(ctx, r, ws, func() error {
		if err := guard(); err != nil {
			return err
		}
		if slices.ContainsFunc(all, (*examination).isOutdatedLocked) {
			return errKeyChanged
		}
		return nil
	}, nil)
	if err != nil {
		copy(ws, sent)
		return nil, err
	}
	for i, x := range all {
		if x != nil && x.isLate {
			x.finish(&ws[i], done[i])
		}
	}
	return done, nil
}

// examination finds what a write makes of the value that its key shows.
type examination struct {
	*rebase

	request *writeRequest
	// sent is the write as its client has made it, and stored what is committed for it.
	sent, stored replica.Write
	// base is what the client has read. It is Missing if this node does not know that.
	base merge.Value
	// isLate says that the client has not seen the shown value, so that stored is rebased.
	isLate bool
	// shadow is set by prepareShadow.
	shadow *catalogue.Handler
}

// examine reads the key of a write, and rebases that if it is late.
func (e *Engine) examine(ctx context.Context, r *writeRequest, w replica.Write) (*examination, error) {
	t := r.table
	x := &examination{rebase: e.beginRebase(ctx, t, w.Key, r.policy != answerLater), request: r, sent: w, stored: w}
	x.sentEdit = w.Edit
	followsRebase := t.followsRebase(&w)
	x.base = e.shared.baseOfClient(t, &w, followsRebase)
	replacesAll := !followsRebase && replacesAll(&w, x.read.versions)
	editsShown := x.base.Kind == merge.Present && bytes.Equal(x.base.Bytes, x.shown.Value)
	switch {
	case x.shown.State == kv.Unavailable:
		return nil, errUnavailable
	case !t.isThreeWay(): // its mode has changed since the client's last write was rebased
		return nil, fmt.Errorf("key %.64q: %w", w.Key, errReadLost)
	case w.Fork != nil && replacesAll: // an import of a conflict that the handler leaves unresolved
		return x, r.violation
	case w.Fork != nil:
		return nil, refusal(w.Key, kv.ErrConflict)
	case !isDecided(x.shown) && !replacesAll:
		return x, cmp.Or(r.violation, x.checkEditsOneSibling(followsRebase))
	case !x.shown.Exists():
		hasReadValue := w.Context != nil && x.base.Kind != merge.Absent
		x.isLate = hasReadValue && !w.Delete
	default:
		x.isLate = !replacesAll && (w.Delete || !editsShown) // a delete loses even against a write that has put its value back
	}
	x.takeRead()
	if !x.isLate {
		return x, r.violation
	}
	x.prepareShadow()
	if err := x.rebaseWrite(ctx); err != nil {
		return x, err
	}
	x.keepSentChange()
	x.keepSentEdit()
	return x, nil
}

// baseOfClient returns the value that the client of a write has read, or says that it has read.
func (sh *sharedState) baseOfClient(t *table, w *replica.Write, followsRebase bool) merge.Value {
	e, parents := cmp.Or(w.Edit, &merge.Edit{}), parentsOfWrite(w)
	hasRead := e.Read != merge.NoRead
	if foundNoVersion := !hasRead && w.Read != nil && *w.Read == ""; foundNoVersion || e.Base.Kind == merge.Absent {
		return merge.Value{Kind: merge.Absent}
	}
	var known []byte
	switch {
	case followsRebase && e.HasSentBase():
		return e.Base
	case followsRebase:
		known = sh.sentValue(t, w.Key, parents[0], e.ReadHash)
	case len(parents) == 1 && !e.IsMerged:
		known = t.partition(w.Key).ValueOf(w.Key, parents[0])
	}
	switch hasBase := e.Base.Kind == merge.Present && (hasRead || e.IsBaseBorrowed); {
	case known != nil:
		return merge.Value{Bytes: known}
	case hasBase && !followsRebase:
		return e.Base
	}
	return merge.Value{Kind: merge.Missing}
}

// replacesAll reports whether the client of a write has seen all these versions, or does not care what they are.
func replacesAll(w *replica.Write, versions []replica.Version) bool {
	parents := parentsOfWrite(w)
	isPartial := w.IsPartial || w.Edit != nil && w.Edit.Read == merge.PartialRead
	// A delete has lost, so its context names a version that has a value. Its client has not seen that.
	knowsOnlyOwnDelete := isPartial && w.Edit != nil && w.Edit.Base.Kind == merge.Absent
	return !slices.ContainsFunc(versions, func(v replica.Version) bool {
		if isPartial {
			return !slices.Contains(parents, v.Dot) || knowsOnlyOwnDelete && !v.Deleted
		}
		return w.Context != nil && !w.Context.Covers(v.Dot) && !slices.Contains(parents, v.Dot)
	})
}

// checkEditsOneSibling refuses a write to an unresolved key, unless it replaces one sibling that its client has read. Such
// a write is stored as it is. Any other would need a result to be applied to.
func (x *examination) checkEditsOneSibling(followsRebase bool) error {
	parents := parentsOfWrite(&x.sent)
	editsOneVersion := len(parents) == 1 && !followsRebase && (x.sent.Edit == nil || !x.sent.Edit.IsMerged)
	if editsOneVersion && x.t.hasValueOf(x.sent.Key, parents) {
		return nil
	}
	return fmt.Errorf("key %.64q: %w: it is %s, and this write cannot be checked without a merge: %s",
		x.sent.Key, kv.ErrConflict, x.shown.State, reword.AdviceForUnresolved(string(x.shown.State), x.shown.Conflict))
}

// takeRead makes the stored write an edit of what the node has read.
func (x *examination) takeRead() {
	w, read := &x.stored, x.read.edit(&x.shown)
	edit := *cmp.Or(w.Edit, &merge.Edit{})
	if isBlind := w.Context == nil && w.If == nil; isBlind {
		edit.Writer = merge.BlindClient
	} else if !slices.Equal(parentsOfWrite(w), read.Parents) {
		edit.IsRebased = true
	}
	edit.Read, edit.Parents, edit.Base = merge.FullRead, read.Parents, read.Base
	edit.IsMerged = len(read.Parents) != 1 || !x.shown.Exists()
	edit.IsBaseBorrowed, edit.MustMerge = false, false
	edit.RetryAgeAsSent = max(edit.RetryAgeAsSent, edit.RetryAge)
	edit.Attempt = merge.Attempt{ID: edit.ID} // there is no earlier attempt
	edit.Waived = edit.Waived&merge.Uncollected | merge.Unsettled
	w.Edit, w.Context = &edit, contextOf(x.read.seen)
	w.Over, w.IsPartial = nil, false
	if x.shown.Exists() {
		w.BaseCreated = x.engine.shared.creationOfRead(x.t, w.Key, x.read.versions)
	}
}

// rebaseWrite gives the stored write the result of applying the client's change.
func (x *examination) rebaseWrite(ctx context.Context) error {
	w, edit := &x.stored, x.stored.Edit
	losesInAnyCase := w.Delete && x.t.options.Deletes != kv.VisibleDeletes
	if x.base.Kind == merge.Missing && !losesInAnyCase {
		return fmt.Errorf("key %.64q: %w", w.Key, kv.ErrStaleContext)
	}
	change := x.change(ctx)
	if err := x.mergeInTurn(ctx, &change); err != nil {
		return err
	}
	edit.IsRebased, edit.Listed, edit.Overlaps = true, change.Listed, x.overlapsToKeep()
	if !x.shown.Exists() && !x.result.absent && x.bringsBackWhole(ctx, &change) {
		// Two nodes bring a deleted stock of 100 back, each with a sale. As two creations, they would give 198.
		edit.Base, edit.IsBaseBorrowed = x.base, true
		if change.Last != nil {
			edit.Base = merge.Value{Bytes: change.Last}
		}
	}
	w.Value, w.Delete = x.result.value, x.result.absent
	if hasDeleteLost := x.sent.Delete && !w.Delete; hasDeleteLost {
		w.Ends, w.Settles = instantAt(x.shown.Expires), bytes.Equal(w.Value, x.shown.Value)
	} else {
		w.IsForced = true // a write whose changes have all lost still counts, and keeps its overlaps
		w.Ends = x.expiryAsSibling()
	}
	return x.checkResult(ctx)
}

// keepSentEdit gives the history the edit as its client has made it.
func (x *examination) keepSentEdit() {
	if !x.t.keepsHistory() {
		return
	}
	sent := replica.SentEdit{Base: merge.Value{Kind: x.base.Kind, Bytes: bytes.Clone(x.base.Bytes)}, Value: merge.Value{Kind: merge.Absent}}
	if !x.sent.Delete {
		sent.Value = merge.Value{Bytes: bytes.Clone(x.sent.Value)}
	}
	x.stored.SetSent(&sent)
}

// bringsBackWhole reports whether the result of an edit of a deleted key contains the value that was deleted. A handler that
// counts a delete as 0 leaves -1 of a stock of 100 and one sale. With the base 100, a merge would subtract that again.
func (x *examination) bringsBackWhole(ctx context.Context, change *merge.Edit) bool {
	return change.Last != nil || bytes.Equal(x.result.value, x.sent.Value) || x.engine.shared.keepsEditedValues(ctx, x.t)
}

// expiryAsSibling returns the expiry time that the key would have if the write had become a sibling. So a late put with a time
// to live of one second does not delete the edits of others.
func (x *examination) expiryAsSibling() replica.Instant {
	if x.stored.Delete || !x.shown.Exists() {
		return x.sent.Ends
	}
	edited := x.edited()
	edited.Ends = x.sent.Ends
	return x.t.expiryRule().ExpiryOf(append(slices.Clone(x.read.versions), edited))
}

// change returns what a plan needs to know about the client's edit.
func (x *examination) change(ctx context.Context) merge.Edit {
	sh, w, edit := x.engine.shared, &x.sent, x.stored.Edit
	change := merge.Edit{Attempt: edit.Attempt, Base: x.base, Mark: edit.Mark, IsReadLost: edit.IsReadLost}
	change.Writer = edit.Writer
	change.ReadTime, change.LastRead = edit.ReadTime, edit.LastRead
	if change.ID == (merge.ID{}) {
		change.ID = hash128(w.Value) // it names the conflict in the journal
	}
	if edit.PutsBack && sh.keepsEditedValues(ctx, x.t) {
		change.Mark = merge.Restore
	}
	if !x.shown.Exists() && x.t.keepsHistory() {
		change.Last, change.LastTime = sh.lastValue(x.t, w.Key)
	}
	change.Listed = x.listChanges(ctx, w, x.base)
	if change.Listed != nil && w.Receipt != nil {
		change.Listed.RebasedFrom = x.edited().Stamp
	}
	return change
}

// edited returns the version that the write would have become as a sibling.
func (x *examination) edited() replica.Version {
	const millisecond = 1 << 16
	w := &x.sent
	v := replica.Version{Value: w.Value, Deleted: w.Delete, Stamp: x.engine.shared.stamp()}
	if w.Receipt != nil {
		if !w.EditTime.IsNever() { // a device's clock may be behind that of what it has read
			v.Stamp = max(clock.TimestampOf(timeOf(w.EditTime)), w.Edit.ReadTime+millisecond)
		}
		return v.WithAuthor(newAuthor(w.Receipt.User, w.Receipt.Device))
	}
	for i := range x.read.versions {
		v.Stamp = max(v.Stamp, x.read.versions[i].Stamp+1)
	}
	return v.WithAuthor(newAuthor(x.request.user, [16]byte{}))
}

// mergeInTurn is merge at the expense of an end user. A trap only refuses the write, since nothing has been stored.
func (x *examination) mergeInTurn(ctx context.Context, change *merge.Edit) error {
	checker := x.engine.shared.checkerOf(ctx, x.t)
	endTurn, err := checker.takeTurn(ctx)
	if err != nil {
		return err
	}
	defer endTurn()
	err = x.merge(ctx, x.edited(), change)
	fuel, reason := x.result.fuel, cmp.Or(x.result.reason, x.result.verdict)
	trap, isTrap := asTrap(err)
	if isTrap {
		fuel, reason = fuel+trap.Fuel, trap.Reason
	}
	switch {
	case x.request.isForShadow:
		// The write will be stored as a sibling, whose merge is reported like any other.
	case isTrap:
		x.engine.shared.reportRefused(writecheck.TrapEvent, x.t, x.job.handler, x.sent.Key, reason)
	case err == nil && x.result.state == kv.Failed:
		x.engine.shared.reportRefused(writecheck.FailureEvent, x.t, x.job.handler, x.sent.Key, reason)
	}
	checker.charge(time.Duration(fuel / fuelPerNanosecond))
	switch {
	case err != nil && !isTrap:
		return postponed(err)
	case err == nil && x.result.state == kv.Resolved:
		return nil
	}
	return cmp.Or(x.request.violation, errUnmergeable(x.sent.Key, reason))
}

// checkResult applies the limits on values, and the schema, to the result of the rebase.
func (x *examination) checkResult(ctx context.Context) error {
	sh, w := x.engine.shared, x.stored
	if w.Delete || w.Settles {
		return nil
	}
	checker, shown := sh.checkerOf(ctx, x.t), func() kv.Entry { return x.shown }
	checker.maxValueBytes = sh.loader.maxValueFor(x.t, w)
	if err := cmp.Or(checkValue(w.Key, w.Value), x.checkGrowth(), checker.checkSize(w, nil, shown)); err != nil {
		return err
	}
	if x.request.violation != nil {
		return checker.check(ctx, w, nil, shown)
	}
	sent := x.sent.Edit
	isBaseClaimed := sent.HasSentBase() && (checker.endUser != nil || !sent.MatchesHash)
	if !isBaseClaimed && checker.endUser == nil {
		return nil
	}
	endTurn, err := checker.takeTurn(ctx)
	if err != nil {
		return err
	}
	defer endTurn()
	return checker.checkMerged(ctx, w.Key, w.Value, isBaseClaimed, shown)
}

// checkGrowth gives the result of an end user's write the limit of the siblings that it stands for. Otherwise each late
// write could add another value of the largest size.
func (x *examination) checkGrowth() error {
	endUser, size := x.request.endUser, len(x.stored.Value)
	if endUser == nil || size <= max(len(x.shown.Value), len(x.sent.Value), endUser.MaxSiblingBytes(x.t.name, x.sent.Key)) {
		return nil
	}
	return fmt.Errorf("%w: after a merge with the key's other edits, key %.64q would have %d bytes, which is more than its user may store: %s",
		kv.ErrValueTooLarge, x.sent.Key, size, adviceAfterTrial)
}

// isOutdatedLocked reports whether this node has written the key since it was read, as it does as a home node. x may be nil.
func (x *examination) isOutdatedLocked() bool {
	if x == nil {
		return false
	}
	rep := x.t.partition(x.sent.Key).rep
	if rep.IsCurrent(x.sent.Key, x.read.versions) {
		return false
	}
	hasArrival := false
	for _, v := range rep.Get(x.sent.Key) {
		switch {
		case slices.ContainsFunc(x.read.versions, func(read replica.Version) bool { return read.Dot == v.Dot }):
		case v.Dot.Actor == rep.Self():
			return true
		default:
			hasArrival = true
		}
	}
	return !hasArrival // the key was deleted
}

// finish follows the commit of a rebased write, and turns w back into the client's, for which the answer is made.
func (x *examination) finish(w *replica.Write, done replica.Written) {
	x.journalOverlaps()
	x.showMergeToShadow()
	if done.New && !x.sent.Delete && !bytes.Equal(w.Value, x.sent.Value) {
		x.engine.shared.keepSentValue(x.t, &x.sent, done)
	}
	stored := *w
	*w = x.sent
	w.Now, w.Provenance, w.BaseCreated = stored.Now, stored.Provenance, stored.BaseCreated
}
