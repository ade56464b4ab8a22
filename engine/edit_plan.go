package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/internal/base/format/mergecheck"
	"github.com/kvnode/kvnode/internal/features/reports"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/overlap"
	"github.com/kvnode/kvnode/kv"
)

var (
	errHistoryMissing = errors.New("the edits that led to these versions are being fetched from another member")
	// errUndecided ends a plan at a call whose verdict applies to the whole key.
	errUndecided = errors.New("the handler has not merged two versions")
	errPlanFuel  = errors.New("merge too expensive: the calls of the handler have used more than 50 billion units of fuel in all")
)

// maxPlanFuel bounds the fuel of all calls of a plan.
const maxPlanFuel = 50_000_000_000

// isPlanned reports whether siblings are merged by their records. Those of a three-way table are,
// unless none has a record. Versions that have just been replaced may have lost theirs.
func (t *table) isPlanned(key string, versions []replica.Version) (is bool) {
	if len(versions) > 1 && t.isThreeWay() {
		t.partition(key).view(func(r *replica.Replica) { is = r.IsRecorded(key, versions) || !t.hasExactly(r, key, versions) })
	}
	return is
}

// hasExactly reports whether these are the versions that a merge of the key would get now.
func (t *table) hasExactly(r *replica.Replica, key string, versions []replica.Version) bool {
	now := t.mergeable(replica.Canonical(r.Get(key)))
	return slices.EqualFunc(now, versions, func(a, b replica.Version) bool { return a.Dot == b.Dot })
}

// plan returns the plan of a job of a three-way table. Siblings without records are merged one by one,
// relative to their common ancestor.
func (j Job) plan() (plan merge.Plan, fallback *fallbackRead, err error) {
	if j.previewed != nil {
		return *j.previewed, nil, nil
	}
	if j.planned == nil {
		base := merge.Version{Value: merge.Value{Kind: merge.Unknown}}
		if j.isNew {
			base.Value.Kind = merge.Absent
		} else if j.given() != nil {
			base = j.given().ForMerge()
		}
		var versions []merge.Version
		for _, v := range j.t.contending(j.versions) {
			versions = append(versions, v.ForMerge())
		}
		return merge.PlanWithBase(versions, base), nil, nil
	}
	plan, err = j.planBy((*replica.Replica).PlanMerge)
	if errors.Is(err, merge.ErrIncomplete) && j.isHistoryLost() {
		return j.planFallback()
	}
	return plan, nil, err
}

func (j Job) planBy(method func(*replica.Replica, string, []replica.Version) (merge.Plan, error)) (plan merge.Plan, err error) {
	planned := j.t.contending(j.planned)
	j.t.partition(j.key).view(func(r *replica.Replica) {
		plan, err = method(r, j.key, j.t.withoutExpiries(r, j.key, planned))
		if err != nil && !j.t.hasExactly(r, j.key, j.planned) {
			// A write has replaced these siblings since they were read, and their records may have been collected. The
			// key has not failed, and must be read again.
			err = errHistoryMissing
		}
	})
	if err == nil && j.shared.mayRepeatImport(j.t, j.key, plan) {
		return merge.Plan{}, errImportedTwice
	}
	return plan, err
}

// lacksHistory reports whether a record that the job needs is missing.
func (j Job) lacksHistory() bool {
	if j.planned == nil {
		return false
	}
	_, _, err := j.plan()
	return errors.Is(err, merge.ErrIncomplete)
}

// planRules say how a table's plans are carried out.
type planRules struct {
	merge.Rules

	// skipsDeletedCreations is described in merge/plan_creations.go.
	skipsDeletedCreations bool
}

// planRules returns the rules of a table's plans. They are those of the oldest member, which would otherwise get
// another result.
func (sh *sharedState) planRules(t *table) planRules {
	hasOlderMember := sh.store.hasPeerBefore(level17)
	return planRules{
		HidesDeletes: t.options.Deletes != kv.VisibleDeletes, DatesLastByDelete: hasOlderMember,
		skipsDeletedCreations: t.mergesDeletesOfValues() && !hasOlderMember,
	}
}

