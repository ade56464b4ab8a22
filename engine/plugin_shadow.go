package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/kv"
)

// A shadow is a candidate handler that runs alongside the active one, at the merger and on the same
// conflicts. It has no effect: views, quarantines and restarts depend on the active handler alone.
// The merger compares the two outcomes and broadcasts the result, so that every node can report on
// all conflicts. These broadcasts are best effort, and a node that joins later counts only from
// then on.

// ActivateShadow runs a module alongside a table's active handler on all its conflicts, including
// the open ones, without any effect; see ShadowReport. It replaces the previous shadow. A shadow's
// traps cause neither restarts nor quarantines. Its configuration and the errors are as for Activate.
func (e *Engine) ActivateShadow(ctx context.Context, table, plugin string) (kv.Handler, error) {
	return e.ActivateWith(ctx, table, plugin, kv.Activation{Shadow: true})
}

func (e *Engine) startShadow(ctx context.Context, t *table, rec catalogue.Handler) (kv.Handler, error) {
	err := e.decide(ctx, catalogue.KeyShadow+t.name, func(held []replica.Version) ([]byte, error) {
		before, _ := catalogue.ShadowOf(e.shared.codec.Codec, held, t.epoch)
		rec.Epoch = before.Epoch + 1
		return e.shared.codec.Encode(rec), nil
	})
	if err != nil {
		return kv.Handler{}, err
	}
	if err := e.prepareHandlers(ctx); err != nil {
		return e.shared.store.publicHandler(rec), errors.Join(errors.New("activated as a shadow, but this node cannot run it now"), err)
	}
	return e.shared.store.publicHandler(rec), nil
}

// Shadow reports on the shadow of a table. Errors: ErrNoTable, ErrNoShadow, ErrNotReady.
func (e *Engine) Shadow(ctx context.Context, table string) (kv.ShadowReport, error) {
	t, err := e.readable(ctx, table)
	if err != nil {
		return kv.ShadowReport{}, err
	}
	rec, ok := e.shared.store.shadow(t)
	if !ok {
		return kv.ShadowReport{}, kv.ErrNoShadow
	}
	out := e.shared.store.shadows.report(table, rec.ID(e.shared.codec.Codec))
	out.Table, out.Handler = table, e.shared.store.publicHandler(rec)
	return out, nil
}

// EndShadow ends a table's shadow on all nodes, and returns its last report. Errors are those of
// Shadow.
func (e *Engine) EndShadow(ctx context.Context, table string) (kv.ShadowReport, error) {
	out, err := e.Shadow(ctx, table)
	if err != nil {
		return out, err
	}
	return out, e.decide(ctx, catalogue.KeyShadow+table, func([]replica.Version) ([]byte, error) { return nil, nil })
}

// endShadowOf ends a table's shadow if its module and configuration have become active, which leaves
// nothing to compare. It returns the mutations to wait for.
func (sh *sharedState) endShadowOf(t *table, active catalogue.Handler) ([]waitDot, error) {
	if w, ok := sh.store.shadow(t); !ok || !w.DecidesAlike(active) || active.Disabled {
		return nil, nil
	}
	dot, events, err := sh.decideCatalogue(catalogue.KeyShadow+t.name, sh.stamp(), func(held []replica.Version) ([]byte, error) {
		if w, ok := catalogue.ShadowOf(sh.codec.Codec, held, t.epoch); !ok || !w.DecidesAlike(active) {
			return nil, errUnchanged // another one was started meanwhile
		}
		return nil, nil
	})
	switch {
	case errors.Is(err, errUnchanged):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("end the shadow: %w", err)
	}
	sh.report(events...)
	return []waitDot{{p: sh.store.catalogue, dot: dot}}, nil
}

// shadow returns the shadow of an open table.
func (s *store) shadow(t *table) (catalogue.Handler, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.facts.Shadow(t.name, t.epoch)
}

// maxDifferences bounds the differences that a report keeps. maxCompared bounds the conflicts that
// are remembered as compared.
const (
	maxDifferences = 20
	maxCompared    = 100_000
)

// shadowReports holds the shadow reports, by table. Safe for concurrent use.
type shadowReports struct {
	id memo[catalogue.Handler, string] // the ID of the shadow record that was last used

	mu sync.Mutex
	m  map[string]*shadowTally
}

// shadowTally accumulates the report on one shadow of one table.
type shadowTally struct {
	record   string
	compared map[string]struct{}
	report   kv.ShadowReport
}

func newShadowReports() *shadowReports { return &shadowReports{m: map[string]*shadowTally{}} }

