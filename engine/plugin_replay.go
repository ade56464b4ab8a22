package engine

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/internal/base/reword"
	journallog "github.com/kvnode/kvnode/internal/features/journal"
	"github.com/kvnode/kvnode/internal/features/redis/value"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// Replay runs a module on conflicts from this node's journal, open or not, and reports what would
// change. It has no side effects. Conflicts whose versions this node does not know are skipped. In a
// three-way table, an open conflict is merged again from its records, and another as in [ReplayOn].
// The module gets q.HandlerConfig, or else the configuration that it would get if it were activated now.
// Errors: ErrNoConflict, ErrNoTable, ErrNoPlugin, ErrNoHandler, ErrBadOption, ErrNotReady.
func (e *Engine) Replay(ctx context.Context, q kv.ReplayQuery) ([]kv.Replayed, error) {
	if err := e.AwaitReady(ctx); err != nil {
		return nil, err
	}
	chosen, err := e.replayable(q)
	if err := cmp.Or(err, tablerules.CheckHandlerConfig(q.HandlerConfig)); err != nil {
		return nil, err
	}
	if q.Plugin != "" {
		if _, err := e.shared.store.findPlugin(q.Plugin); errors.Is(err, kv.ErrNoPlugin) {
			return e.replayBuiltin(ctx, q, chosen, err)
		}
	}
	out := journallog.Replays{All: []kv.Replayed{}}
	for entry := range chosen {
		loaded, rec, err := e.loadReplayer(ctx, entry.Table, q)
		if err != nil {
			return nil, err
		}
		entry.Plugin, entry.Config = rec.Plugin, rec.Config
		again, err := replayEach(ctx, loaded, []kv.Conflict{entry}, e.shared.cfg.Now, e.shared.replayHere)
		if err != nil {
			return nil, err
		}
		out.Add(again)
	}
	if len(out.All) == 0 && q.ID == "" && asksForConfig(q.HandlerConfig) {
		_, _, err = e.loadReplayer(ctx, q.Table, q) // a bad configuration is refused even without conflicts
	}
	return out.All, err
}

// loadReplayer returns the installed module and the handler record with which a query replays the
// conflicts of a table.
func (e *Engine) loadReplayer(ctx context.Context, table string, q kv.ReplayQuery) (LoadedHandler, catalogue.Handler, error) {
	rec, err := e.shared.store.replayer(table, q.Plugin)
	if err != nil {
		return nil, rec, err
	}
	if rec.Rewriter != e.shared.loader.rewriter() {
		return nil, rec, errRewriter
	}
	if q.HandlerConfig != nil {
		rec.Config = *q.HandlerConfig
		if err := e.shared.loader.checkConfig(ctx, rec); err != nil {
			return nil, rec, err
		}
	}
	loaded, err := e.shared.loader.loadModule(ctx, rec)
	return withRemovals(loaded, rec), rec, err
}

// replayBuiltin replays with a built-in handler that is not installed yet. If there is no such
// handler, it returns the error that the caller passed as none.
func (e *Engine) replayBuiltin(ctx context.Context, q kv.ReplayQuery, chosen iter.Seq[kv.Conflict], none error) ([]kv.Replayed, error) {
	own, ok := e.shared.cfg.Builtin(q.Plugin)
	if !ok {
		return nil, none
	}
	loaded, err := e.shared.loader.resolver.Load(ctx, own.Module, tablerules.InstalledLimits(own.Limits, e.shared.loader.resolver.Defaults()))
	if err != nil {
		return nil, fmt.Errorf("load the built-in handler %s: %w", q.Plugin, err)
	}
	var config string // a recorded one is another plugin's
	if asksForConfig(q.HandlerConfig) {
		config = *q.HandlerConfig
		if err := checkConfigAt(ctx, loaded, config); err != nil {
			return nil, errors.Join(reword.As(fmt.Sprintf("handler configuration for %s: %v", q.Plugin, err), kv.ErrBadOption), loaded.Close())
		}
	}
	out := journallog.Replays{All: []kv.Replayed{}}
	for entry := range chosen {
		entry.Plugin, entry.Config = q.Plugin, config
		again, err := replayEach(ctx, loaded, []kv.Conflict{entry}, e.shared.cfg.Now, e.shared.replayHere)
		if err != nil {
			return nil, errors.Join(err, loaded.Close())
		}
		out.Add(again)
	}
	return out.All, loaded.Close()
}