func (t *table) mergesDeletesOfValues() bool {
	return t.options.Deletes == kv.VisibleDeletes && !t.hasTypedValues()
}

// runPlan merges the siblings of a three-way table. The view has the calls even if there is an error.
func (j Job) runPlan(ctx context.Context, loaded LoadedHandler) (v view, err error) {
	plan, fallback, err := j.plan()
	mayStillArrive := errors.Is(err, merge.ErrIncomplete) && !j.t.views.isWaived(j.key, j.siblings)
	switch {
	case errors.Is(err, errHistoryMissing), mayStillArrive:
		// The key is only unavailable until the members have been asked for the missing record (fetchBase).
		return v, errHistoryMissing
	case err != nil:
		v = j.viewOf(Verdict{Kind: kv.VerdictError, Reason: err.Error()})
		v.isIncomplete = errors.Is(err, merge.ErrIncomplete)
		return v, nil
	}
	if j.rules.skipsDeletedCreations {
		plan = merge.SkipDeletedCreations(plan)
	}
	copies := planBytes(plan.Len(), j.versions)
	if copies > 0 {
		if err := j.shared.cfg.Memory.Reserve(ctx, copies); err != nil {
			return v, fmt.Errorf("merge %d edits: %w", plan.Len(), err)
		}
		defer j.shared.cfg.Memory.Release(copies)
	}
	rules := orDefault(rulesOf(loaded), j.handler.Config)
	run := planRun{key: j.key, loaded: loaded, plugin: j.handler.Plugin, calls: &mergeCalls{unlisted: overlap.Describer{Config: rules}}}
	run.overlaps.Config = rules
	run.job, run.first = j, plan.First()
	run.comparesUndos = needsUndosCompared(j.handler.Plugin)
	result, err := plan.Run(j.rules.Rules, func(older, newer, base merge.Version, stamps merge.Stamps) (merge.Value, error) {
		if j.t.hasTypedValues() {
			return run.callWhole(ctx, older, newer, base)
		}
		return run.call(ctx, older, newer, base, stamps)
	})
	verdict := Verdict{Kind: kv.VerdictValue, Value: result.Bytes}
	if err == nil {
		verdict.Overlaps, verdict.NumOverlaps = run.overlaps.In(j.t.asHandlerSees(result.Bytes))
	}
	switch {
	case errors.Is(err, errUndecided):
		verdict, err = run.last, nil
	case errors.Is(err, merge.ErrUnknownBase), errors.Is(err, errPlanFuel):
		verdict, err = Verdict{Kind: kv.VerdictError, Reason: err.Error()}, nil
	case result.Kind == merge.Absent:
		verdict.Kind = kv.VerdictDelete
	}
	verdict.Fuel = run.fuel
	v = j.viewOf(verdict)
	if v.overlaps.count > 0 {
		v.edits = plan.Edits()
		v.reports = run.reports()
	}
	v.calls, v.fallback = run.calls, fallback
	if plan.Len() == 1 && run.calls.count == 1 {
		v.origin = run.origin
	}
	return v, err
}

// viewOf turns the outcome of a plan into what readers see.
func (j Job) viewOf(v Verdict) view {
	if j.t.hasTypedValues() {
		return rebasedView(j.versions, v)
	}
	return viewOf(j.versions, v)
}

// planRun is the state of a plan that is being carried out.
type planRun struct {
	key    string
	loaded LoadedHandler
	plugin string
	fuel   uint64
	last   Verdict
	origin origin // of the last call
	calls  *mergeCalls

	overlaps      overlap.Places
	comparesUndos bool

	job   Job
	first clock.Dot
	// reporter is nil until a call has overlaps.
	reporter *reporter
}

// report finds whom the overlaps of the last call concern.
func (r *planRun) report(ctx context.Context) error {
	last := &r.calls.last[len(r.calls.last)-1]
	if last.overlaps.count == 0 || last.stamps.Applied == 0 || !r.job.mayReport() {
		return nil
	}
	if r.reporter == nil {
		r.reporter = newReporter(r.job, r.loaded)
		r.reporter.first = r.first
	}
	return r.reporter.add(ctx, r.calls.public(true), last.stamps)
}