// note changes a report, once for each ID of a conflict or a write. record identifies the shadow that has run.
// The outcome of another shadow never replaces the tally of the active one.
func (sr *shadowReports) note(table, record, active, id string, change func(*kv.ShadowReport)) {
	sr.mu.Lock()
	defer sr.mu.Unlock()
	tally, ok := sr.m[table]
	if !ok || tally.record != record {
		if ok && tally.record == active {
			return
		}
		tally = &shadowTally{record: record, compared: map[string]struct{}{}}
		sr.m[table] = tally
	}
	if _, known := tally.compared[id]; known {
		return
	}
	if len(tally.compared) >= maxCompared {
		clear(tally.compared) // open conflicts will be compared and counted again
	}
	tally.compared[id] = struct{}{}
	change(&tally.report)
}

func addComparison(r *kv.ShadowReport, d kv.Difference, isEqual bool) {
	r.Compared++
	switch d.Shadow.Verdict {
	case string(kv.VerdictError):
		r.Errors++
	case kv.VerdictTrap:
		r.Traps++
	}
	if isEqual {
		r.Equal++
		return
	}
	r.Different++
	r.Differences = slices.Insert(r.Differences, 0, d)
	r.Differences = r.Differences[:min(len(r.Differences), maxDifferences)]
}

// keep drops all tallies except those of the given shadows, by table.
func (sr *shadowReports) keep(active map[string]string) {
	sr.mu.Lock()
	defer sr.mu.Unlock()
	maps.DeleteFunc(sr.m, func(table string, tally *shadowTally) bool { return active[table] != tally.record })
}

// knows reports whether a conflict has been compared under a shadow.
func (sr *shadowReports) knows(table, record, id string) bool {
	sr.mu.Lock()
	defer sr.mu.Unlock()
	tally, ok := sr.m[table]
	if !ok || tally.record != record {
		return false
	}
	_, known := tally.compared[id]
	return known
}

// report returns the report on a shadow.
func (sr *shadowReports) report(table, record string) kv.ShadowReport {
	sr.mu.Lock()
	defer sr.mu.Unlock()
	tally, ok := sr.m[table]
	if !ok || tally.record != record {
		return kv.ShadowReport{}
	}
	out := tally.report
	out.Differences, out.Refusals = slices.Clone(out.Differences), slices.Clone(out.Refusals)
	return out
}

// outcome converts a view to the form that is sent to other members.
func (v view) outcome() kv.Outcome {
	o := kv.Outcome{State: v.state, Verdict: v.verdict, Reason: v.reason}
	if len(v.value) <= maxBroadcastValue && !v.absent {
		o.Value = v.value
	}
	return o
}

// endsAs reports whether readers see the same value and state in both views.
func (v view) endsAs(w view) bool {
	return v.state == w.state && v.absent == w.absent && bytes.Equal(v.value, w.value)
}

// compareShadow runs the table's shadow, if it has one, on a conflict whose live outcome is known.
func (c *conflictManager) compareShadow(job Job, have, isQuarantined bool) {
	rec, ok := c.shared.store.shadow(job.t)
	if !ok || rec.DecidesAlike(job.handler) || rec.Rewriter != c.shared.loader.rewriter() || !have && c.fetchBase(job) {
		return
	}
	shadow := job
	shadow.handler, shadow.record, shadow.isShadow = rec, c.shadowID(rec), true
	live, isKnown := c.liveView(job, have, isQuarantined)
	if _, running := c.running[job.id()]; running || !isKnown || c.shared.store.shadows.knows(job.t.name, shadow.record, job.conflict()) {
		return
	}
	if c.startJob(shadow) {
		c.do(ShadowConflict{Job: shadow, live: job.t.orMerged(live, job.versions)})
	}
}

func (c *conflictManager) shadowID(rec catalogue.Handler) string {
	return c.shared.store.shadows.id.of(rec, func() string { return rec.ID(c.shared.codec.Codec) })
}

// liveView returns what readers see of a conflict, if that is known without running a handler.
func (c *conflictManager) liveView(job Job, have, isQuarantined bool) (live view, isKnown bool) {
	switch {
	case !have:
		return policyView(job.versions, job.t.options.Unresolved), true
	case job.handler.Disabled:
		return latest(job.versions, kv.Disabled, job.handler.WhyDisabled()), true
	case isQuarantined:
		live = latest(job.versions, kv.Quarantined, "")
		live.verdict = kv.VerdictTrap
		return live, true
	}
	return c.shared.loader.cached(job)
}

// onShadowFinished ends the job of a shadow.
func (c *conflictManager) onShadowFinished(e shadowFinished) {
	if isOfRebase := e.job.previewed != nil; isOfRebase {
		c.onShadowOfRebaseFinished(e)
		return
	}
	c.endJob(e.job)
	if _, isTrap := asTrap(e.err); e.err != nil && !isTrap {
		c.deferJob(e.job)
		if !errors.Is(e.err, errHistoryMissing) { // the key has changed, or a record is on its way
			c.shared.report(Event{Kind: EventError, Table: e.job.t.name, Key: e.job.key, Err: e.err})
		}
		return
	}
	c.enqueue(e.job.id()) // the siblings or the handlers may have changed meanwhile
	c.reportComparison(e)
	c.considerPending()
}

