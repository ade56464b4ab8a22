package engine

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/receipt"
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/internal/format/mergecheck"
	"github.com/kvnode/kvnode/kv"
)

// A write with push.RebaseContext has a value that contains an edit which was discarded at its device, and so must
// never be stored. The core lets the handler apply the write's change to the key's present value, and stores the
// result as an edit of that. Each attempt may read another value, but all have one ID, so a merge counts only one.

// errDiscardedBase needs a person, since only they can say what the key should be.
var errDiscardedBase = errors.New("the value contains an edit that was discarded, and cannot be written without it")

var errTakesFromBase = fmt.Errorf("%w, because the handler takes more from the write than its change: "+
	"discard the write, and edit the key again", errDiscardedBase)

// rebase applies the change of one pushed write.
type rebase struct {
	engine *Engine
	t      *table
	// ws has only that write. base is the value that the device has edited.
	ws   []replica.Write
	base []byte

	plainID merge.ID
	failure error
	// job and result are zero if the handler was not needed.
	job    Job
	result view
}

// prepareRebase rebases a write.
//
// The write gets another ID. A clone of the device may send it without having discarded anything. If that matched the
// receipt, the clone's next write would replace the version, and with it the edits of others. So it diverges instead.
// If the clone was first, its receipt does count for the rebased write, whose successors name no version.
func (e *Engine) prepareRebase(ctx context.Context, t *table, ws []replica.Write, base []byte) *rebase {
	rb := &rebase{engine: e, t: t, ws: ws, base: base, plainID: ws[0].Receipt.ID}
	ws[0].Receipt.ID = hash128(rb.plainID[:])
	rb.failure = rb.run(ctx)
	return rb
}

// checkLocked takes the place of checkPushedLocked.
func (rb *rebase) checkLocked() (receipt.Receipt, error) {
	earlier, err := rb.engine.checkPushedLocked(rb.t, rb.ws)
	if errors.Is(err, errDiverged) && earlier.ID == rb.plainID {
		return earlier, errDelivered
	}
	return earlier, cmp.Or(err, rb.failure) // a failure does not concern a write that an earlier attempt has applied
}

// journalOverlaps keeps what has lost. It is called after the commit, since a refused write overlaps with nothing.
func (rb *rebase) journalOverlaps() {
	if rb.result.hasOverlaps() {
		rb.engine.shared.keepOverlaps(rb.job, rb.result)
	}
}

// run turns the write into an edit of the key as it is. It leaves the write unchanged if there is an error.
func (rb *rebase) run(ctx context.Context) error {
	sh, t, w := rb.engine.shared, rb.t, &rb.ws[0]
	var entry Entry
	r := rb.engine.readMerged(ctx, &entry, t, w.Key, false)
	isOfErased := w.BaseCreated < sh.erased(t, w.Key).Latest && !bytes.Equal(entry.Value, rb.base)
	switch {
	case isOfErased:
		return kv.ErrErased
	case entry.State == Unavailable:
		return fmt.Errorf("%w: %s", ErrNotReady, entry.Reason)
	case !isDecided(entry):
		return fmt.Errorf("%w, because the key is %s: resolve it, or discard the write", errDiscardedBase, entry.State)
	case !entry.Exists():
		return fmt.Errorf("%w, because the key is absent: discard the write, and put the value that it should have", errDiscardedBase)
	}
	listed := rb.listChanges(ctx)
	value, err := rb.applyChange(ctx, &entry, r.versions, listed)
	if err != nil {
		return err
	}
	edit := sh.editOfRead(t, r, &entry)
	edit.ID, edit.Writer, edit.IsRebased = w.Receipt.ID, merge.Device, true
	edit.Listed, edit.Overlaps = listed, rb.overlapsToKeep(&entry, r.versions)
	w.Value, w.Context, w.Edit = value, contextOf(r.seen), &edit
	w.BaseCreated = sh.creationOfRead(t, w.Key, r.versions)
	return nil
}

func (rb *rebase) editTime() clock.Timestamp { return clock.TimestampOf(timeOf(rb.ws[0].EditTime)) }

// listChanges returns what the device has changed and when, or nil if the write gets no field stamps.
func (rb *rebase) listChanges(ctx context.Context) *merge.Listed {
	edit := merge.Edit{Read: merge.FullRead, Base: merge.Value{Bytes: rb.base}}
	if rb.engine.shared.writesStamps(rb.t) {
		rb.engine.listChanges(ctx, rb.t, &replica.Write{Key: rb.ws[0].Key, Value: rb.ws[0].Value, Edit: &edit})
	}
	if edit.Listed != nil {
		edit.Listed.RebasedFrom = rb.editTime()
	}
	return edit.Listed
}