func (r *planRun) reports() []reports.Row {
	if r.reporter == nil {
		return nil
	}
	return r.reporter.rows
}

func (r *planRun) call(ctx context.Context, older, newer, base merge.Version, stamps merge.Stamps) (merge.Value, error) {
	versions := [2]replica.Version{handlerVersion(older), handlerVersion(newer)} // only these escape to the heap
	c := mergeCall{versions: versions, base: handlerVersion(base), stamps: stamps}
	r.origin = c.origin()
	verdict, err := runHandler(ctx, withStamps(r.loaded, stamps.List, stamps.Edit), r.key, versions[:], r.origin.given(), r.origin.isNew)
	if stamps.Undo != 0 && err == nil {
		verdict, err = r.maybeSkipUndo(ctx, &c, verdict)
	}
	if verdict.NumOverlaps > 0 {
		upgradeValues(ctx, r.loaded, r.key, &c.base.Value, &c.versions[0].Value, &c.versions[1].Value)
	}
	if err := r.record(c, verdict, err); err != nil {
		return merge.Value{}, err
	}
	if err := r.report(ctx); err != nil {
		return merge.Value{}, err
	}
	return r.proceed(verdict)
}

// record notes the outcome of a call, and returns an error if that ends the plan.
func (r *planRun) record(c mergeCall, verdict Verdict, err error) error {
	c.verdict, c.value, r.fuel = string(verdict.Kind), verdict.Value, r.fuel+verdict.Fuel
	if _, isTrap := asTrap(err); isTrap {
		c.verdict = kv.VerdictTrap
	}
	c.overlaps = overlapsOf(verdict)
	r.overlaps.Add(c.value, c.overlaps.places, c.overlaps.count)
	r.calls.add(c)
	if err == nil && r.fuel > maxPlanFuel {
		return errPlanFuel
	}
	return err
}

// proceed returns the value with which the plan continues after a verdict.
func (r *planRun) proceed(verdict Verdict) (merge.Value, error) {
	r.last = verdict
	switch verdict.Kind {
	case kv.VerdictValue:
		return merge.Value{Bytes: verdict.Value}, nil
	case kv.VerdictDelete:
		return merge.Value{Kind: merge.Absent}, nil
	case kv.VerdictKeep, kv.VerdictError:
	}
	return merge.Value{}, errUndecided
}

func handlerVersion(v merge.Version) replica.Version {
	return replica.Version{Dot: v.Dot, Stamp: v.Time(), Value: v.Value.Bytes, Deleted: v.Value.Kind != merge.Present}.WithAuthor(v.Author)
}

// mergeCall is one call of a handler in a plan. A deleted base means that the key was absent.
type mergeCall struct {
	versions [2]replica.Version
	base     replica.Version
	stamps   merge.Stamps
	verdict  string
	value    []byte
	overlaps overlaps
	merged   int // see kv.MergeCall
	// types are those of the versions and the base in a Redis table.
	types [3]kv.ValueType
}

func (c *mergeCall) origin() origin {
	if c.base.Deleted {
		return origin{isNew: true}
	}
	return origin{base: &replica.Ancestor{Version: c.base}}
}

func (c *mergeCall) size() int {
	metadata := c.versions[0].Author().Bytes() + c.versions[1].Author().Bytes() + c.base.Author().Bytes()
	return 256 + metadata + len(c.stamps.List) + len(c.versions[0].Value) + len(c.versions[1].Value) + len(c.base.Value) + len(c.value) + c.overlaps.size()
}

func (c *mergeCall) public(withOverlaps bool) kv.MergeCall {
	out := kv.MergeCall{Versions: publicVersions(c.versions[:]), Verdict: c.verdict, Value: c.value, Merged: c.merged}
	if c.stamps.List != "" {
		out.Stamps, out.Edit = []byte(c.stamps.List), c.stamps.Edit
	}
	out.Versions[0].Type, out.Versions[1].Type = c.types[0], c.types[1]
	if out.Base, out.New = c.origin().public(); out.Base != nil {
		out.Base.Type = c.types[2]
	}
	if withOverlaps {
		out.Overlaps, out.NumOverlaps = c.overlaps.places, c.overlaps.count
	}
	return out
}

