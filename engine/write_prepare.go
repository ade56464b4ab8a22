package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/kv"
)

// The preparation of writes that a replica cannot commit yet; see the overview in write_request.go.
//
// The replica of a three-way table names the obstacle with an error of package merge. The write may need the
// result of the key's siblings, something that its client has read, a settlement of the key, or the collection of
// its history. What can be done about that depends on the caller.

// obstaclePolicy says what a request does about an obstacle.
type obstaclePolicy int

const (
	// removeObstacles is for a caller on its own goroutine. It merges, fetches, settles or waits, and then
	// tries again.
	removeObstacles obstaclePolicy = iota
	// waiveObstacles is for the home node, whose step can neither run a handler nor wait. The requester has
	// merged the siblings beforehand (edit_home.go).
	waiveObstacles
	// answerLater is for a device, which repeats its writes anyway, and whose other writes must not be
	// delayed. The key is settled at once, and anything else is only set in motion.
	answerLater
	// rerunBatch is for Redis commands, whose results depend on what they have read.
	rerunBatch
)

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
	errHistoryFull = fmt.Errorf("%w: %w: nothing was written; bring the absent members back, or see 'kvnode cluster health'", kv.ErrOverloaded, merge.ErrFull)
	errReadAhead   = reword.As("stale context: the version that was read has not arrived at this node: "+
		"try again, or at the node of the read; after a crash, that can take a minute", kv.ErrStaleContext)
	errReadLost = reword.As("stale context: what was read has been replaced, and this write cannot be merged without it: "+
		"read the key again, or use save", kv.ErrStaleContext)
)

// preparation counts what has been done for a request under the policy removeObstacles.
type preparation struct{ merges, pauses, searches int }

// maxSearches allows for one search whose answers bring a new gap.
const maxSearches = 2

// applyPrepared applies writes at this node under the policy removeObstacles.
func (e *Engine) applyPrepared(ctx context.Context, r writeRequest, ws []replica.Write) ([]replica.Written, error) {
	var p preparation
	for {
		done, err := e.applyAfterSettlements(ctx, r, ws)
		if lacksRead(err) {
			done, err = e.applyFetching(ctx, r, ws, err)
		}
		if err == nil {
			return done, nil
		}
		if err := e.removeObstacle(ctx, r.table, ws, &p, err); err != nil {
			return nil, err
		}
		if ctx.Err() != nil {
			return nil, fmt.Errorf("prepare the write: %w", ctx.Err())
		}
	}
}

// removeObstacle deals with the error of an attempt. It returns nil if the next attempt may succeed.
func (e *Engine) removeObstacle(ctx context.Context, t *table, ws []replica.Write, p *preparation, err error) error {
	w := &ws[0] // a batch has no contexts, and so meets only the first two obstacles
	switch {
	case errors.Is(err, merge.ErrNeedsResult) && p.merges <= exactAttempts:
		p.merges++
		e.mergeSiblings(ctx, t, ws, p.merges <= exactAttempts)
	case errors.Is(err, merge.ErrMustWait):
		p.pauses++
		e.awaitCollection(ctx, ws, p.pauses)
	case errors.Is(err, merge.ErrMustSettle):
		e.settleBefore(ctx, t, w)
		editOf(w).Waived |= merge.Unsettled
	case errors.Is(err, errUndecidable) && len(ws) == 1 && p.searches < maxSearches:
		p.searches++
		if !e.searchAttempts(ctx, t, w) && (p.searches == maxSearches || ctx.Err() != nil) {
			return err
		}
	case lacksRead(err):
		return e.shared.waiveMissingRead(t, w, err)
	case errors.Is(err, merge.ErrUnmergeable) && e.mayGetResult(ctx, t, w.Key):
		// Readers would get only one of the siblings from now on, and the next put would discard the others.
		return staleContext(w, err)
	case errors.Is(err, merge.ErrUnmergeable):
		w.Edit.MustMerge = false // the key is unresolved anyway
	default:
		return err
	}
	return nil
}

