package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/kv"
)

// replayHere is replayOne at a node, which has the records of the open conflicts of three-way tables.
// Those also give the calls that the journal lacks, or that came after one that failed.
func (sh *sharedState) replayHere(ctx context.Context, loaded LoadedHandler, entry kv.Conflict) (_ view, ok bool) {
	t, err := sh.store.table(entry.Table)
	if err != nil || !t.isThreeWay() {
		return replayOne(ctx, loaded, entry)
	}
	job, _ := sh.job(t, entry.Key, t.siblings(entry.Key))
	if job.conflict() != entry.ID || len(job.versions) < 2 || t.isWhole() && !sh.needsRedisHandler(t, entry.Key, job.versions) {
		return replayOne(ctx, loaded, entry)
	}
	job.handler.Plugin = entry.Plugin
	v, err := job.runPlan(ctx, loaded)
	switch {
	case errors.Is(err, errHistoryMissing):
		return replayOne(ctx, loaded, entry)
	case err != nil:
		return t.orMerged(replayed(job.versions, Verdict{}, err), job.versions), true
	}
	return v, true
}

// replayCalls repeats the recorded calls of a plan.
func replayCalls(ctx context.Context, loaded LoadedHandler, entry kv.Conflict) (_ view, ok bool) {
	r := callReplay{hidesDeletes: entry.Type == ""}
	for _, call := range entry.Calls {
		if len(call.Versions) != 2 {
			return view{}, false
		}
		r.hidesDeletes = r.hidesDeletes && !call.Versions[0].Deleted && !call.Versions[1].Deleted
	}
	var verdict Verdict
	var err error
	var fuel uint64
	for _, call := range entry.Calls {
		verdict, err = r.run(ctx, loaded, entry.Key, call)
		if fuel += verdict.Fuel; err != nil || !isMerge(string(verdict.Kind)) {
			break
		}
	}
	verdict.Fuel = fuel
	v := replayed(recordedVersions(entry.Versions), verdict, err)
	if v.state == kv.Resolved && hasUnrecordedCalls(entry) {
		v.value, v.reason = nil, fmt.Sprintf("the result is unknown, because the recorded merge stopped at call %d", entry.NumCalls)
	}
	return v, true
}

// isMerge reports whether a plan continues after a call with this verdict.
func isMerge(verdict string) bool {
	return verdict == string(kv.VerdictValue) || verdict == string(kv.VerdictDelete)
}

// hasUnrecordedCalls reports whether the recorded merge may have stopped before its last call, which
// would have been the first to include all siblings.
func hasUnrecordedCalls(entry kv.Conflict) bool {
	isLeftOut := func(v kv.Version) bool {
		return !slices.ContainsFunc(entry.Calls, func(c kv.MergeCall) bool { return c.Versions[0].Dot == v.Dot || c.Versions[1].Dot == v.Dot })
	}
	return entry.Outcome().State != kv.Resolved && slices.ContainsFunc(entry.Versions, isLeftOut)
}

// callReplay passes the results of repeated calls on to the calls that had the recorded results.
type callReplay struct {
	// pending are the results that no later call has used yet. There are several only while the base of
	// a run is being computed.
	pending []replayedResult
	// hidesDeletes is assumed unless some call has got a delete.
	hidesDeletes bool
}

type replayedResult struct {
	recorded kv.Version
	now      replica.Version
}

// run repeats one call.
func (r *callReplay) run(ctx context.Context, loaded LoadedHandler, key string, call kv.MergeCall) (verdict Verdict, err error) {
	sides := []replica.Version{r.take(call.Versions[0]), r.take(call.Versions[1])}
	c := mergeCall{base: replica.Version{Deleted: true}}
	if call.Base != nil {
		c.base = r.take(*call.Base)
	}
	newer := sides[1]
	switch {
	case sides[0].Deleted && sides[1].Deleted:
		verdict.Kind = kv.VerdictDelete
	case r.hidesDeletes && (sides[0].Deleted || sides[1].Deleted):
		verdict = Verdict{Kind: kv.VerdictValue, Value: slices.Concat(sides[0].Value, sides[1].Value)} // one of them is empty
	default:
		loaded = withStamps(loaded, fieldstamp.List(call.Stamps), call.Edit)
		verdict, err = runHandler(ctx, loaded, key, sides, c.origin().given(), c.origin().isNew)
	}
	if newer.Value, newer.Deleted = nil, verdict.Kind == kv.VerdictDelete; !newer.Deleted {
		newer.Value = verdict.Value
	}
	was := kv.Version{Dot: call.Versions[1].Dot, Value: call.Value, Deleted: call.Verdict == string(kv.VerdictDelete)}
	r.pending = append(r.pending, replayedResult{recorded: was, now: newer})
	return verdict, err
}

// take returns an input of a call: the new result if it was the result of an earlier call, and
// otherwise the recorded version.
func (r *callReplay) take(v kv.Version) replica.Version {
	for i, p := range slices.Backward(r.pending) {
		if p.recorded.Dot == v.Dot && p.recorded.Deleted == v.Deleted && bytes.Equal(p.recorded.Value, v.Value) {
			r.pending = slices.Delete(r.pending, i, i+1)
			return p.now
		}
	}
	return recordedVersion(v)
}