// The journal keeps the last calls of a plan, within these bounds, but at least one.
const (
	maxListedCalls     = 64
	maxListedCallBytes = 4 << 20
)

// mergeCalls is what the journal keeps of a plan's calls. It is immutable once the plan has ended.
type mergeCalls struct {
	last         []mergeCall
	count, bytes int
	// unlisted describes the overlaps of the calls that are no longer in last.
	unlisted overlap.Describer
}

func (m *mergeCalls) add(c mergeCall) {
	if len(m.last) > 0 {
		previous := &m.last[len(m.last)-1]
		c.merged = 1 + slices.IndexFunc(c.versions[:], func(v replica.Version) bool { return v.Dot == previous.versions[1].Dot })
	}
	m.last, m.count, m.bytes = append(m.last, c), m.count+1, m.bytes+c.size()
	for m.exceedsBounds() {
		if m.last[0].overlaps.count > 0 {
			m.unlisted.Add(m.count-len(m.last)+1, m.last[0].public(true))
		}
		m.bytes -= m.last[0].size()
		m.last = slices.Delete(m.last, 0, 1)
	}
}

func (m *mergeCalls) exceedsBounds() bool {
	return len(m.last) > maxListedCalls || len(m.last) > 1 && m.bytes > maxListedCallBytes
}

func (m *mergeCalls) public(withOverlaps bool) []kv.MergeCall {
	out := make([]kv.MergeCall, len(m.last))
	for i := range m.last {
		out[i] = m.last[i].public(withOverlaps)
	}
	return out
}

// rootsHash identifies siblings for a quarantine. Each partial write counts as the edit at which its
// chain began, so a client that keeps saving an unresolved key does not make the handler trap again.
func (t *table) rootsHash(key string, versions []replica.Version) string {
	if !t.isThreeWay() {
		return siblingsHash(versions)
	}
	roots := make([]replica.Version, len(versions))
	t.partition(key).view(func(r *replica.Replica) {
		for i := range versions {
			roots[i] = handlerVersion(r.Edits().Root(key, versions[i].ForMerge()))
		}
	})
	return siblingsHash(slices.CompactFunc(replica.Canonical(roots), func(a, b replica.Version) bool { return a.Dot == b.Dot }))
}

// roots is rootsHash for a job.
func (j Job) roots() string {
	if j.planned == nil {
		return j.siblings
	}
	return j.t.rootsHash(j.key, j.planned)
}

// planWait is how long a reader waits for another's run of the same plan.
const planWait = time.Second

var errPlanBusy = errors.New("these versions are still being merged: read again")

// runningPlans lets the readers of the same siblings share one run of a plan, which may be long. The
// zero value is ready, and safe for concurrent use.
type runningPlans struct {
	mu sync.Mutex
	m  map[runningPlan]planWaiters
}

type runningPlan struct {
	key   string
	input viewInput
}

// planWaiters describes the readers that have found a plan running.
type planWaiters struct {
	// ended is nil until somebody waits, and closed when the run has ended.
	ended chan struct{}
	// hasGivenUp is set once one of them has been shown the key as unavailable.
	hasGivenUp bool
}

// begin reports whether the caller is to run the plan, and must then call end. Otherwise it has waited for
// another's run, whose result is then cached unless that has failed.
func (r *runningPlans) begin(ctx context.Context, id runningPlan) (isFirst bool, err error) {
	other := r.join(id)
	if other == nil {
		return true, nil
	}
	select {
	case <-other:
		return false, nil
	case <-time.After(planWait):
	case <-ctx.Done():
	}
	return false, r.giveUp(id)
}

// join returns the channel of a run that is in progress. If there is none, it registers the caller's.
func (r *runningPlans) join(id runningPlan) chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.m == nil {
		r.m = map[runningPlan]planWaiters{}
	}
	waiters, isRunning := r.m[id]
	if isRunning && waiters.ended == nil {
		waiters.ended = make(chan struct{})
	}
	r.m[id] = waiters
	return waiters.ended
}

