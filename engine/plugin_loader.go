package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/kv"
)

// moduleChunk is the size of the chunks in which the catalogue stores a module.
const moduleChunk = 128 << 10

var (
	errModuleMissing = errors.New("not all of the module's bytes have arrived: if they do not arrive, install it again or activate another one")
	errBaseMissing   = errors.New("the base of these versions is being fetched from another member")
	errRewriter      = errors.New("this node's metering version differs from the one that the handler requires")
)

// loader compiles and caches modules. Safe for concurrent use; no shared lock is held during
// compilation.
type loader struct {
	store    *store
	resolver Resolver
	now      func() time.Time
	report   func(...Event)
	memory   *memlimit.Limit

	mu     sync.Mutex
	loaded map[moduleID]*loadedModule
	uses   uint64 // counts the calls of enter
	// impure holds the SHA-256 of each module that was reported to be impure.
	impure map[string]struct{}
	// sections caches what active modules declare, by SHA-256.
	sections map[string]moduleSections
	closed   bool
}

// moduleID is what a compiled module depends on.
type moduleID struct {
	sha256 string
	limits kv.Limits
}

func moduleOf(r catalogue.Handler) moduleID { return moduleID{sha256: r.SHA256, limits: r.Limits} }

// loadedModule is one attempt to load a module. done is closed once handler and err are set.
type loadedModule struct {
	done        chan struct{}
	isAnnounced bool   // watchers were notified of the load; guarded by loader.mu
	lastUse     uint64 // the value of loader.uses when it was last asked for; guarded by loader.mu
	handler     LoadedHandler
	err         error
}

func newLoader(s *store, r Resolver, now func() time.Time, report func(...Event)) *loader {
	return &loader{
		store: s, resolver: r, now: now, report: report,
		loaded: map[moduleID]*loadedModule{}, impure: map[string]struct{}{}, sections: map[string]moduleSections{},
	}
}

func (l *loader) rewriter() int { return l.resolver.Rewriter() }

// run runs one job, and repeats it if the module turned out to be impure meanwhile. The error is a
// *Trap, or says why this host cannot run the handler now.
func (l *loader) run(ctx context.Context, job Job) (view, error) {
	if job.handler.Rewriter != l.rewriter() {
		return view{}, errRewriter
	}
	if job.awaitsBase() {
		return view{}, errBaseMissing
	}
	loaded, err := l.load(ctx, job.handler)
	if err != nil {
		return view{}, err
	}
	for {
		trusted := impurityOf(loaded) == nil
		v, err := l.call(ctx, loaded, job)
		impurity := impurityOf(loaded)
		if impurity == nil || !trusted {
			return v, err
		}
		l.discardImpureViews(job, impurity)
	}
}

// call runs the job once. The view has the duration even if there is an error.
func (l *loader) call(ctx context.Context, loaded LoadedHandler, job Job) (view, error) {
	begin := l.now()
	w, err := job.resolveWith(ctx, loaded)
	took := l.now().Sub(begin)
	if trap, ok := asTrap(err); ok {
		return view{took: took, calls: w.calls, fuel: w.fuel}, &Trap{Reason: validText(trap.Reason), Fuel: trap.Fuel}
	}
	if err != nil {
		return view{took: took}, fmt.Errorf("run the handler: %w", err)
	}
	w.took = took
	if !job.isShadow {
		job.cache(w)
	}
	return w, nil
}

// impurityOf returns the evidence that a handler is impure, or nil.
func impurityOf(loaded LoadedHandler) error {
	if d, ok := loaded.(PurityReporter); ok {
		return d.Doubt()
	}
	return nil
}

// discardImpureViews discards the cached views of a module, which may depend on earlier calls, and
// reports the module once.
func (l *loader) discardImpureViews(job Job, impurity error) {
	sha := job.handler.SHA256
	for _, t := range l.store.sortedTables() {
		if rec, ok := l.store.handler(t); ok && rec.SHA256 == sha {
			t.views.clear()
			t.log.Rejudge(t.conflicts()...)
		}
	}
	if l.markImpure(sha) {
		l.report(Event{Kind: EventImpure, Table: job.t.name, Key: job.key, Err: impurity, Attrs: []slog.Attr{slog.String("plugin", job.handler.Plugin)}})
	}
}

