package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/internal/util/reword"
	"github.com/kvnode/kvnode/internal/util/wait"
	"github.com/kvnode/kvnode/kv"
)

// Three-way tables.
//
// In a three-way table each write records what its client had read, and a read of siblings replays
// the edits. Package merge describes the records, the plans and their collection. The engine adds
// whatever needs a handler, the network or time:
//
//   - The mode is part of the table's handler record (edit_mode.go).
//   - A context token says which versions and which value were read (edit_token.go). Merged values
//     are kept for a while, since no version has them (edit_bases.go).
//   - A replica refuses a write that it cannot record yet, and says why. The writer removes the
//     obstacle without holding a lock, and tries again (this file).
//   - Readers and the merger run the plan (edit_plan.go, edit_read.go). A missing record or base is
//     fetched from the members (edit_fetch.go).
//   - The members agree on who is absent, which decides what can be collected (edit_collect.go).
//   - A Redis table can be three-way too, and converts its values for the handler (redis_whole.go).

const (
	// exactAttempts is how often a write without a context merges the siblings, hoping to replace
	// exactly those. After that, any that have arrived meanwhile remain.
	exactAttempts = 8
	// collectionPause is the time between the attempts of a write that waits for collection.
	collectionPause = 50 * time.Millisecond
	// collectionPauses bounds their number.
	collectionPauses = 60
)

var (
	errUndecidable = reword.As("not acknowledged: this node cannot tell whether the first attempt was applied, and has not applied this one: "+
		"repeat it at another node, or read the key", ErrNotAcknowledged)
	errHistoryFull = fmt.Errorf("%w: %w: nothing was written; bring the absent members back, or see 'kvnode cluster health'", ErrOverloaded, merge.ErrFull)
)

// identify gives the writes the ID of the call, if it has an idempotency key. It refuses a retry
// that the table could not recognize.
func identify(ctx context.Context, t *table, ws []replica.Write, o WriteOptions) error {
	call := kv.CallOptionsOf(ctx)
	isKnown := call.IdempotencyKey != "" && t.mergeMode() == kv.MergeThreeWay && !slices.ContainsFunc(ws, func(w replica.Write) bool { return w.Fork != nil })
	if call.Retry > 0 && (!isKnown || o.Exists != nil) {
		return errUndecidable
	}
	for i := 0; isKnown && i < len(ws); i++ {
		e := editOf(&ws[i])
		if e.ID = writeID(call.IdempotencyKey, o.Context, &ws[i]); call.Retry > 0 {
			e.RetryAge = max(call.Retry.Milliseconds(), 1)
		}
	}
	return nil
}

// writeID depends on the whole request, so that an idempotency key that is used again by mistake
// does not suppress a different write.
func writeID(idempotencyKey, context string, w *replica.Write) merge.ID {
	b := make([]byte, 0, 4*16+1)
	for _, sum := range [...]xxh3.Uint128{xxh3.HashString128(idempotencyKey), xxh3.HashString128(context), xxh3.HashString128(w.Key), xxh3.Hash128(w.Value)} {
		part := sum.Bytes()
		b = append(b, part[:]...)
	}
	if w.Delete {
		b = append(b, 1)
	}
	return hash128(b)
}

// editOf returns the write's edit, which it adds if there is none.
func editOf(w *replica.Write) *merge.Edit {
	if w.Edit == nil {
		w.Edit = &merge.Edit{}
	}
	return w.Edit
}

// useRead completes a write from the token of its client's read, and from the base that the client
// has sent, if any. A condition needs neither, unless its token is partial.
func (e *Engine) useRead(t *table, w *replica.Write, read *merge.Edit, sent *[]byte) error {
	if read != nil && (w.If == nil || read.IsPartial) {
		own := *editOf(w)
		read.ID, read.RetryAge, w.Edit = own.ID, own.RetryAge, read
	}
	if w.If != nil || !t.isThreeWay() {
		return nil
	}
	switch {
	case read != nil && read.IsMerged && e.core.store.mergedValues.fill(read):
	case sent == nil, read != nil && read.Base.Kind != merge.Missing:
	case read != nil && read.IsMerged && mergedID(t, w.Key, *sent) != read.MergedID:
		return fmt.Errorf("%w (the base is not the value that was read with it)", ErrBadContext)
	default:
		edit := editOf(w)
		edit.Base, edit.IsBaseBorrowed = merge.Value{Bytes: *sent}, true
		return checkValue(w.Key, *sent)
	}
	return nil
}

// applyEdits applies writes at this node. In a three-way table it first merges, fetches, settles or
// waits, if the replica asks for that.
func (e *Engine) applyEdits(ctx context.Context, t *table, ws []replica.Write) ([]replica.Written, error) {
	done, err := e.applyConditional(ctx, t, ws)
	for merges, pauses := 0, 0; err != nil; {
		switch {
		case errors.Is(err, merge.ErrNeedsResult) && merges <= exactAttempts:
			merges++
			e.mergeSiblings(ctx, t, ws, merges <= exactAttempts)
		case errors.Is(err, merge.ErrParentsMissing), errors.Is(err, merge.ErrBaseMissing):
			if done, err = e.applyFetching(ctx, t, ws); !lacksRead(err) {
				continue
			}
			if editOf(&ws[0]).ID != (merge.ID{}) {
				return nil, fmt.Errorf("key %.64q: %w", ws[0].Key, kv.ErrStaleContext)
			}
			ws[0].Edit.IsLenient = true
		case errors.Is(err, merge.ErrMustSettle):
			e.settleBefore(ctx, t, &ws[0])
			editOf(&ws[0]).IsSettled = true
		case errors.Is(err, merge.ErrMustWait):
			pauses++
			e.awaitCollection(ctx, ws, pauses)
		default:
			return nil, err
		}
		if ctx.Err() != nil {
			return nil, fmt.Errorf("prepare the write: %w", ctx.Err())
		}
		done, err = e.applyConditional(ctx, t, ws)
	}
	return done, nil
}

