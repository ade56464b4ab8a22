package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/counter"
	"github.com/kvnode/kvnode/internal/features/redis/value"
	"github.com/kvnode/kvnode/kv"
)

// Job is one run of a handler: a specific handler record on a specific set of siblings.
type Job struct {
	shared   *sharedState
	t        *table
	key      string
	versions []replica.Version // canonical order
	siblings string
	// planned is set if the siblings are merged by their records. It includes hidden deletes.
	planned  []replica.Version
	handler  catalogue.Handler
	record   string
	isShadow bool
	// previewed is the plan of a trial merge or a rebase, whose last write the key does not have yet.
	previewed *merge.Plan
	// rebased is nil unless the job is a rebase, and then has the key's versions.
	rebased []replica.Version
	// isRoutine is the result of sharedState.isRoutineMerge. The job then has no origin.
	isRoutine bool
	// rules are read once, so that the result is cached under those that have produced it.
	rules planRules

	origin
}

func (j Job) id() tableKey { return tableKey{j.t.name, j.t.epoch, j.key} }

// conflict returns the job's conflict ID.
func (j Job) conflict() string { return conflictID(j.t.name, j.t.epoch, j.key, j.siblings) }

// Table returns the name of the job's table.
func (j Job) Table() string { return j.t.name }

// Key returns the job's key.
func (j Job) Key() string { return j.key }

// String identifies the job's table, key, siblings and handler record. It is the same on every
// node.
func (j Job) String() string {
	return fmt.Sprintf("%s/%s conflict %s record %.8s", j.t.name, j.key, j.conflict(), j.record)
}

// input identifies the job in the view cache.
func (j Job) input() viewInput {
	return viewInput{
		siblings: j.siblings, handler: j.record, deletes: j.t.options.Deletes,
		isNew: j.isNew, hasBase: j.given() != nil, rules: j.rules,
	}
}

// cached returns the job's cached view, unless that has lacked a record which has arrived since, or
// has overlaps that could not be reported then.
func (j Job) cached() (view, bool) {
	v, ok := j.t.views.get(j.key, j.input())
	return v, ok && (!v.isIncomplete || j.lacksHistory()) && (v.isJournaled || !v.hasOverlaps())
}

// cache makes a view available to other readers, once the journal has its overlaps.
func (j Job) cache(v view) {
	if v.isJournaled = v.hasOverlaps(); v.isJournaled {
		j.shared.keepOverlaps(j, v)
	}
	if v.fallback != nil {
		j.settleLater(v)
	}
	v.calls, v.edits, v.fallback, v.reports = nil, nil, nil, nil
	j.t.views.put(j.key, j.input(), v)
}

// awaitsHistory reports whether a record is missing and a peer may still have it.
func (j Job) awaitsHistory() bool { return j.lacksHistory() && !j.t.views.isWaived(j.key, j.siblings) }

// awaitsBase reports whether the value of the base is missing and a peer may still have it.
func (j Job) awaitsBase() bool {
	return j.base != nil && j.base.Lacks && !j.t.views.isWaived(j.key, j.siblings)
}

// resolveWith runs a handler.
func (j Job) resolveWith(ctx context.Context, loaded LoadedHandler) (view, error) {
	if j.planned != nil || j.t.isThreeWay() {
		return j.runPlan(ctx, loaded)
	}
	if j.t.hasTypedValues() {
		return resolveRedis(ctx, loaded, j.key, j.versions, j.given(), j.isNew)
	}
	verdict, err := runHandler(ctx, loaded, j.key, j.versions, j.given(), j.isNew)
	v := viewOf(j.versions, verdict)
	if v.hasOverlaps() {
		v.reports = j.reportsOfCall(ctx, loaded, v)
	}
	return v, err
}

// job builds the run of the active handler on versions, which must be in canonical order. If the
// table has no handler, have is false and the job has the zero record.
func (sh *sharedState) job(t *table, key string, versions []replica.Version) (job Job, have bool) {
	distinct, isPlanned := t.distinct(key, versions)
	return sh.jobOfDistinct(t, key, versions, distinct, isPlanned)
}

// jobOfDistinct is job for a caller that has the results of table.distinct.
func (sh *sharedState) jobOfDistinct(t *table, key string, versions, distinct []replica.Version, isPlanned bool) (job Job, have bool) {
	rec, have := sh.store.handler(t)
	if have && t.hasTypedValues() && !sh.needsRedisHandler(t, key, versions) {
		rec, have = catalogue.Handler{}, false
	}
	job = Job{shared: sh, t: t, key: key, siblings: siblingsHash(versions), handler: rec, record: t.views.record.of(rec, func() string { return rec.ID(sh.codec.Codec) })}
	job.rules = sh.planRules(t)
	if job.versions = distinct; isPlanned {
		job.planned = versions
	} else if job.isRoutine = sh.isRoutineMerge(t, versions); !job.isRoutine {
		job.origin = originOf(t.shown(versions))
	}
	return job, have
}

// viewOfSiblings returns what a reader sees of a key's visible versions. It may run the handler, on
// the caller's goroutine, so no lock may be held.
func (sh *sharedState) viewOfSiblings(ctx context.Context, t *table, key string, versions []replica.Version) view {
	return t.orMerged(sh.resolve(ctx, t, key, versions), versions)
}