// markImpure records that a module is impure, whatever its limits, and reports whether that was not
// known.
func (l *loader) markImpure(sha256 string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, known := l.impure[sha256]
	l.impure[sha256] = struct{}{}
	return !known
}

// validText makes a handler's reason valid UTF-8. Frames and records with invalid text would be
// refused.
func validText(s string) string { return strings.ToValidUTF8(s, "?") }

// cached returns the cached view of a job, but only while the module's bytes are present. Whether a
// handler is available must not depend on what a node happens to have cached.
func (l *loader) cached(job Job) (view, bool) {
	if !l.store.hasModule(job.handler.SHA256) {
		return view{}, false
	}
	v, ok := job.cached()
	isTrapOfReader := v.state == kv.Quarantined && v.verdict == "" // that is not a verdict; see keepTrapAsVerdict
	return v, ok && !isTrapOfReader
}

// load returns the compiled module of a handler record, with the record's configuration.
func (l *loader) load(ctx context.Context, r catalogue.Handler) (LoadedHandler, error) {
	loaded, err := l.loadModule(ctx, r)
	if err != nil {
		return nil, err
	}
	return configured(withRemovals(loaded, r), r.Config)
}

// loadModule returns the compiled module of a handler record, if its bytes are present. One of several
// concurrent callers compiles it, and the others wait.
func (l *loader) loadModule(ctx context.Context, r catalogue.Handler) (LoadedHandler, error) {
	for {
		version := l.store.versions().modules
		if !l.store.hasModule(r.SHA256) {
			return nil, errModuleMissing
		}
		m, first, err := l.enter(moduleOf(r))
		if err != nil {
			return nil, err
		}
		if first {
			m.handler, m.err = l.compile(ctx, r)
			close(m.done)
		}
		if err := m.await(ctx); err != nil {
			return nil, err
		}
		if l.store.versions().modules == version {
			return m.handler, m.err
		}
	}
}

// enter returns the latest attempt to load a module. It creates a new attempt if there was none, or
// if the last one failed because the bytes or the memory were missing. In that case first is true, and
// the caller must perform the attempt.
func (l *loader) enter(id moduleID) (m *loadedModule, first bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, false, kv.ErrClosed
	}
	l.uses++
	if m, ok := l.loaded[id]; ok && (!m.failed() || !errors.Is(m.err, errModuleMissing) && !errors.Is(m.err, kv.ErrOverloaded)) {
		m.lastUse = l.uses
		return m, false, nil
	}
	m = &loadedModule{done: make(chan struct{}), lastUse: l.uses}
	l.loaded[id] = m
	return m, true, nil
}

func (l *loader) compile(ctx context.Context, r catalogue.Handler) (LoadedHandler, error) {
	module, err := l.store.module(r.SHA256)
	if err != nil {
		return nil, err
	}
	loaded, err := l.resolver.Load(context.WithoutCancel(ctx), module, r.Limits)
	if err != nil {
		return nil, fmt.Errorf("load module %.12s: %w", r.SHA256, err)
	}
	return loaded, nil
}

// prepare loads the active modules, retrying those that failed, and closes the others. It returns
// the modules that anyone has loaded since its last call, and those whose bytes have disappeared.
func (l *loader) prepare(ctx context.Context) (changed []moduleID, err error) {
	l.forgetFailures()
	active := l.store.activeHandlers()
	changed = l.gone()
	errs := []error{l.closeOthers(active, changed)}
	for _, r := range active {
		if r.Disabled || r.Rewriter != l.rewriter() {
			continue
		}
		switch _, err := l.load(ctx, r); {
		case err == nil && l.markAnnounced(moduleOf(r)):
			changed = append(changed, moduleOf(r))
		case err != nil && !errors.Is(err, errModuleMissing) && !errors.Is(err, kv.ErrClosed):
			errs = append(errs, err)
		}
	}
	return changed, errors.Join(errs...)
}