// waiveMissingRead deals with a write of which no member has supplied what its client has read. A client with an
// idempotency key knows how to send the base. Any other may be older than that possibility, so its write is stored
// if it can be merged: now, or once its parent has arrived from the other side of a network split.
func (sh *sharedState) waiveMissingRead(t *table, w *replica.Write, err error) error {
	isAhead := errors.Is(err, merge.ErrParentsMissing) && sh.awaitsParent(t, w)
	switch {
	case isAhead && lacksMergedBase(t, w):
		// A client has read a merged value on the other side. No version has that value, so it would not arrive with the
		// parents, and the key would fail permanently.
		return fmt.Errorf("key %.64q: %w", w.Key, errReadAhead)
	case w.Edit.ID == merge.ID{}:
		w.Edit.Waived |= merge.MissingRead
		w.Edit.MustMerge = !isAhead
		isOfStranger := func(d clock.Dot) bool { return sh.store.catalogue.entry(d.Actor).IsEmpty() }
		if errors.Is(err, merge.ErrParentsMissing) && slices.ContainsFunc(parentsOfWrite(w), isOfStranger) {
			// They may be those of another cluster with the same secret.
			return sh.noteImport(t, w.Key, "")
		}
		return nil
	case isAhead:
		return fmt.Errorf("key %.64q: %w", w.Key, errReadAhead)
	}
	return staleContext(w, err)
}

// lacksMergedBase reports whether a merge would need a base of the write that is not the value of its only parent, and that
// neither its client nor a member has supplied.
func lacksMergedBase(t *table, w *replica.Write) bool {
	e := w.Edit
	if isHiddenDelete := w.Delete && t.options.Deletes != kv.VisibleDeletes; isHiddenDelete { // it loses without a merge
		return false
	}
	if e.Read == merge.NoRead { // the context is an ordinary token
		return len(parentsOfWrite(w)) > 1 && !e.IsBaseBorrowed
	}
	return e.Base.Kind == merge.Unknown || e.IsMerged && e.Base.Kind == merge.Missing
}

// staleContext refuses a write that cannot be merged. It asks for the base only if that would help.
func staleContext(w *replica.Write, cause error) error {
	hasSentBase := w.Edit.IsBaseBorrowed && w.Edit.Base.Kind == merge.Present
	if hasSentBase || w.Edit.Base.Kind == merge.Unknown || errors.Is(cause, merge.ErrParentsMissing) {
		return fmt.Errorf("key %.64q: %w", w.Key, errReadLost)
	}
	return fmt.Errorf("key %.64q: %w", w.Key, kv.ErrStaleContext)
}

// applyOrPostpone applies one write under the policy answerLater.
func (e *Engine) applyOrPostpone(ctx context.Context, r writeRequest, ws []replica.Write, guard writeGuard) ([]replica.Written, error) {
	t, w := r.table, &ws[0]
	done, err := e.attemptAfterTrial(ctx, r, ws, guard)
	if errors.Is(err, merge.ErrMustSettle) {
		e.settleBefore(ctx, t, w)
		w.Edit.Waived |= merge.Unsettled
		done, err = e.attemptAfterTrial(ctx, r, ws, guard)
	}
	switch {
	case errors.Is(err, merge.ErrParentsMissing):
		e.enqueue(newHistoryFetch(t, w.Key, wantedBase{}))
		return nil, errParentsAwaited
	case errors.Is(err, merge.ErrMustWait):
		e.enqueue(collectionAwaited{})
	case errors.Is(err, kv.ErrTooManySiblings) && e.canBeSettled(ctx, t, w.Key):
		return nil, errKeyBusy
	}
	return done, err
}

// finalWritesLocked returns the writes that a request commits.
func (sh *sharedState) finalWritesLocked(r *writeRequest, ws []replica.Write) []replica.Write {
	if r.keepsExpiry {
		sh.keepExpiryLocked(r.table, &ws[0])
	}
	if r.policy == waiveObstacles { // a put or delete reaches a Redis table through its home node
		return sh.asRedisCommandsLocked(r.table, ws)
	}
	return ws
}