// replayable is selectConflicts, but refuses those of content tables: a module could reveal their
// references. It reads the values that the listing has left out, one entry at a time.
func (e *Engine) replayable(q kv.ReplayQuery) (iter.Seq[kv.Conflict], error) {
	chosen, err := e.selectConflicts(q)
	if _, isContent := ContentSource(e).Options(q.Table); isContent || slices.ContainsFunc(chosen, hasReference) {
		return nil, kinds.Content.Refuse(kinds.Replay, q.Table)
	}
	return func(yield func(kv.Conflict) bool) {
		for _, entry := range chosen {
			isKnown := true
			if entry.Brief {
				entry, _, isKnown = e.shared.listedEntry(entry.ID, false)
			}
			if isKnown && !hasReference(entry) && !yield(e.shared.withStoredVersions(entry)) {
				return
			}
		}
	}, err
}

// selectConflicts returns the journal entries that a query selects, with their current state.
func (e *Engine) selectConflicts(q kv.ReplayQuery) ([]kv.Conflict, error) {
	if q.ID == "" {
		if _, err := e.shared.store.table(q.Table); err != nil {
			return nil, err
		}
		return e.shared.listed(kv.JournalOptions{Table: q.Table, Limit: q.Limit}), nil
	}
	entry, err := e.shared.findConflict(q.ID)
	if err != nil {
		return nil, err
	}
	e.shared.refreshEntry(&entry)
	return []kv.Conflict{entry}, nil
}

// replayer returns the handler record to replay with: that of plugin, or else the table's active
// one.
func (s *store) replayer(table, plugin string) (catalogue.Handler, error) {
	var active catalogue.Handler
	t, err := s.table(table)
	if err == nil {
		var ok bool
		if active, ok = s.handler(t); !ok {
			err = kv.ErrNoHandler
		}
	}
	if plugin == "" {
		return active, err
	}
	p, err := s.findPlugin(plugin)
	rec := p.Handler(0, 0).WithRemovals(active.RemovalsWin())
	rec.Config = active.Config // as an activation would keep it
	return rec, err
}

// ReplayOn runs a handler on recorded conflicts, and reports what would change. Conflicts with
// fewer than two versions are skipped. One of a Redis table that is not between strings is replayed with
// whole values, as in [kv.MergeWhole]. If the table's handler was not asked, it never counts as changed.
// Of a conflict of a three-way table it repeats the recorded calls, each with the new
// result of the previous one, and skips the conflict if it has none. The handler gets each conflict's
// Config. If it does not accept that, it runs without, and the reason in the result says so. The only
// error is the context's.
func ReplayOn(ctx context.Context, loaded LoadedHandler, conflicts []kv.Conflict, now func() time.Time) ([]kv.Replayed, error) {
	return replayEach(ctx, loaded, conflicts, now, replayOne)
}

// replayFunc runs a handler on one conflict, unless that must be skipped.
type replayFunc func(ctx context.Context, loaded LoadedHandler, entry kv.Conflict) (_ view, ok bool)

func replayEach(ctx context.Context, loaded LoadedHandler, conflicts []kv.Conflict, now func() time.Time, replay replayFunc) ([]kv.Replayed, error) {
	out := []kv.Replayed{}
	for _, entry := range conflicts {
		if err := ctx.Err(); err != nil {
			return nil, fmt.Errorf("replay: %w", err)
		}
		handler, note := replayConfigured(ctx, loaded, entry.Config)
		begin := now()
		again, ok := replay(ctx, handler, entry)
		if !ok {
			continue
		}
		if note != "" {
			again.reason = strings.TrimPrefix(again.reason+"; "+note, "; ")
		}
		r := kv.Replayed{
			ID: entry.ID, Table: entry.Table, Key: entry.Key, Fuel: again.fuel, Took: now().Sub(begin),
			Before: entry.Outcome(),
			After:  kv.Outcome{State: again.state, Verdict: again.verdict, Value: again.value, Reason: again.reason},
		}
		r.Changed = r.Before.Verdict != "" && again.state != kv.Unavailable && !isHypothetical(r.Before, again) && !endsAs(r.Before, r.After)
		if r.Changed && r.Before.State == r.After.State {
			r.Changed = !isOnlyUpgraded(ctx, handler, entry.Key, r.After.Value, r.Before.Value)
		}
		out = append(out, r)
	}
	return out, nil
}