// applyChange returns the value of an entry with the write's change. listed may be nil.
func (rb *rebase) applyChange(ctx context.Context, entry *Entry, versions []replica.Version, listed *merge.Listed) ([]byte, error) {
	sh, w := rb.engine.shared, &rb.ws[0]
	if bytes.Equal(entry.Value, rb.base) {
		return w.Value, nil
	}
	present := replica.Version{Value: entry.Value}.WithAuthor(sh.metadataOfOtherSide(versions, nil).WithNotes(""))
	for _, v := range entry.Siblings {
		if !v.Deleted { // the entry exists, so a delete has lost
			present.Stamp = max(present.Stamp, v.Stamp)
		}
	}
	edited := replica.Version{Value: w.Value, Stamp: rb.editTime()}.WithAuthor(newAuthor(w.Receipt.User, w.Receipt.Device))
	handler, _ := sh.store.handler(rb.t) // a three-way table has one
	if handler.Disabled {
		return nil, fmt.Errorf("%w: %s", ErrNotReady, handler.WhyDisabled())
	}
	rb.job = Job{
		shared: sh, t: rb.t, key: w.Key, versions: []replica.Version{present, edited}, handler: handler, rules: sh.planRules(rb.t),
		isShadow:  true, // these are not the key's siblings, so the result must not be cached
		siblings:  siblingsHash(versions) + string(w.Receipt.ID[:]),
		origin:    origin{base: &replica.Ancestor{Version: replica.Version{Value: rb.base}}},
		previewed: planWithStamps(versions, present, edited, listed),
	}
	v, err := sh.loader.run(ctx, rb.job)
	switch {
	case err != nil:
		return nil, err
	case v.state != Resolved || v.absent:
		return nil, fmt.Errorf("%w, because the handler gives no value (%s): discard the write, and edit the key again",
			errDiscardedBase, cmp.Or(v.reason, v.verdict))
	}
	if err := rb.checkTakesOnlyChange(ctx, entry.Value, v); err != nil {
		return nil, err
	}
	rb.result = v
	return v.value, checkValue(w.Key, v.value)
}

// checkTakesOnlyChange refuses a merge that may contain the discarded edit. A sale is discarded, and the next write has
// changed the note. A handler such as lww takes that write whole, with the sale.
func (rb *rebase) checkTakesOnlyChange(ctx context.Context, present []byte, merged view) error {
	values := mergecheck.Rebase{Base: rb.base, Edited: rb.ws[0].Value, Present: present, Merged: merged.value, Overlaps: merged.overlaps.places}
	switch {
	case bytes.Equal(merged.value, present):
		return nil
	case values.TakesFromBase():
		return errTakesFromBase
	case values.HasPlaces():
		return nil
	}
	// In any other format, a write that changes nothing must leave the key as it is, or as the handler rewrites it anyway.
	withBase, err := rb.mergeUnchanged(ctx, rb.base)
	if err != nil || withBase.state != Resolved || mergecheck.Equal(withBase.value, present) {
		return err
	}
	rewritten, err := rb.mergeUnchanged(ctx, present)
	if err != nil || !mergecheck.Equal(withBase.value, rewritten.value) {
		return cmp.Or(err, errTakesFromBase)
	}
	return nil
}

// mergeUnchanged repeats the job for a write that has read a value, and saved it as it was.
func (rb *rebase) mergeUnchanged(ctx context.Context, value []byte) (view, error) {
	job := rb.job
	job.versions = slices.Clone(job.versions)
	job.versions[1].Value = value
	job.origin = origin{base: &replica.Ancestor{Version: replica.Version{Value: value}}}
	job.previewed = nil
	return rb.engine.shared.loader.run(ctx, job)
}

// overlapsToKeep returns the overlaps of the rebase, and those of the entry, which only the node has read.
func (rb *rebase) overlapsToKeep(entry *Entry, versions []replica.Version) *merge.Overlaps {
	sh := rb.engine.shared
	earlier := sh.overlapsToKeep(rb.t, versions, entry)
	if !rb.result.hasOverlaps() || !sh.writesNotes(rb.t) {
		return earlier
	}
	all := overlaps{slices.Clone(rb.result.overlaps.places), rb.result.overlaps.count}
	if earlier != nil {
		all.addUnread([]merge.Overlaps{*earlier})
	}
	return &merge.Overlaps{Conflict: rb.job.conflict(), Places: all.places, Count: all.count}
}

// planWithStamps returns the plan of a rebase in which the newer change of each field wins, or nil if no changes are
// listed. present is the result of the key's versions.
func planWithStamps(versions []replica.Version, present, edited replica.Version, listed *merge.Listed) *merge.Plan {
	if listed == nil {
		return nil
	}
	siblings := make([]merge.Version, len(versions))
	for i, v := range versions {
		siblings[i] = v.ForMerge()
	}
	return new(merge.PlanOfChange(siblings, present.ForMerge(), edited.ForMerge(), listed))
}
