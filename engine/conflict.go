package engine

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/reports"
	"github.com/kvnode/kvnode/kv"
)

// Conflict resolution.
//
// Concurrent writes to a key are all kept, as siblings. What readers see, the view, is a pure
// function of the siblings in canonical order, their base (the version that they all overwrote),
// and the table's handler. The view is cached, but never written back. Nodes with the same siblings
// therefore agree without coordination, and resolving a conflict cannot create another. The
// conflict ends when a client writes with a context that covers all siblings.
//
// Any node runs the handler on demand, on the reader's goroutine (conflict_job.go,
// conflict_view.go). In addition, each conflict has one merger, chosen among the ready members by
// rendezvous hashing, which runs the handler without being asked:
//
//   - Whenever a key gains siblings, the node records the conflict in its journal
//     (conflict_journal.go) and queues it. All conflicts are queued again when the members,
//     handlers or quarantines change.
//   - The queue waits until the membership has been stable for StableView, so that the members
//     agree on the mergers. It is processed at a bounded rate, since no client waits for it.
//   - If the value of the base is missing, it is fetched from the peers first (conflict_base.go).
//   - The merger emits a RunHandler effect, and broadcasts the verdict for the other journals.
//
// Whichever node finds overlaps keeps what lost, and tells the others (conflict_overlaps.go). So does a
// node at which a write replaces siblings that the handler has failed to resolve (conflict_overlaps.go).
//
// Only a trap at the merger quarantines the conflict and restarts the node (conflict_trap.go). A
// trap during a read affects only what that node's readers see. A table without a handler uses its
// policy: keep the siblings, last writer wins, or restart.

const (
	// maxHandlerRuns bounds the merger's concurrent handler runs.
	maxHandlerRuns = 4
	// maxConsidered bounds the conflicts that are processed per tick. No client waits for the
	// merger, so heartbeats, repair and reads take priority.
	maxConsidered = 500
	// maxConsideredWhenBusy is that bound while repair or readers are busy.
	maxConsideredWhenBusy = 50
	// handlerRetry is the delay after this host has failed to run a handler.
	handlerRetry = time.Second
	// stackBufferBytes is the size of the stack buffers in which names are concatenated for
	// hashing.
	stackBufferBytes = 128
)

// conflictManager queues the conflicts that this node must examine, and acts as the merger for its
// share of them.
type conflictManager struct {
	*env

	members    *membership
	boot       *boot
	retirement *retirement
	repair     *repairs
	outgoing   *outgoing
	ackTracker *ackTracker
	audit      *audit

	pending []tableKey
	queued  map[tableKey]struct{}
	running map[tableKey]struct{}
	large   largeJobs
	// shadowedBytes is described in plugin_shadow.go.
	shadowedBytes int
	// allowance is how many more conflicts may be taken from pending before the next tick.
	allowance int
	// deferred holds the conflicts that could not be resolved yet. They are queued again at
	// retryAt.
	deferred []tableKey
	retryAt  time.Time
	// bases holds the conflicts whose base is being fetched.
	bases map[tableKey]*baseFetch
	// rescan is set if all conflicts must be queued again, because the members, handlers or
	// quarantines have changed.
	rescan     bool
	generation uint64
	// quarantineSeen is when this node learned of each quarantine. Restart intensity is measured by
	// the local clock.
	quarantineSeen map[string]time.Time
	// pauseReported is the time of the last EventRestartsPaused.
	pauseReported time.Time
	// undated holds the quarantines that were learned during startup, and whose authors have not
	// been heard from yet. The value is when this node learned of each; see estimateAge.
	undated map[string]time.Time
	// keyFetches lists the keys whose records are being fetched; see edit_fetch.go.
	keyFetches []*keyFetch
	unresolved unresolvedKeys
	lastFetch  uint64 // the number of the last fetch of a history
	// overlapEvents limits the events of each table. journalEpochs is what the journal last learned of
	// the tables.
	overlapEvents map[string]overlapEvents
	journalEpochs knownEpochs
	reportSender  reports.Sender[clock.Actor]
}