// reportComparison counts and broadcasts a run that has ended with a view or a trap.
func (c *conflictManager) reportComparison(e shadowFinished) {
	if trap, isTrap := asTrap(e.err); isTrap {
		e.view = e.job.t.orMerged(latest(e.job.versions, kv.Quarantined, trap.Reason), e.job.versions)
		e.view.verdict = kv.VerdictTrap
	}
	f := shadowFrame{
		Table: e.job.t.name, Record: e.job.record, ID: e.job.conflict(), Key: []byte(e.job.key), Equal: e.view.endsAs(e.live),
		Live: frameOfOutcome(e.live.outcome()), Shadow: frameOfOutcome(e.view.outcome()),
	}
	c.noteShadow(f)
	if e.job.t.isReplicated() {
		c.members.broadcast(c.shared.codec.frame(frameShadow, f))
	}
	counted := &c.shared.store.counters.shadowDifferent
	if f.Equal {
		counted = &c.shared.store.counters.shadowEqual
	}
	counted.Add(1)
	c.shared.report(Event{
		Kind: EventShadowed, Table: e.job.t.name, Key: e.job.key,
		Attrs: []slog.Attr{
			slog.Bool("equal", f.Equal), slog.String("live", f.Live.Verdict), slog.String("shadow", f.Shadow.Verdict), slog.String("reason", f.Shadow.Reason),
			slog.String("plugin", e.job.handler.Plugin), slog.String("module", e.job.handler.SHA256),
		},
	})
}

// onShadow records a comparison that another member made.
func (c *conflictManager) onShadow(_ clock.Actor, f shadowFrame) error {
	c.noteShadow(f)
	return nil
}

func (c *conflictManager) noteShadow(f shadowFrame) {
	d := kv.Difference{ID: f.ID, Key: string(f.Key), Live: f.Live.public(), Shadow: f.Shadow.public(), Time: c.shared.cfg.Now().UTC()}
	c.tallyShadow(f.Table, f.Record, f.ID, func(r *kv.ShadowReport) { addComparison(r, d, f.Equal) })
}

// tallyShadow is shadowReports.note for a table that may have been dropped.
func (c *conflictManager) tallyShadow(table, record, id string, change func(*kv.ShadowReport)) {
	t, err := c.shared.store.table(table)
	if err != nil {
		return
	}
	active := ""
	if rec, ok := c.shared.store.shadow(t); ok {
		active = c.shadowID(rec)
	}
	c.shared.store.shadows.note(table, record, active, id, change)
}

// dropEndedShadowReports drops the reports on shadows that have ended.
func (c *conflictManager) dropEndedShadowReports() {
	active := map[string]string{}
	for _, t := range c.shared.store.sortedTables() {
		if rec, ok := c.shared.store.shadow(t); ok {
			active[t.name] = rec.ID(c.shared.codec.Codec)
		}
	}
	c.shared.store.shadows.keep(active)
}

func frameOfOutcome(o kv.Outcome) outcomeFrame {
	return outcomeFrame{State: o.State, Verdict: o.Verdict, Value: o.Value, Reason: o.Reason}
}

func (f outcomeFrame) public() kv.Outcome {
	return kv.Outcome{State: f.State, Verdict: f.Verdict, Value: f.Value, Reason: f.Reason}
}

// A shadow's check_write sees the writes that the active handler's check, if any, accepts. The node tells all members what
// it would have refused.

// maxRefusalBytes bounds the message of a refusal in a report.
const maxRefusalBytes = 1 << 10

// refusalFrame reports a write that the shadow with this Record would have refused.
type refusalFrame struct {
	_       struct{} `cbor:",toarray"`
	Table   string
	Record  string
	ID      []byte // the same for all attempts at the write
	Key     []byte
	User    string
	Message string
}

// showToShadow lets a shadow check writes that are stored without an examination. It never fails them.
func (e *Engine) showToShadow(ctx context.Context, request writeRequest, ws []replica.Write) {
	if !request.table.checks.isShadowed.Load() || !request.isOfClient() {
		return
	}
	t, r := request.table, new(request)         // a copy, so that the requests of other tables stay on the stack
	r.isForShadow, r.policy = true, answerLater // a shadow waits for no missing record
	check := writeCheck{engine: e, t: t, isShadowed: true}
	for _, w := range ws {
		var isNew []bool
		if w.Edit != nil {
			w.Edit = new(*w.Edit)
		}
		one := []replica.Write{w}
		t.partition(w.Key).view(func(*replica.Replica) { isNew, _ = e.shared.findNewLocked(t, one) })
		if !slices.Contains(isNew, true) {
			continue
		}
		if x, err := e.examine(ctx, r, one[0]); err == nil {
			_ = check.run(ctx, x.changes()) // without a handler's check it has no errors
		}
	}
}