// markAnnounced returns true the first time that it is called for a loaded module.
func (l *loader) markAnnounced(id moduleID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	m, ok := l.loaded[id]
	if !ok || m.isAnnounced {
		return false
	}
	m.isAnnounced = true
	return true
}

// hasTried reports whether an attempt to load a module has ended, with or without success.
func (l *loader) hasTried(r catalogue.Handler) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	m, ok := l.loaded[moduleOf(r)]
	return ok && (m.finished() || m.failed())
}

// forgetFailures drops failed attempts, so that the next caller retries.
func (l *loader) forgetFailures() {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.loaded, func(_ moduleID, m *loadedModule) bool { return m.failed() })
}

// maxIdleModules is how many inactive modules stay loaded, which makes rollbacks fast. A node keeps at
// most one for each GiB of its memory, so that they leave room for the active ones.
const maxIdleModules = 4

// gone lists the loaded modules whose bytes are no longer present.
func (l *loader) gone() []moduleID {
	l.mu.Lock()
	loaded := slices.Collect(maps.Keys(l.loaded))
	l.mu.Unlock()
	return slices.DeleteFunc(loaded, func(id moduleID) bool { return l.store.hasModule(id.sha256) })
}

// closeOthers closes the modules that are gone, and all inactive ones but the maxIdleModules that
// were used last.
func (l *loader) closeOthers(active []catalogue.Handler, gone []moduleID) error {
	l.mu.Lock()
	var idle []LoadedHandler
	kept, maxIdle := 0, min(maxIdleModules, int(l.memory.Scale(8<<30)>>30))
	latestFirst := func(a, b moduleID) int { return cmp.Compare(l.loaded[b].lastUse, l.loaded[a].lastUse) }
	for _, id := range slices.SortedFunc(maps.Keys(l.loaded), latestFirst) {
		m, isGone := l.loaded[id], slices.Contains(gone, id)
		used := !isGone && slices.ContainsFunc(active, func(r catalogue.Handler) bool { return moduleOf(r) == id })
		if used || !m.finished() {
			continue
		}
		if !isGone && kept < maxIdle {
			kept++
			continue
		}
		delete(l.loaded, id)
		idle = append(idle, m.handler)
	}
	l.mu.Unlock()
	return closeAll(idle)
}

// await waits for the attempt to end. If it has, ctx does not matter. A single select would choose between the two at
// random, and a simulation would not replay.
func (m *loadedModule) await(ctx context.Context) error {
	if m.finished() || m.failed() {
		return nil
	}
	select {
	case <-m.done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for the module: %w", ctx.Err())
	}
}

func (m *loadedModule) finished() bool {
	select {
	case <-m.done:
		return m.err == nil
	default:
		return false
	}
}

func (m *loadedModule) failed() bool {
	select {
	case <-m.done:
		return m.err != nil
	default:
		return false
	}
}

// close closes all modules. Later runs fail with ErrClosed.
func (l *loader) close() error {
	l.mu.Lock()
	l.closed = true
	loaded := slices.Collect(maps.Values(l.loaded))
	l.loaded = map[moduleID]*loadedModule{}
	l.mu.Unlock()
	var idle []LoadedHandler
	for _, m := range loaded {
		<-m.done
		if m.err == nil {
			idle = append(idle, m.handler)
		}
	}
	return closeAll(idle)
}

func closeAll(idle []LoadedHandler) error {
	var errs []error
	for _, loaded := range idle {
		errs = append(errs, loaded.Close())
	}
	return errors.Join(errs...)
}

// activeHandlers lists the handler and shadow records of all open tables.
func (s *store) activeHandlers() []catalogue.Handler {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var out []catalogue.Handler
	for _, t := range s.tablesWithHandlersLocked() {
		if r, ok := s.facts.Handler(t.name, t.epoch, t.options.Handler); ok && !slices.Contains(out, r) {
			out = append(out, r)
		}
		if r, ok := s.facts.Shadow(t.name, t.epoch); ok && !slices.Contains(out, r) {
			out = append(out, r)
		}
	}
	return out
}

