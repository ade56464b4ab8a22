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
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/features/schema"
	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/kv"
)

// Trial merges.
//
// A valid value can still break its key when it is merged with the versions that its client has not read. So the
// node merges them before it commits, in two cases:
//
//   - An end user's write must not make the handler fail on a key on which it has not failed so far. Nor may
//     its result be larger than the key's users can write.
//   - A write whose base is only its client's word must not give a result that breaks the schema. With the base
//     0.5, a client could otherwise subtract a fraction from a sum of integers.
//
// A handler cannot run under a lock. The write's guard therefore takes a preview of the conflict, and ends the
// attempt. The writer runs the handler and tries again, and the guard applies the outcome if the key is unchanged.
// A write that leaves no conflict passes at its first attempt.
//
// A trial knows only this node's versions. Writes that different nodes accept at once can still break a key.

const (
	// maxTrials bounds the trials of one write. The last outcome applies even if the key has changed again, or
	// nobody could write a busy key.
	maxTrials = 4
	// fuelPerNanosecond converts a handler's work to processor time. A clock would also count the work of others.
	fuelPerNanosecond = 2

	adviceAfterTrial = "discard this write, read the key again, and edit that value"
)

var errNeedsTrial = errors.New("the write must first be merged on trial")

// trial is the state of one write's trial merges.
type trial struct {
	engine  *Engine
	t       *table
	user    string
	checker valueChecker

	// preview is the conflict that the write would leave if the key has the versions with these dots.
	preview replica.Preview
	dots    []clock.Dot
	numRuns int
	refusal error // of the last run
}

// trialOf returns nil for writes that need no trial, whatever their keys contain.
func (e *Engine) trialOf(ctx context.Context, r *writeRequest, ws []replica.Write) *trial {
	t, w := r.table, &ws[0]
	mayBreakSchema := t.schema.HasRules() && w.Edit.HasSentBase() && !w.Edit.MatchesHash
	mayLeaveSiblings := w.Context != nil || w.If != nil && w.Edit != nil
	isDistrusted := r.endUser != nil || mayBreakSchema
	if !isDistrusted || !mayLeaveSiblings || w.Fork != nil {
		return nil
	}
	if handler, ok := e.shared.store.handler(t); !ok || handler.Disabled {
		return nil
	}
	return &trial{engine: e, t: t, user: r.user, checker: e.shared.checkerOf(ctx, t)}
}

// attemptAfterTrial is attempt for a write that may need a trial merge or an examination.
func (e *Engine) attemptAfterTrial(ctx context.Context, r writeRequest, ws []replica.Write, guard writeGuard) ([]replica.Written, error) {
	if err := e.loadForWrites(ctx, r.table, ws); err != nil {
		return nil, err
	}
	if err := e.shared.noteLostRead(r.table, &ws[0]); err != nil {
		return nil, err
	}
	isExamined := r.needsExamination(ws)
	if e.shared.mayRepeatLostRead(&r, &ws[0]) {
		ofCaller, sent := guard, ws[0] // an examination replaces the write
		guard = func() error { return cmp.Or(ofCaller(), r.table.checkLostReadLocked(&sent, isExamined)) }
	}
	if isExamined {
		return e.attemptExamined(ctx, r, ws, guard)
	}
	e.showToShadow(ctx, r, ws)
	e.prepareNotes(ctx, r.table, ws)
	tr := e.trialOf(ctx, &r, ws)
	if !isEditOfDocument(r.table, ws) {
		return e.attemptWithTrial(ctx, r, ws, guard, tr)
	}
	var done []replica.Written
	var err error
	if e.isBusyDocument(r.table, &ws[0]) {
		done, err = e.attemptAtBusyDocument(ctx, r, ws, guard, tr)
	} else {
		done, err = e.attemptWithTrial(ctx, r, ws, guard, tr)
	}
	if err == nil && done[0].New {
		e.noteSiblings(r.table, ws[0].Key, len(done[0].Versions)-1)
	}
	return done, err
}