// runShadowCheck reports the changes of one write if the table's shadow refuses them, or traps.
func (e *Engine) runShadowCheck(ctx context.Context, t *table, checker valueChecker, changes []writecheck.Write) {
	sh := e.shared
	rec, hasShadow := sh.store.shadow(t)
	if !hasShadow {
		return
	}
	handler, err := sh.loadCheck(ctx, rec)
	if err != nil {
		return // health reports a module that does not load
	}
	refusal, err := runCheck(ctx, handler, checker, changes)
	if trap, isTrap := asTrap(err); isTrap {
		refusal = "the check has crashed: " + trap.Reason
	}
	if refusal == "" {
		return
	}
	first := changes[0]
	var sums []byte
	for _, part := range [][]byte{first.Key, first.Before, first.After, []byte(first.User.Name)} {
		sum := hash128(part)
		sums = append(sums, sum[:]...)
	}
	id := hash128(sums)
	sh.notify(shadowRefused{t, rec, refusalFrame{
		Table: t.name, ID: id[:], Key: first.Key, User: validText(first.User.Name), Message: validText(refusal[:min(len(refusal), maxRefusalBytes)]),
	}})
}

// shadowRefused is the input with which a writer has a refusal reported.
type shadowRefused struct {
	t      *table
	shadow catalogue.Handler
	frame  refusalFrame
}

func (e shadowRefused) apply(c *Core) {
	e.frame.Record = c.conflicts.shadowID(e.shadow)
	_ = c.conflicts.onRefusal(c.shared.cfg.Actor, e.frame) // it has no errors
	if e.t.isReplicated() {
		c.members.broadcast(c.shared.codec.frame(frameRefusal, e.frame))
	}
}

func (c *conflictManager) onRefusal(_ clock.Actor, f refusalFrame) error {
	refusal := kv.Refusal{Key: string(f.Key), User: f.User, Message: f.Message, Time: c.shared.cfg.Now().UTC()}
	c.tallyShadow(f.Table, f.Record, string(f.ID), func(r *kv.ShadowReport) {
		r.Refused++
		r.Refusals = slices.Insert(r.Refusals[:min(len(r.Refusals), maxDifferences-1)], 0, refusal)
	})
	return nil
}

// A rebased write leaves no conflict for the merger to find, and in a table with a check, that is every late write. So the
// node that has stored such a write runs the shadow on its merge, in the background.

const (
	// maxShadowedBytes bounds shadowedBytes, the size of the runs in progress.
	// Further rebases are not compared, so a slow shadow delays nobody.
	maxShadowedBytes = 16 << 20
	// shadowedRunBytes is what a run counts for besides its values.
	shadowedRunBytes = 256 << 10
)

// prepareShadow notes the table's shadow, if it has one. Its run outlasts the request, so the caller's values are copied.
func (x *examination) prepareShadow() {
	rec, hasShadow := x.engine.shared.store.shadow(x.t)
	if !hasShadow || x.request.isForShadow {
		return
	}
	x.shadow = &rec
	x.sent.Value = bytes.Clone(x.sent.Value)
	x.base.Bytes = bytes.Clone(x.base.Bytes)
}

// showMergeToShadow is called after the commit, since a refused write is merged with nothing.
func (x *examination) showMergeToShadow() {
	if x.shadow != nil && !x.shadow.DecidesAlike(x.job.handler) {
		x.engine.shared.notify(rebaseCommitted{job: x.job, live: x.result, shadow: *x.shadow})
	}
}

// rebaseCommitted is the input that starts such a run.
type rebaseCommitted struct {
	job    Job
	live   view
	shadow catalogue.Handler
}

func (e rebaseCommitted) apply(core *Core) {
	c, job := &core.conflicts, e.job
	if c.shadowedBytes >= maxShadowedBytes {
		return
	}
	c.shadowedBytes += shadowedSize(job)
	job.handler, job.record = e.shadow, c.shadowID(e.shadow)
	c.do(ShadowConflict{Job: job, live: e.live})
}

// shadowedSize counts the two sides twice, which allows for the base and the result.
func shadowedSize(job Job) int {
	return shadowedRunBytes + 2*(len(job.versions[0].Value)+len(job.versions[1].Value))
}

func (c *conflictManager) onShadowOfRebaseFinished(e shadowFinished) {
	c.shadowedBytes -= shadowedSize(e.job)
	if _, isTrap := asTrap(e.err); e.err == nil || isTrap { // health reports a module that does not load
		c.reportComparison(e)
	}
}
