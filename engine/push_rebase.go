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
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/mergecheck"
	"github.com/kvnode/kvnode/kv"
)

// A write with push.RebaseContext has a value that contains an edit which was discarded at its device, and so must
// never be stored. It is rebased; see write_rebase.go.

// errDiscardedBase needs a person, since only they can say what the key should be.
var errDiscardedBase = errors.New("the value contains an edit that was discarded, and cannot be written without it")

var errTakesFromBase = fmt.Errorf("%w, because the handler takes more from the write than its change: "+
	"discard the write, and edit the key again", errDiscardedBase)

// pushedRebase is the rebase of such a write.
type pushedRebase struct {
	*rebase

	// ws has only that write. base is the value that the device has edited.
	ws   []replica.Write
	base []byte

	plainID merge.ID
	failure error
}

// prepareRebase rebases a write.
//
// The write gets another ID. A clone of the device may send it without having discarded anything. If that matched the
// receipt, the clone's next write would replace the version, and with it the edits of others. So it diverges instead.
// If the clone was first, its receipt does count for the rebased write, whose successors name no version.
func (e *Engine) prepareRebase(ctx context.Context, t *table, ws []replica.Write, base []byte) *pushedRebase {
	rb := &pushedRebase{rebase: e.beginRebase(ctx, t, ws[0].Key, false), ws: ws, base: base, plainID: ws[0].Receipt.ID}
	ws[0].Receipt.ID = hash128(rb.plainID[:])
	rb.failure = rb.run(ctx)
	return rb
}

// checkLocked takes the place of checkPushedLocked.
func (rb *pushedRebase) checkLocked() (receipt.Receipt, error) {
	earlier, err := rb.engine.checkPushedLocked(rb.t, rb.ws)
	if errors.Is(err, errDiverged) && earlier.ID == rb.plainID {
		return earlier, errDelivered
	}
	return earlier, cmp.Or(err, rb.failure) // a failure does not concern a write that an earlier attempt has applied
}

// run turns the write into an edit of the key as it is. It leaves the write unchanged if there is an error.
func (rb *pushedRebase) run(ctx context.Context) error {
	sh, t, w, entry := rb.engine.shared, rb.t, &rb.ws[0], &rb.shown
	isOfErased := w.BaseCreated < sh.erased(t, w.Key).Latest && !bytes.Equal(entry.Value, rb.base)
	switch {
	case isOfErased:
		return kv.ErrErased
	case entry.State == kv.Unavailable:
		return fmt.Errorf("%w: %s", kv.ErrNotReady, entry.Reason)
	case !isDecided(*entry):
		return fmt.Errorf("%w, because the key is %s: resolve it, or discard the write", errDiscardedBase, entry.State)
	case !entry.Exists():
		return fmt.Errorf("%w, because the key is absent: discard the write, and put the value that it should have", errDiscardedBase)
	}
	listed := rb.listChanges(ctx, w, merge.Value{Bytes: rb.base})
	if listed != nil {
		listed.RebasedFrom = rb.editTime()
	}
	value, err := rb.applyChange(ctx, listed)
	if err != nil {
		return err
	}
	edit := sh.editOfRead(t, rb.read, entry)
	edit.ID, edit.Writer, edit.IsRebased = w.Receipt.ID, merge.Device, true
	edit.Listed, edit.Overlaps = listed, rb.overlapsToKeep()
	edit.LastRead = w.Edit.LastRead
	w.Value, w.Context, w.Edit = value, contextOf(rb.read.seen), &edit
	w.BaseCreated = sh.creationOfRead(t, w.Key, rb.read.versions)
	return nil
}

func (rb *pushedRebase) editTime() clock.Timestamp {
	return clock.TimestampOf(timeOf(rb.ws[0].EditTime))
}

// applyChange returns the shown value with the write's change. listed may be nil.
func (rb *pushedRebase) applyChange(ctx context.Context, listed *merge.Listed) ([]byte, error) {
	w := &rb.ws[0]
	if bytes.Equal(rb.shown.Value, rb.base) {
		return w.Value, nil
	}
	edited := replica.Version{Value: w.Value, Stamp: rb.editTime()}.WithAuthor(newAuthor(w.Receipt.User, w.Receipt.Device))
	edit := merge.Edit{ID: w.Receipt.ID, Base: merge.Value{Bytes: rb.base}, Listed: listed, Writer: merge.Device, LastRead: w.Edit.LastRead}
	if err := rb.merge(ctx, edited, &edit); err != nil {
		return nil, err
	}
	v := rb.result
	if v.state != kv.Resolved || v.absent {
		return nil, fmt.Errorf("%w, because the handler gives no value (%s): discard the write, and edit the key again",
			errDiscardedBase, cmp.Or(v.reason, v.verdict))
	}
	if err := rb.checkTakesOnlyChange(ctx, rb.shown.Value, v); err != nil {
		return nil, err
	}
	return v.value, checkValue(w.Key, v.value)
}

// checkTakesOnlyChange refuses a merge that may contain the discarded edit. A sale is discarded, and the next write has
// changed the note. A handler such as lww takes that write whole, with the sale.
func (rb *pushedRebase) checkTakesOnlyChange(ctx context.Context, present []byte, merged view) error {
	values := mergecheck.Rebase{Base: rb.base, Edited: rb.ws[0].Value, Present: present, Merged: merged.value, Overlaps: merged.overlaps.places}
	if loaded, err := rb.engine.shared.loader.load(ctx, rb.job.handler); err == nil { // the merge has just used it
		upgradeValues(ctx, loaded, rb.job.key, &values.Base, &values.Edited, &values.Present) // the result has the plugin's shape
	}
	switch {
	case bytes.Equal(merged.value, values.Present):
		return nil
	case values.TakesFromBase():
		return errTakesFromBase
	case values.HasPlaces():
		return nil
	}
	// In any other format, a write that changes nothing must leave the key as it is, or as the handler rewrites it anyway.
	withBase, err := rb.mergeUnchanged(ctx, rb.base)
	if err != nil || withBase.state != kv.Resolved || mergecheck.Equal(withBase.value, present) {
		return err
	}
	rewritten, err := rb.mergeUnchanged(ctx, present)
	if err != nil || !mergecheck.Equal(withBase.value, rewritten.value) {
		return cmp.Or(err, errTakesFromBase)
	}
	return nil
}

// mergeUnchanged repeats the job for a write that has read a value, and saved it as it was.
func (rb *pushedRebase) mergeUnchanged(ctx context.Context, value []byte) (view, error) {
	job := rb.job
	job.versions = slices.Clone(job.versions)
	job.versions[1].Value = value
	job.origin = origin{base: &replica.Ancestor{Value: value}}
	job.previewed = nil
	return rb.engine.shared.loader.run(ctx, job)
}