// tableKey identifies a key within one epoch of a table.
type tableKey struct {
	table string
	epoch uint64
	key   string
}

func newConflictManager() conflictManager {
	return conflictManager{
		queued: map[tableKey]struct{}{}, running: map[tableKey]struct{}{}, bases: map[tableKey]*baseFetch{}, quarantineSeen: map[string]time.Time{}, undated: map[string]time.Time{},
		overlapEvents: map[string]overlapEvents{},
	}
}

func (c *conflictManager) enqueue(id tableKey) {
	if _, ok := c.queued[id]; ok {
		return
	}
	c.queued[id] = struct{}{}
	c.pending = append(c.pending, id)
}

// conflictID identifies a conflict by its table, key and siblings. It is the same on every node.
func conflictID(table string, epoch uint64, key, siblings string) string {
	b := append(append(make([]byte, 0, stackBufferBytes), table...), 0)
	b = binary.BigEndian.AppendUint64(b, epoch)
	sum := hash128(append(append(append(b, key...), 0), siblings...))
	return hex.EncodeToString(sum[:6])
}

// noticeConflict examines keys that have just changed. If one has siblings that differ, the conflict
// is journaled and queued.
func (c *conflictManager) noticeConflict(t *table, keys ...string) {
	var candidates []string
	for _, key := range keys {
		var versions []replica.Version
		if _, isSole := t.partition(key).sole(key); !isSole {
			versions = t.siblings(key)
		}
		if len(versions) < 2 {
			t.views.drop(key)
			c.unresolved.noticeEnded(tableKey{t.name, t.epoch, key})
			continue
		}
		t.batches.newGarbage.Add(1)
		if distinct, _ := t.distinct(key, versions); len(distinct) < 2 {
			continue
		}
		if c.shared.isRoutineMerge(t, versions) {
			t.counts.routineMerges.Add(1)
			continue
		}
		if candidates == nil {
			candidates = c.mergerCandidates(t)
		}
		c.recordConflict(t, key, versions, chooseMerger(candidates, t.name, key))
	}
}

// recordConflict journals and queues a conflict, and reports it unless it was known.
func (c *conflictManager) recordConflict(t *table, key string, versions []replica.Version, merger string) {
	first := c.shared.journal.noteOf(t.epoch, t.shown(versions), withOrigin(kv.Conflict{
		ID: conflictID(t.name, t.epoch, key, siblingsHash(versions)), Table: t.name, Key: key,
		Merger: merger, Time: c.now.UTC(), Type: t.conflictType(versions),
	}, originOf(versions)))
	if first {
		c.shared.report(Event{Kind: EventConflict, Table: t.name, Key: key, Attrs: []slog.Attr{slog.Int("siblings", len(versions))}})
	}
	if !c.isRescanDue() {
		c.enqueue(tableKey{t.name, t.epoch, key})
	}
}

// isRescanDue reports whether all conflicts will be queued anyway, as they are after a network
// split.
func (c *conflictManager) isRescanDue() bool { return c.rescan || c.members.generation != c.generation }

// rebuildJournal adds all open conflicts and their quarantines to the journal.
func (c *conflictManager) rebuildJournal() {
	for _, t := range c.shared.store.sortedTables() {
		c.noticeConflict(t, t.conflicts()...)
	}
	for _, q := range inOrder(c.shared.store.quarantines()) {
		c.listQuarantine(q)
	}
}

// merger returns the name of the ready, connected member that runs the handler for a key.
func (c *conflictManager) merger(t *table, key string) string {
	return chooseMerger(c.mergerCandidates(t), t.name, key)
}