func lacksRead(err error) bool {
	return errors.Is(err, merge.ErrParentsMissing) || errors.Is(err, merge.ErrBaseMissing)
}

// applyFetching tries a write again while it looks for what its client has read: by merging the
// same versions, and then at the members.
func (e *Engine) applyFetching(ctx context.Context, t *table, ws []replica.Write) (done []replica.Written, err error) {
	edit, err := editOf(&ws[0]), merge.ErrBaseMissing
	try := func() bool {
		if edit.IsMerged && edit.Base.Kind == merge.Missing && !e.core.store.mergedValues.fill(edit) {
			e.mergeAgain(ctx, t, ws[0].Key, edit)
		}
		done, err = e.applyBounded(ctx, t, ws)
		return !lacksRead(err)
	}
	if edit.IsMerged && try() {
		return done, err
	}
	e.fetchHistory(ctx, t, ws[0].Key, baseWanted(&ws[0]), func(base *[]byte) bool {
		if base != nil && (!edit.HasRead || edit.Base.Kind == merge.Missing) {
			edit.Base, edit.IsBaseBorrowed = merge.Value{Bytes: *base}, true
		}
		return try()
	})
	return done, err
}

// mergeSiblings gives each write that replaces a key's siblings without having read them the result
// that a read would show. The base is unknown if there is none.
func (e *Engine) mergeSiblings(ctx context.Context, t *table, ws []replica.Write, isExact bool) {
	for i := range ws {
		w := &ws[i]
		if w.Fork != nil || w.Edit != nil && w.Edit.IsPartial {
			continue
		}
		if _, isSole := t.partition(w.Key).sole(w.Key); isSole {
			continue
		}
		var entry Entry
		if r, _ := e.readAvailable(ctx, &entry, t, w.Key, e.core.cfg.AckTimeout); len(r.versions) > 1 {
			entry.Value = e.storedResult(ctx, t, r.versions, &entry)
			own, edit := *editOf(w), e.core.editOfRead(t, r, &entry)
			edit.ID, edit.RetryAge, edit.HasWaited = own.ID, own.RetryAge, own.HasWaited
			edit.IsBlind, edit.IsExact, edit.IsSettled = true, isExact, true
			if *w.Edit = edit; !isExact && w.If == nil {
				w.Context = contextOf(r.seen)
			}
		}
	}
}

// settleBefore writes a key's result back, as an edit that changes nothing. It does nothing if there is
// no result. The write that asked for it is applied in any case, and waits for the acknowledgements.
func (e *Engine) settleBefore(ctx context.Context, t *table, next *replica.Write) {
	var entry Entry
	key := next.Key
	r := e.readMerged(ctx, &entry, t, key, true)
	entry.Value = e.storedResult(ctx, t, r.versions, &entry)
	if !isDecided(entry) || len(r.versions) == 0 || len(entry.Value) > MaxValueBytes {
		return
	}
	edit := e.core.editOfRead(t, r, &entry)
	edit.IsSettlement, edit.IsSettled, edit.HasWaited = true, true, true
	w := replica.Write{Key: key, Value: entry.Value, Delete: !entry.Exists(), Ends: instantAt(entry.Expires), Anew: true, Context: contextOf(r.seen), Edit: &edit}
	w.Settles, w.EditTime = true, next.EditTime
	if _, err := e.applyBounded(ctx, t, []replica.Write{w}); err == nil && entry.Conflict != "" {
		e.endConflicts(t, Settled, entry.Conflict)
	}
}

// awaitCollection pauses a write whose key's history is growing faster than it is collected. After
// the last pause the write is applied anyway.
func (e *Engine) awaitCollection(ctx context.Context, ws []replica.Write, pauses int) {
	for i := 0; pauses >= collectionPauses && i < len(ws); i++ {
		editOf(&ws[i]).HasWaited = true
	}
	e.post(collectionAwaited{})
	wait.Sleep(ctx, collectionPause)
}

// editRefusal converts the final errors of package merge into the client's, and returns nil for any
// other error.
func editRefusal(key string, err error) error {
	switch {
	case errors.Is(err, merge.ErrUndecidable):
		return errUndecidable
	case errors.Is(err, merge.ErrFull):
		return fmt.Errorf("key %.64q: %w", key, errHistoryFull)
	case errors.Is(err, merge.ErrNeedsResult):
		return &reword.Error{Text: fmt.Sprintf("key %.64q keeps getting new siblings: nothing was written, try again", key), As: []error{err, errHasSiblings, ErrOverloaded}}
	}
	return nil
}