// attemptWithTrial is attempt for a write that has its notes. tr may be nil.
func (e *Engine) attemptWithTrial(ctx context.Context, r writeRequest, ws []replica.Write, guard writeGuard, tr *trial) ([]replica.Written, error) {
	if tr == nil {
		return e.attempt(ctx, r, ws, guard, nil)
	}
	guardAndTrial := func() error {
		if err := guard(); err != nil {
			return err
		}
		// No handler may see an erased value.
		if err := e.shared.checkErasedLocked(r.table, r.table.partition(ws[0].Key), &ws[0]); err != nil {
			return err
		}
		return tr.checkLocked(ws[0])
	}
	done, err := e.attempt(ctx, r, ws, guardAndTrial, nil)
	if !errors.Is(err, errNeedsTrial) {
		return done, err
	}
	// The turn lasts until the commit, so that a user's concurrent writes cannot outdate each other's trials.
	endTurn, err := tr.checker.takeTurn(ctx)
	if err != nil {
		return nil, err
	}
	defer endTurn()
	for {
		tr.run(ctx, &ws[0])
		if done, err = e.attempt(ctx, r, ws, guardAndTrial, nil); !errors.Is(err, errNeedsTrial) {
			return done, err
		}
	}
}

// tryBeforeForwarding makes the trial of a conditional write, since its home node cannot run a handler.
func (e *Engine) tryBeforeForwarding(ctx context.Context, t *table, ws []replica.Write) (err error) {
	tr := e.trialOf(ctx, new(requestOf(ctx, t, uncheckedLevel)), ws)
	if tr == nil {
		return nil
	}
	forwarded := []replica.Write{ws[0]}
	withoutObstacles(forwarded)
	t.partition(ws[0].Key).update(func(*replica.Replica) { err = tr.checkLocked(forwarded[0]) })
	if !errors.Is(err, errNeedsTrial) {
		return err
	}
	endTurn, err := tr.checker.takeTurn(ctx)
	if err != nil {
		return err
	}
	defer endTurn()
	tr.run(ctx, &forwarded[0])
	return tr.refusal
}

// checkLocked returns the outcome of the last run, or errNeedsTrial.
func (tr *trial) checkLocked(w replica.Write) error {
	var dots []clock.Dot
	for _, v := range tr.t.partition(w.Key).rep.Get(w.Key) {
		dots = append(dots, v.Dot)
	}
	if tr.numRuns > 0 && slices.Equal(dots, tr.dots) {
		return tr.refusal
	}
	preview, leavesConflict := tr.engine.shared.previewLocked(tr.t, w)
	switch {
	case !leavesConflict:
		return nil
	case tr.numRuns == maxTrials:
		return tr.refusal
	}
	tr.preview, tr.dots = preview, dots
	return errNeedsTrial
}

// previewLocked returns the conflict that a write would leave if it were committed now.
func (sh *sharedState) previewLocked(t *table, w replica.Write) (_ replica.Preview, leavesConflict bool) {
	w.Now, w.Time, w.Visible = sh.stamp(), sh.time(), t.options.Deletes == kv.VisibleDeletes
	return t.partition(w.Key).rep.Preview(w)
}

// run merges the preview, and keeps the outcome for checkLocked.
func (tr *trial) run(ctx context.Context, w *replica.Write) {
	tr.numRuns++
	tr.refusal = tr.examine(ctx, w)
}

func (tr *trial) examine(ctx context.Context, w *replica.Write) error {
	checksRules := tr.t.schema.HasRules() && tr.isBaseClaimed(w)
	job := tr.job(w.Key)
	isNeeded := checksRules || tr.checker.endUser != nil
	if !isNeeded || len(job.versions) < 2 {
		return nil
	}
	v, err := tr.engine.shared.loader.run(ctx, job)
	trap, isTrap := asTrap(err)
	if isTrap {
		v.fuel += trap.Fuel
	}
	tr.checker.charge(time.Duration(v.fuel / fuelPerNanosecond))
	switch {
	case isTrap && tr.mayQuarantine():
		return nil
	case isTrap:
		return tr.refuseFailure(ctx, writecheck.TrapEvent, job, trap.Reason)
	case errors.Is(err, kv.ErrOverloaded), err != nil && ctx.Err() != nil:
		return err // a client could bring these about to avoid its trial
	case v.state == kv.Failed:
		return tr.refuseFailure(ctx, writecheck.FailureEvent, job, v.reason)
	case v.state == kv.Resolved && !v.absent:
		return tr.checker.checkMerged(ctx, w.Key, v.value, checksRules, func() kv.Entry { return tr.engine.readNow(ctx, tr.t, w.Key) })
	}
	// The handler has deleted the key or left it to a person, or this node cannot run it and so cannot tell.
	return nil
}