// withoutObstacles makes a replica accept writes that it would otherwise ask to wait. It also recognizes
// settlements, which a request to the home node does not mark.
func withoutObstacles(ws []replica.Write) {
	for i := range ws {
		edit := merge.Edit{}
		if ws[i].Edit != nil {
			edit = *ws[i].Edit // the requester may be this node, and use its copy again
		}
		edit.Waived = merge.AllObstacles
		ws[i].Edit, ws[i].Settles = &edit, writesBack(&ws[i], &edit)
	}
}

// writesBack reports whether a write replaces siblings with the result that its requester has read.
func writesBack(w *replica.Write, e *merge.Edit) bool {
	if e.Read == merge.NoRead || len(e.Parents) < 2 {
		return false
	}
	if w.Delete {
		return e.Base.Kind == merge.Absent
	}
	return e.Base.Kind == merge.Present && bytes.Equal(w.Value, e.Base.Bytes)
}

// refusal converts a replica's error into that of the request.
func (r *writeRequest) refusal(key string, err error) error {
	if r.policy == rerunBatch && !errors.Is(err, merge.ErrFull) {
		return errStaleBatch // a sibling has arrived, or the table has just got its mode
	}
	return refusal(key, err)
}

// refusal converts a replica's error into the client's. That still matches the obstacles of package merge.
func refusal(key string, err error) error {
	switch {
	case errors.Is(err, merge.ErrUndecidable):
		return errUndecidable
	case errors.Is(err, merge.ErrFull):
		return fmt.Errorf("key %.64q: %w", key, errHistoryFull)
	case errors.Is(err, merge.ErrNeedsResult):
		return &reword.Error{Text: fmt.Sprintf("key %.64q keeps getting new siblings: nothing was written, try again", key), As: []error{err, errHasSiblings, kv.ErrOverloaded}}
	case errors.Is(err, replica.ErrContextAhead):
		return fmt.Errorf("%w (it names mutations of this node that were never made)", kv.ErrBadContext)
	case errors.Is(err, kv.ErrConflict):
		return fmt.Errorf("key %.64q: %w: read it again", key, err)
	}
	return fmt.Errorf("key %.64q: %w", key, err)
}

// applyAfterSettlements is attempt for a caller that can wait for a settlement which must precede its writes;
// see settling.
func (e *Engine) applyAfterSettlements(ctx context.Context, r writeRequest, ws []replica.Write) ([]replica.Written, error) {
	for {
		var first *settlement
		done, err := e.attemptAfterTrial(ctx, r, ws, func() error {
			first = e.settling.before(r.table.name, ws)
			if first != nil {
				return errBusy
			}
			return nil
		})
		if first == nil {
			return done, err
		}
		if err := first.await(ctx); err != nil {
			return nil, err
		}
	}
}

func lacksRead(err error) bool {
	return errors.Is(err, merge.ErrParentsMissing) || errors.Is(err, merge.ErrBaseMissing)
}

// applyFetching tries a write again while it looks for what its client has read: by merging the
// same versions, and then at the members. obstacle is the error of the last attempt, which remains if nobody answers.
func (e *Engine) applyFetching(ctx context.Context, r writeRequest, ws []replica.Write, obstacle error) (done []replica.Written, err error) {
	t, edit := r.table, editOf(&ws[0])
	err = obstacle
	try := func() bool {
		if edit.IsMerged && !e.shared.store.mergedValues.fill(t.partition(ws[0].Key), edit) {
			e.mergeAgain(ctx, t, ws[0].Key, edit)
		}
		done, err = e.applyAfterSettlements(ctx, r, ws)
		return !lacksRead(err)
	}
	if edit.IsMerged && try() {
		return done, err
	}
	e.fetchHistory(ctx, t, ws[0].Key, baseWanted(&ws[0]), func(base *[]byte) bool {
		needsBase := edit.Read == merge.NoRead || edit.Base.Kind == merge.Missing
		if base != nil && needsBase {
			edit.Base, edit.IsBaseBorrowed = merge.Value{Bytes: *base}, true
			edit.IsBaseFetched = true
		}
		return try()
	})
	return done, err
}