// addRunStats returns the sum of r and s.
func addRunStats(r, s kv.RunStats) kv.RunStats {
	return kv.RunStats{
		Runs: r.Runs + s.Runs, Values: r.Values + s.Values, Deletes: r.Deletes + s.Deletes, Keeps: r.Keeps + s.Keeps, Errors: r.Errors + s.Errors,
		Traps: r.Traps + s.Traps, Failures: r.Failures + s.Failures, Fuel: r.Fuel + s.Fuel, Took: r.Took + s.Took,
	}
}

// runOf returns the statistics of a single run.
func runOf(v view, err error) kv.RunStats {
	r := kv.RunStats{Runs: 1, Fuel: v.fuel, Took: v.took}
	if trap, ok := asTrap(err); ok {
		r.Traps, r.Fuel = 1, trap.Fuel
		return r
	}
	if err != nil {
		r.Failures = 1
		return r
	}
	switch kv.VerdictKind(v.verdict) {
	case kv.VerdictValue:
		r.Values = 1
	case kv.VerdictDelete:
		r.Deletes = 1
	case kv.VerdictKeep:
		r.Keeps = 1
	case kv.VerdictError:
		r.Errors = 1
	}
	return r
}

// runs counts the runs of all modules, by SHA-256. Safe for concurrent use.
type runs struct {
	byReaders    atomic.Int64 // runs by readers since the merger last checked
	lackedMemory memoryRetries

	mu sync.Mutex
	m  map[string]kv.RunStats
}

func newRuns() *runs { return &runs{m: map[string]kv.RunStats{}} }

func (r *runs) add(sha256 string, s kv.RunStats) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.m[sha256] = addRunStats(r.m[sha256], s)
}

func (r *runs) of(sha256 string) kv.RunStats {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.m[sha256]
}

// all adds up the runs of all modules.
func (r *runs) all() kv.RunStats {
	r.mu.Lock()
	defer r.mu.Unlock()
	var out kv.RunStats
	for _, s := range r.m {
		out = addRunStats(out, s)
	}
	return out
}

// largeCallBytes is the memory above which a Resolver may run calls one at a time.
const largeCallBytes = 64 << 20

// largeJobs keeps the merger from filling all of its maxHandlerRuns with jobs that wait for each other.
// Only one large job runs, and the conflicts of the others wait here.
type largeJobs struct {
	running   *tableKey
	waiting   []tableKey
	isWaiting map[tableKey]bool
}

// isLarge estimates whether a call of the job may use more than largeCallBytes. A call gets at most all
// versions, and a base that is assumed to be as large as the largest of them.
func (sh *sharedState) isLarge(job Job) bool {
	var sum, base uint64
	for _, v := range job.versions {
		sum, base = sum+uint64(len(v.Value)), max(base, uint64(len(v.Value)))
	}
	if given := job.given(); given != nil {
		base = uint64(len(given.Value))
	}
	l := job.handler.Limits
	return cmp.Or(l.MemoryBytes, sh.loader.resolver.Defaults().MemoryBytes)+l.MemoryPerByte*(sum+base) > largeCallBytes
}

// startJob marks a job as running and returns true, unless it has to wait for another large one. Its
// conflict is then considered again by endJob.
func (c *conflictManager) startJob(job Job) bool {
	id, large := job.id(), &c.large
	switch {
	case !c.shared.isLarge(job):
	case large.running == nil:
		large.running = &id
	case large.isWaiting[id]:
		return false
	default:
		if large.isWaiting == nil {
			large.isWaiting = map[tableKey]bool{}
		}
		large.waiting, large.isWaiting[id] = append(large.waiting, id), true
		return false
	}
	c.running[id] = struct{}{}
	return true
}

// endJob undoes startJob, and gives the next large job its turn.
func (c *conflictManager) endJob(job Job) {
	delete(c.running, job.id())
	large := &c.large
	if large.running == nil || *large.running != job.id() {
		return
	}
	for large.running = nil; large.running == nil && len(large.waiting) > 0; {
		id := large.waiting[0]
		large.waiting = large.waiting[1:]
		delete(large.isWaiting, id)
		if len(c.running) < maxHandlerRuns {
			c.reconsider(id)
		} else {
			c.enqueue(id)
		}
	}
	if len(large.waiting) == 0 {
		large.waiting, large.isWaiting = nil, nil
	}
}