// mergerCandidates returns the names of the members that can be mergers for a table.
func (c *conflictManager) mergerCandidates(t *table) []string {
	if !t.isReplicated() {
		return []string{c.shared.cfg.Name}
	}
	rewriter := c.rewriterOf(t)
	names := make([]string, 0, 1+len(c.members.sorted))
	if c.boot.ready && c.leaving == nil && c.shared.loader.rewriter() == rewriter {
		names = append(names, c.shared.cfg.Name)
	}
	for _, p := range c.members.sorted {
		if p.hello.Ready && !p.hello.Leaving && p.hello.Rewriter == rewriter {
			names = append(names, p.hello.Name)
		}
	}
	return names
}

// chooseMerger picks one of the candidates by rendezvous hashing (Thaler and Ravishankar, 1996).
func chooseMerger(candidates []string, table, key string) string {
	best, weight := "", uint64(0)
	for _, name := range candidates {
		b := append(append(make([]byte, 0, stackBufferBytes), name...), 0)
		b = append(append(append(b, table...), 0), key...)
		if w := xxh3.Hash(b); best == "" || w > weight {
			best, weight = name, w
		}
	}
	return best
}

// rewriterOf returns the metering version that the table's handler requires. A node with another
// version cannot run it, and so cannot be a merger.
func (c *conflictManager) rewriterOf(t *table) int {
	if rec, ok := c.shared.store.handler(t); ok {
		return rec.Rewriter
	}
	return c.shared.loader.rewriter()
}

// tick processes the queue, once the membership is stable.
func (c *conflictManager) tick() {
	c.tickUnresolved()
	c.sendReports()
	if c.mustWait() {
		return
	}
	if c.generation != c.members.generation {
		c.generation, c.rescan = c.members.generation, true
		c.retryWaivedBases()
	}
	if c.rescan {
		c.rescan = false
		c.enqueueAll()
	}
	c.retryDeferred()
	c.retryForMemory()
	c.allowance = maxConsidered
	if c.isBusy() {
		c.allowance = maxConsideredWhenBusy
	}
	c.considerPending()
}

// isBusy reports whether a transfer is running, or readers have run more than maxConsideredWhenBusy
// handlers since the last call.
func (c *conflictManager) isBusy() bool {
	return c.shared.store.runs.byReaders.Swap(0) > maxConsideredWhenBusy || len(c.repair.incoming) > 0
}

// considerPending processes the queue as far as this tick's allowance permits.
func (c *conflictManager) considerPending() {
	for ; c.allowance > 0; c.allowance-- {
		if len(c.pending) == 0 || len(c.running) >= maxHandlerRuns || c.mustWait() {
			return
		}
		id := c.pending[0]
		c.pending = c.pending[1:]
		delete(c.queued, id)
		c.consider(id)
	}
}

// mustWait reports whether this node may not act as a merger now.
func (c *conflictManager) mustWait() bool {
	return !c.boot.ready || c.leaving != nil || c.now.Sub(c.members.changed) < c.shared.cfg.StableView
}

// enqueueAll queues every key with siblings.
func (c *conflictManager) enqueueAll() {
	for _, t := range c.shared.store.sortedTables() {
		for _, key := range t.conflicts() {
			c.enqueue(tableKey{t.name, t.epoch, key})
		}
	}
}

func (c *conflictManager) retryDeferred() {
	if len(c.deferred) == 0 || c.now.Before(c.retryAt) {
		return
	}
	for _, id := range c.deferred {
		c.enqueue(id)
	}
	c.deferred = nil
	c.forgetBases()
	c.do(PrepareHandlers{})
}

// deferJob makes the conflict of a job wait for handlerRetry before it is considered again.
func (c *conflictManager) deferJob(job Job) {
	c.deferred = append(c.deferred, job.id())
	c.retryAt = c.now.Add(handlerRetry)
}