// replayConfigured returns the handler with a configuration, or else without it and with the reason.
func replayConfigured(ctx context.Context, loaded LoadedHandler, config string) (_ LoadedHandler, note string) {
	handler, err := configured(loaded, config)
	if err == nil && config != "" {
		err = checkConfigAt(ctx, loaded, config)
	}
	if err != nil {
		return loaded, validText("replayed without the table's handler configuration: " + err.Error())
	}
	return handler, ""
}

func replayOne(ctx context.Context, loaded LoadedHandler, entry kv.Conflict) (_ view, ok bool) {
	versions := recordedVersions(entry.Inputs())
	switch {
	case len(entry.Calls) > 0 && entry.Type != "":
		return replayWholeCalls(ctx, loaded, entry)
	case len(entry.Calls) > 0:
		return replayCalls(ctx, loaded, entry)
	case len(entry.Versions) < 2, entry.ThreeWay:
		return view{}, false
	case entry.Type != "":
		return replayRedis(ctx, loaded, entry, versions)
	case len(versions) < 2:
		return view{}, false
	}
	verdict, err := runHandler(ctx, loaded, entry.Key, versions, recordedBase(entry.Base), entry.New)
	return replayed(versions, verdict, err), true
}

// replayRedis takes versions in their stored form, or displayed strings. A displayed hash does not say
// which of its fields were written concurrently, and is replayed as a whole.
func replayRedis(ctx context.Context, loaded LoadedHandler, entry kv.Conflict, versions []replica.Version) (_ view, ok bool) {
	base := recordedBase(entry.Base)
	if base != nil && entry.Base.Type.IsCollection() {
		base = nil
	}
	isDisplayedType := func(v kv.Version) bool { return v.Type != "" && v.Type != kv.StringValue }
	if slices.ContainsFunc(entry.Versions, isDisplayedType) || !value.NeedsHandler(redisValues(versions), redisBaseOf(base, entry.New)) {
		return replayAsWhole(ctx, loaded, entry)
	}
	v, err := resolveRedis(ctx, loaded, entry.Key, versions, base, entry.New)
	if err != nil {
		v = replayed(versions, Verdict{}, err).showing(value.Merge(redisValues(versions)))
	}
	return v, true
}

// withStoredVersions undoes the display of a conflict of a Redis table, if the journal still has it.
func (sh *sharedState) withStoredVersions(entry kv.Conflict) kv.Conflict {
	if entry.Type == "" {
		return entry
	}
	if stored, err := sh.findConflict(entry.ID); err == nil {
		sh.refreshOpen(&stored)
		entry.Versions, entry.Base = stored.Versions, stored.Base
	}
	return entry
}

// replayed converts the outcome of a run to a view.
func replayed(versions []replica.Version, verdict Verdict, err error) view {
	trap, isTrap := asTrap(err)
	switch {
	case isTrap:
		v := latest(versions, kv.Quarantined, validText(trap.Reason))
		v.verdict, v.fuel = kv.VerdictTrap, trap.Fuel
		return v
	case err != nil:
		return latest(versions, kv.Unavailable, validText(err.Error()))
	}
	v := viewOf(versions, verdict)
	v.reason = validText(v.reason)
	return v
}

// recordedVersions converts versions from their API form to the one that handlers take.
func recordedVersions(versions []kv.Version) []replica.Version {
	out := make([]replica.Version, len(versions))
	for i, v := range versions {
		out[i] = recordedVersion(v)
	}
	return out
}

func recordedVersion(v kv.Version) replica.Version {
	if v.Type == kv.StringValue {
		v.Value = value.Escape(v.Value)
	}
	return replica.Version{Dot: clock.Dot{Actor: v.Actor}, Stamp: v.Stamp, Value: v.Value, Deleted: v.Deleted, Ends: instantAt(v.Expires)}
}

func recordedBase(base *kv.Version) *replica.Version {
	if base == nil {
		return nil
	}
	v := recordedVersion(*base)
	return &v
}

// endsAs reports whether readers see the same under both outcomes. Outcomes that show the latest
// version, for whatever reason, are compared by their state.
func endsAs(o, p kv.Outcome) bool {
	switch o.Verdict {
	case string(kv.VerdictDelete):
		return o.Verdict == p.Verdict
	case string(kv.VerdictKeep), string(kv.VerdictError), kv.VerdictTrap:
		return o.State == p.State
	}
	isReported := o.Value != nil // large values are not broadcast with the verdict
	return o.State == p.State && p.Verdict != string(kv.VerdictDelete) && (!isReported || bytes.Equal(o.Value, p.Value))
}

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