func (sh *sharedState) resolve(ctx context.Context, t *table, key string, versions []replica.Version) view {
	distinct, isPlanned := t.distinct(key, versions)
	switch len(distinct) {
	case 0:
		return view{state: kv.Single, absent: true}
	case 1:
		return view{state: kv.Single, value: distinct[0].Value}
	}
	job, have := sh.jobOfDistinct(t, key, versions, distinct, isPlanned)
	if !have || t.areIncrements(distinct) {
		return policyView(distinct, t.options.Unresolved)
	}
	switch v, ok := sh.loader.cached(job); {
	case ok && sh.lacksOverlaps(job, v):
		t.views.forget(key)
	case ok:
		return v
	}
	if job.handler.Disabled {
		return latest(distinct, kv.Disabled, job.handler.WhyDisabled())
	}
	if q, ok := sh.quarantined(job); ok {
		return latest(distinct, kv.Quarantined, q.Reason)
	}
	if v, ok := job.cached(); ok && v.state == kv.Quarantined {
		return v
	}
	if job.planned != nil {
		return sh.runShared(ctx, job)
	}
	return sh.run(ctx, job)
}

// run runs the handler for a reader. If it traps, that is only cached for this node's other
// readers, and no quarantine is written. A quarantine would keep the merger from running the
// handler, and thus from restarting.
func (sh *sharedState) run(ctx context.Context, job Job) view {
	sh.store.runs.byReaders.Add(1)
	v, err := sh.runCounted(ctx, job)
	if trap, ok := asTrap(err); ok {
		v = latest(job.versions, kv.Quarantined, trap.Reason)
		job.cache(v)
		return v
	}
	if err != nil {
		return latest(job.versions, kv.Unavailable, err.Error())
	}
	sh.noteVerdict(job, v)
	return v
}

// runCounted runs a handler on the caller's goroutine, and counts the outcome.
func (sh *sharedState) runCounted(ctx context.Context, job Job) (view, error) {
	v, err := sh.loader.run(ctx, job)
	if errors.Is(err, kv.ErrOverloaded) && !job.isShadow {
		sh.store.runs.lackedMemory.add(job.id(), err, sh.cfg.Now())
	}
	if !errors.Is(err, errHistoryMissing) {
		sh.store.runs.add(job.handler.SHA256, runOf(v, err))
	}
	if _, isTrap := asTrap(err); isTrap && !job.isShadow {
		sh.journal.noteCalls(job.conflict(), v.calls)
	}
	return v, err
}

// noteVerdict records a verdict in the journal.
func (sh *sharedState) noteVerdict(job Job, v view) {
	if job.isRoutine {
		return
	}
	entry := sh.verdictEntry(job, v)
	if v.hasOverlaps() {
		entry.Overlaps, entry.NumOverlaps = v.overlaps.places, v.overlaps.count
	}
	if sh.journal.noteOf(job.t.epoch, job.versions, entry); v.calls != nil {
		sh.journal.noteCalls(entry.ID, v.calls)
	}
}

// verdictEntry returns the journal entry for a verdict, without its versions, calls and overlaps.
func (sh *sharedState) verdictEntry(job Job, v view) kv.Conflict {
	return withOrigin(kv.Conflict{
		ID: job.conflict(), Table: job.t.name, Key: job.key, Type: job.t.conflictType(job.versions),
		State: v.state, Verdict: v.verdict, Value: v.value, Reason: v.reason, Fuel: v.fuel, Took: v.took, Time: sh.cfg.Now().UTC(),
		Plugin: job.handler.Plugin, SHA256: job.handler.SHA256, Config: job.handler.Config,
	}, orDefault(v.origin, job.origin))
}

// publicVersions converts versions for the journal.
func publicVersions(versions []replica.Version) []kv.Version {
	out := make([]kv.Version, len(versions))
	for i, v := range versions {
		out[i] = publicVersion(v)
	}
	return out
}

func publicVersion(v replica.Version) kv.Version {
	out := anonymousVersion(v)
	out.Author = publicAuthor(v.Author())
	return out
}

// anonymousVersions converts versions for a reader of their key, who is not told who wrote them.
func anonymousVersions(versions []replica.Version) []kv.Version {
	out := make([]kv.Version, len(versions))
	for i, v := range versions {
		out[i] = anonymousVersion(v)
	}
	return out
}

func anonymousVersion(v replica.Version) kv.Version {
	return kv.Version{Value: v.Value, Stamp: v.Time(), Time: v.Time().Time(), Actor: v.Dot.Actor, Dot: v.Dot.String(), Deleted: v.Deleted, Expires: timeOf(v.Ends)}
}

// quarantined returns the quarantine of the job's handler record on exactly these siblings, if there is one.
func (sh *sharedState) quarantined(j Job) (catalogue.Quarantine, bool) {
	if !sh.store.hasQuarantines() { // the key costs a hash
		return catalogue.Quarantine{}, false
	}
	return sh.store.quarantineAt(quarantineKey(j))
}

// isRoutineMerge reports whether siblings are only counted. In a table whose scope is the site, a counter
// that two sites use has new siblings all the time, which would push everything else out of the journal
// and the log. Their merge cannot fail and needs no base, so it is left to the readers. The same goes for
// Redis values whose merge discards nothing, unless the handler gets whole values. Increments that have their counts are
// routine in any scope.
func (sh *sharedState) isRoutineMerge(t *table, versions []replica.Version) bool {
	if t.areIncrements(t.shown(versions)) {
		return true
	}
	if !t.isPerSite() {
		return false
	}
	if t.hasTypedValues() {
		return !t.isWhole() && value.DiscardsNothing(redisValues(versions))
	}
	rec, hasHandler := sh.store.handler(t)
	return hasHandler && rec.Plugin == counterHandler && !rec.Disabled && !slices.ContainsFunc(versions, isNotCounter)
}

func isNotCounter(v replica.Version) bool {
	if len(v.Value) > maxCounterBytes {
		return true
	}
	_, err := counter.Parse(v.Value, uint64(v.Stamp))
	return err != nil
}