// consider decides what to do about one conflict: nothing, apply the policy, or run the handler.
func (c *conflictManager) consider(id tableKey) {
	t, err := c.shared.store.table(id.table)
	if err != nil || t.epoch != id.epoch {
		return
	}
	versions := t.siblings(id.key)
	if len(versions) < 2 {
		t.views.drop(id.key)
		return
	}
	job, have := c.shared.job(t, id.key, versions)
	if job.isRoutine {
		return
	}
	c.noticeUnresolved(job, have)
	if have && len(job.versions) > 1 && c.fetchBase(job) {
		return
	}
	if len(job.versions) < 2 || c.merger(t, id.key) != c.shared.cfg.Name && !c.replacesMerger(job) {
		return
	}
	_, isQuarantined := c.shared.quarantined(job)
	switch {
	case isQuarantined, job.handler.Disabled:
	case !have && t.options.Unresolved == kv.RestartNode:
		c.trapped(job, "the table's policy restarts the merging node")
	case !have:
	default:
		c.resolveAsMerger(job)
	}
	c.compareShadow(job, have, isQuarantined)
}

// resolveAsMerger runs the handler on a conflict, unless its result is cached or a run is in
// progress.
func (c *conflictManager) resolveAsMerger(job Job) {
	if v, done := c.shared.loader.cached(job); done {
		// Record the cached verdict unless the journal already has this handler's. During a split,
		// another handler may have resolved the conflict since.
		if by, isResolved := c.shared.journal.resolvedBy(job.conflict()); !isResolved || by != job.handler.SHA256+job.handler.Config {
			c.shared.noteVerdict(job, v)
			c.broadcastVerdict(job, v)
		}
		return
	}
	if _, running := c.running[job.id()]; running {
		return // it is reconsidered when that run ends
	}
	if c.startJob(job) {
		c.do(RunHandler{Job: job})
	}
}

// onHandlerFinished handles the outcome of a handler run.
func (c *conflictManager) onHandlerFinished(e handlerFinished) {
	c.endJob(e.job)
	switch trap, isTrap := asTrap(e.err); {
	case isTrap:
		c.enqueue(e.job.id()) // the siblings or the handler may have changed meanwhile
		c.trapped(e.job, trap.Reason)
	case errors.Is(e.err, kv.ErrOverloaded): // see retryForMemory
	case e.err != nil:
		c.deferJob(e.job)
		if !errors.Is(e.err, errBaseMissing) && !errors.Is(e.err, errHistoryMissing) { // not a failure: the base is fetched again, since a new peer may have it
			c.shared.report(Event{Kind: EventError, Table: e.job.t.name, Key: e.job.key, Err: e.err})
		}
	default:
		c.broadcastVerdict(e.job, e.view)
		c.shared.report(Event{
			Kind: EventResolved, Table: e.job.t.name, Key: e.job.key,
			Attrs: []slog.Attr{slog.String("verdict", e.view.verdict), slog.Uint64("fuel", e.view.fuel)},
		})
		c.reconsider(e.job.id())
	}
	c.considerPending()
}

// reconsider examines a conflict that was just resolved, because a shadow may be waiting for that,
// and the siblings or the handler may have changed. It bypasses the queue if it can. During a long
// wait there, the journal would evict the verdict, which would then be broadcast again.
func (c *conflictManager) reconsider(id tableKey) {
	if _, queued := c.queued[id]; queued || c.mustWait() || c.isRescanDue() {
		c.enqueue(id)
		return
	}
	c.consider(id)
}

// maxBroadcastValue bounds the value in a verdict frame. A larger one is recomputed wherever it is
// needed.
const maxBroadcastValue = 64 << 10

// broadcastVerdict sends the merger's verdict to the other members, for their journals.
func (c *conflictManager) broadcastVerdict(job Job, v view) {
	if !job.t.isReplicated() {
		return
	}
	f := job.verdictFrame(v)
	f.Merger = c.shared.cfg.Name
	c.members.broadcast(c.shared.codec.frame(frameVerdict, f))
}