// giveUp returns errPlanBusy, unless the run has just ended.
func (r *runningPlans) giveUp(id runningPlan) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	waiters, isRunning := r.m[id]
	if !isRunning {
		return nil
	}
	waiters.hasGivenUp = true
	r.m[id] = waiters
	return errPlanBusy
}

// end reports whether a reader has given up waiting for the run.
func (r *runningPlans) end(id runningPlan) (hasGivenUp bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	waiters := r.m[id]
	if waiters.ended != nil {
		close(waiters.ended)
	}
	delete(r.m, id)
	return waiters.hasGivenUp
}

// runShared is sharedState.run for a plan.
func (sh *sharedState) runShared(ctx context.Context, job Job) view {
	id := runningPlan{job.key, job.input()}
	isFirst, err := job.t.views.running.begin(ctx, id)
	switch {
	case err != nil:
		return latest(job.versions, kv.Unavailable, err.Error())
	case isFirst:
		defer job.endSharedRun(id)
	}
	if v, ok := job.cached(); ok {
		return v
	}
	return sh.run(ctx, job)
}

// endSharedRun announces the key again if a reader has given up. That may have been a watcher or the feed of a device,
// which would otherwise show the newest sibling until the key is next written.
func (j Job) endSharedRun(id runningPlan) {
	if j.t.views.running.end(id) {
		j.t.log.Rejudge(j.key)
	}
}

// A card with 5 votes is removed. One node undoes that, while a late vote brings the card back at another, with 6. A node
// that had both would have refused the undo, and applying it would give 11. So a plan skips an undo whose call has an
// overlap, if it adds something that the other side has added too. That is the rule for restores, within a document.
// The overlap is still reported. A user's handler need not report overlaps or list changes, so its values are compared too.

// needsUndosCompared excludes the two handlers that report all overlaps, so that their results stay as they are.
func needsUndosCompared(plugin string) bool {
	return plugin != kinds.DocumentHandler && plugin != kinds.TextHandler
}

// maybeSkipUndo returns the verdict of a call with an undo, or else one with the other side's value.
func (r *planRun) maybeSkipUndo(ctx context.Context, c *mergeCall, v Verdict) (Verdict, error) {
	undo, other := c.versions[c.stamps.Undo-1], c.versions[2-c.stamps.Undo]
	if len(v.Overlaps) > 0 {
		switch isSkipped, err := r.doBothAdd(ctx, c); {
		case err != nil:
			return v, err
		case isSkipped:
			v.Value = other.Value
			return v, nil
		}
	}
	if !r.comparesUndos || v.Kind != kv.VerdictValue {
		return v, nil
	}
	values := mergecheck.ConcurrentUndo{Base: c.base.Value, Undo: undo.Value, Other: other.Value, Merged: v.Value}
	if place, found := values.AddedTwice(); found {
		v.Value = other.Value
		v.Overlaps, v.NumOverlaps = []string{place}, 1
	}
	return v, nil
}

// doBothAdd reports whether two versions add the same member or element to their base, as far as the handler can tell.
func (r *planRun) doBothAdd(ctx context.Context, c *mergeCall) (bool, error) {
	handler, ok := r.loaded.(StampHandler)
	hasDelete := c.base.Deleted || slices.ContainsFunc(c.versions[:], func(v replica.Version) bool { return v.Deleted })
	if !ok || !handler.ListsChanges() || hasDelete {
		return false, nil
	}
	isAdded := map[uint64]bool{}
	for _, v := range c.versions {
		changes, fuel, err := handler.ListChanges(ctx, r.key, c.base.Value, v.Value)
		r.fuel += fuel
		if err != nil && !errors.Is(err, fieldstamp.ErrNotListed) {
			return false, err // another node would get a result
		}
		for _, change := range changes {
			if change.Kind == fieldstamp.Added && isAdded[change.Place] {
				return true, nil
			}
			isAdded[change.Place] = change.Kind == fieldstamp.Added
		}
	}
	return false, nil
}