// isBaseClaimed reports whether a write counts by a base that this node does not have. An end user could forge a base
// with the hash that is in the context.
func (tr *trial) isBaseClaimed(w *replica.Write) bool {
	if !tr.preview.UsesSentBase {
		return false
	}
	base := w.Edit.Base.Bytes
	merged, isKnown := tr.engine.shared.store.mergedValues.get(tr.t.partition(w.Key), mergedID(tr.t, w.Key, base))
	if isKnown && bytes.Equal(merged, base) {
		return false
	}
	return !slices.ContainsFunc(tr.preview.Kept, func(v replica.Version) bool { return !v.Deleted && bytes.Equal(v.Value, base) })
}

// job returns the run of the handler on the preview. It is a shadow's, so that its result is not cached.
func (tr *trial) job(key string) Job {
	sh, t := tr.engine.shared, tr.t
	job := Job{
		shared: sh, t: t, key: key, versions: t.shown(tr.preview.Versions), previewed: tr.preview.Plan,
		isShadow: true, rules: sh.planRules(t),
	}
	job.handler, _ = sh.store.handler(t)
	if job.previewed == nil && len(job.versions) > 1 {
		job.origin = originOf(job.versions)
		job.versions = collapse(job.versions)
	}
	return job
}

// mayQuarantine reports whether a write is stored although the handler traps on it. A trap is the handler's fault,
// and the restart tells the operator of it. But the quarantine must not hide the version of another user.
func (tr *trial) mayQuarantine() bool {
	sh := tr.engine.shared
	isOfAnother := func(v replica.Version) bool { return sh.userOf(v.ForMerge()) != tr.user }
	return !slices.ContainsFunc(tr.preview.Kept, isOfAnother) && sh.store.hasRoomForQuarantine(tr.user)
}

// refuseFailure refuses an end user's write on which the handler has failed, unless it fails without that write too.
func (tr *trial) refuseFailure(ctx context.Context, kind EventKind, job Job, reason string) error {
	if tr.checker.endUser == nil {
		return nil
	}
	if state := tr.engine.readNow(ctx, tr.t, job.key).State; state == kv.Failed || state == kv.Quarantined {
		return nil
	}
	tr.engine.shared.reportRefused(kind, tr.t, job.handler, job.key, reason)
	return errUnmergeable(job.key, reason)
}

func errUnmergeable(key, reason string) error {
	return fmt.Errorf("%w for key %.64q: the table's handler cannot merge this write with the key's other edits (%.200s): "+
		"send it again if the plugin gets corrected, or %s",
		kv.ErrInvalidValue, key, reason, adviceAfterTrial)
}

// checkMerged refuses a result that is too large, not readable or, with checksRules, that breaks the schema.
func (c valueChecker) checkMerged(ctx context.Context, key string, result []byte, checksRules bool, read func() kv.Entry) error {
	shown := func() ([]byte, bool) {
		entry := read()
		return entry.Value, entry.Exists()
	}
	if err := c.checkMergedSize(key, len(result), read); err != nil {
		return err
	}
	rules := c.schema
	if rules.HasRules() && !checksRules {
		rules = schema.New(kv.AnyJSON)
	}
	reserved, err := c.reserve(ctx, rules, result)
	if err != nil {
		return err
	}
	defer c.memory.Release(reserved)
	if err := rules.CheckMerged(result, shown, c.forValue(ctx, result).options()); err != nil {
		return fmt.Errorf("%w for key %.64q: after a merge of this write with the key's other edits, %w: %s", kv.ErrInvalidValue, key, err, adviceAfterTrial)
	}
	return nil
}

// checkMergedSize keeps two saves of 600 kB from one read from leaving a value that a browser could not save again.
func (c valueChecker) checkMergedSize(key string, size int, read func() kv.Entry) error {
	limits, isLimited := c.endUser.(caller.MergeLimiter)
	if !isLimited || size <= limits.MaxMergedBytes(c.table, 0) {
		return nil
	}
	if limit := limits.MaxMergedBytes(c.table, len(read().Value)); size > limit {
		return reword.As(fmt.Sprintf("value too large: after a merge with its other edits, key %.64q would have %d bytes, and may have %d (value_bytes): "+
			"make this edit smaller, or shorten the key's value first", key, size, limit), kv.ErrValueTooLarge)
	}
	return nil
}