// mergeSiblings gives each write that replaces a key's siblings without having read them the result
// that a read would show. The base is unknown if there is none. Unless isExact is set, siblings that arrive
// after that read remain.
func (e *Engine) mergeSiblings(ctx context.Context, t *table, ws []replica.Write, isExact bool) {
	for i := range ws {
		w := &ws[i]
		isPartial := w.Edit != nil && w.Edit.Read == merge.PartialRead
		if _, isSole := t.partition(w.Key).sole(w.Key); isSole || isPartial || w.Fork != nil {
			continue
		}
		var entry kv.Entry
		r, _ := e.readAvailable(ctx, &entry, t, w.Key, e.shared.cfg.AckTimeout)
		if len(r.versions) < 2 {
			continue
		}
		entry.Value = e.storedResult(ctx, t, r.versions, &entry)
		own, edit := editOf(w), e.shared.editOfRead(t, r, &entry)
		edit.Attempt, edit.Writer = own.Attempt, merge.BlindClient
		edit.Mark = own.Mark
		edit.PutsBack, edit.ReadHash = own.PutsBack, own.ReadHash
		edit.Waived = own.Waived&merge.Uncollected | merge.Unsettled // the write itself settles the key
		switch {
		case isExact:
			edit.Read = merge.ExactRead
		case w.If == nil:
			w.Context = contextOf(r.seen)
		}
		*own = edit
	}
}

// settleBefore writes a key's result back, as an edit that changes nothing. It does nothing if there is
// no result. The write that asked for it is applied in any case, and waits for the acknowledgements.
func (e *Engine) settleBefore(ctx context.Context, t *table, next *replica.Write) {
	var entry kv.Entry
	r := e.readMerged(ctx, &entry, t, next.Key, true)
	e.settleRead(ctx, t, next, r, &entry)
}

// settleRead is settleBefore for a caller that has read the key.
func (e *Engine) settleRead(ctx context.Context, t *table, next *replica.Write, r seenKey, entry *kv.Entry) {
	key := next.Key
	entry.Value = e.storedResult(ctx, t, r.versions, entry)
	if !isDecided(*entry) || len(r.versions) == 0 || len(entry.Value) > kv.MaxValueBytes {
		return
	}
	edit := e.shared.editOfRead(t, r, entry)
	edit.Writer, edit.Waived = merge.Settler, merge.Unsettled|merge.Uncollected
	edit.Overlaps = e.shared.overlapsToKeep(t, r.versions, entry)
	w := replica.Write{
		Key: key, Value: entry.Value, Delete: !entry.Exists(), Ends: instantAt(entry.Expires), IsForced: true, IsErasure: next.IsErasure,
		Context: contextOf(r.seen), Edit: &edit, Settles: true, BaseCreated: e.shared.creationOfRead(t, key, r.versions),
	}
	if writer := editOf(next).Writer; writer == merge.Saver || writer == merge.Device {
		w.Author = e.shared.metadataOfOtherSide(r.versions, next.Edit.Parents)
	}
	_, err := e.applyAfterSettlements(ctx, writeRequest{table: t, level: uncheckedLevel}, []replica.Write{w})
	if err == nil && entry.Conflict != "" {
		e.endConflicts(t, kv.Settled, entry.Conflict)
	}
}

// canBeSettled reports whether a key's siblings have a result, or are about to get one.
func (e *Engine) canBeSettled(ctx context.Context, t *table, key string) bool {
	entry := e.readNow(ctx, t, key)
	return isDecided(entry) || entry.State == kv.Unavailable
}

// mayGetResult is canBeSettled, but also for a key that only waits for its handler to be activated again.
func (e *Engine) mayGetResult(ctx context.Context, t *table, key string) bool {
	entry := e.readNow(ctx, t, key)
	return isDecided(entry) || slices.Contains([]kv.State{kv.Unavailable, kv.Disabled, kv.Quarantined}, entry.State)
}

// awaitCollection pauses a write whose key's history is growing faster than it is collected. After
// the last pause the write is applied anyway.
func (e *Engine) awaitCollection(ctx context.Context, ws []replica.Write, pauses int) {
	for i := 0; pauses >= collectionPauses && i < len(ws); i++ {
		editOf(&ws[i]).Waived |= merge.Uncollected
	}
	e.post(collectionAwaited{})
	wait.Sleep(ctx, collectionPause)
}