// verdictFrame returns the frame for a verdict, without its merger.
func (j Job) verdictFrame(v view) verdictFrame {
	f := verdictFrame{
		ID: j.conflict(), Table: j.t.name, Key: []byte(j.key), State: v.state, Verdict: v.verdict, Reason: v.reason,
		Plugin: j.handler.Plugin, SHA256: j.handler.SHA256, Fuel: v.fuel, Took: uint64(v.took),
	}
	if len(v.value) <= maxBroadcastValue {
		f.Value = v.value
	}
	return f
}

// onEnded records conflicts that were resolved or settled at another member. If this frame is lost,
// they appear as overwritten.
func (c *conflictManager) onEnded(_ clock.Actor, f endedFrame) error {
	for _, id := range f.IDs {
		c.shared.journal.end(id, f.End)
	}
	return nil
}

// onVerdict records another member's verdict. The frame does not say which configuration the module had,
// so it is taken to be the one that this node knows.
func (c *conflictManager) onVerdict(_ clock.Actor, f verdictFrame) error {
	c.noticeVerdict(f)
	entry, epoch := f.entry(c.now), uint64(0)
	if t, err := c.shared.store.table(f.Table); err == nil {
		epoch = t.epoch
		if rec, _ := c.shared.store.handler(t); rec.SHA256 == f.SHA256 {
			entry.Config = rec.Config
		}
		if lacksHistory(entry) { // see replacesMerger
			c.enqueue(tableKey{t.name, t.epoch, entry.Key})
		}
	}
	c.shared.journal.noteOf(epoch, nil, entry)
	return nil
}

// entry returns the verdict as an entry of the journal.
func (f verdictFrame) entry(now time.Time) kv.Conflict {
	return kv.Conflict{
		ID: f.ID, Table: f.Table, Key: string(f.Key), Merger: f.Merger, State: f.State, Verdict: f.Verdict, Value: f.Value, Reason: f.Reason,
		Plugin: f.Plugin, SHA256: f.SHA256, Fuel: f.Fuel, Took: time.Duration(f.Took), Time: now.UTC(),
	}
}

// A handler's call for which this node has no memory fails with ErrOverloaded. That says nothing about
// the conflict, so it is not cached, and the key is unavailable only here. The merger, watchers and
// indexes try again after a pause. The pause grows while calls keep failing, since one that never fits
// costs processor time until it is aborted.

// maxMemoryRetry is the longest of those pauses.
const maxMemoryRetry = 8 * handlerRetry

// memoryRetries holds the conflicts whose handler has lacked memory. Safe for concurrent use.
type memoryRetries struct {
	mu    sync.Mutex // guards the fields below
	keys  map[tableKey]struct{}
	last  Event // describes the latest failure
	at    time.Time
	pause time.Duration
}

// add records that the handler of a conflict has lacked memory.
func (r *memoryRetries) add(id tableKey, err error, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.keys == nil {
		if now.Sub(r.at) > maxMemoryRetry {
			r.pause = 0
		}
		r.pause = min(max(2*r.pause, handlerRetry), maxMemoryRetry)
		r.keys, r.at = map[tableKey]struct{}{}, now.Add(r.pause)
	}
	r.keys[id] = struct{}{}
	r.last = Event{Kind: EventError, Table: id.table, Key: id.key, Err: err}
}

// takeDue returns the conflicts once their pause is over, with one event for all of them.
func (r *memoryRetries) takeDue(now time.Time) (keys map[tableKey]struct{}, last Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !now.Before(r.at) {
		keys, r.keys = r.keys, nil
	}
	return keys, r.last
}

// retryForMemory has the conflicts whose handler has lacked memory resolved again.
func (c *conflictManager) retryForMemory() {
	keys, last := c.shared.store.runs.lackedMemory.takeDue(c.now)
	if keys == nil {
		return
	}
	c.shared.report(last)
	for id := range keys {
		if t, err := c.shared.store.table(id.table); err == nil {
			t.log.Rejudge(id.key)
			c.enqueue(id)
		}
	}
}
