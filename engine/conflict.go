package engine

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

const (
	// maxHandlerRuns bounds the handler runs that the merger has under way.
	maxHandlerRuns = 4
	// maxConsidered bounds the conflicts that are looked at from one tick to the next. Nobody waits
	// for the merger, so heartbeats, repair and readers come first.
	maxConsidered = 500
	// maxConsideredWhenBusy is that bound while repair or readers are at work.
	maxConsideredWhenBusy = 50
	// handlerRetry is the pause after this host could not run a handler.
	handlerRetry = time.Second
	// stackBufferBytes is the room on the stack for names that are hashed together, in bytes.
	stackBufferBytes = 128
)

// conflictManager are the conflicts that this node has to look at.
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
	// allowance is how many more may be taken from pending before the next tick.
	allowance int
	// deferred holds the conflicts that this host could not judge, until retryAt.
	deferred []tableKey
	retryAt  time.Time
	// bases are the conflicts whose base is asked for.
	bases map[tableKey]*baseFetch
	// rescan says that all conflicts must be looked at again: the members, the handlers or the quarantines have changed.
	rescan     bool
	generation uint64
	// quarantineSeen is when this node learned of each quarantine: the restart intensity counts by its own clock.
	quarantineSeen map[string]time.Time
	// undated are those that it has learned of while it caught up, and when, as long as it has not heard from their authors.
	undated map[string]time.Time
	// keyFetches are the keys for which the members are asked because a write expects what is not here.
	keyFetches []*keyFetch
}

type tableKey struct {
	table string
	epoch uint64
	key   string
}

func newConflictManager() conflictManager {
	return conflictManager{queued: map[tableKey]struct{}{}, running: map[tableKey]struct{}{}, bases: map[tableKey]*baseFetch{}, quarantineSeen: map[string]time.Time{}, undated: map[string]time.Time{}}
}

func (c *conflictManager) enqueue(id tableKey) {
	if _, ok := c.queued[id]; ok {
		return
	}
	c.queued[id] = struct{}{}
	c.pending = append(c.pending, id)
}

// conflictID names table, key and siblings; the same on every node.
func conflictID(table string, epoch uint64, key, siblings string) string {
	b := append(append(make([]byte, 0, stackBufferBytes), table...), 0)
	b = binary.BigEndian.AppendUint64(b, epoch)
	sum := hash128(append(append(append(b, key...), 0), siblings...))
	return hex.EncodeToString(sum[:6])
}

// noticeConflict looks at a key that just changed.
func (c *conflictManager) noticeConflict(t *table, key string) {
	var versions []replica.Version
	if _, isSole := t.partition(key).sole(key); !isSole {
		versions = t.siblings(key)
	}
	if len(versions) < 2 {
		t.views.drop(key)
		return
	}
	if len(collapse(versions)) < 2 {
		return
	}
	first := c.journal.noteOf(versions, withOrigin(Conflict{
		ID: conflictID(t.name, t.epoch, key, siblingsHash(versions)), Table: t.name, Key: key,
		Merger: c.merger(t, key), Time: c.now.UTC(),
	}, c.store.originOf(versions)))
	if first {
		c.report(Event{Kind: EventConflict, Table: t.name, Key: key, Attrs: []slog.Attr{slog.Int("siblings", len(versions))}})
	}
	if !c.isRescanDue() {
		c.enqueue(tableKey{t.name, t.epoch, key})
	}
}

// isRescanDue says whether all conflicts will be queued anyway, as they are after a split.
func (c *conflictManager) isRescanDue() bool { return c.rescan || c.members.generation != c.generation }

// rebuildJournal puts all conflicts into the journal, with what is known of their quarantines.
func (c *conflictManager) rebuildJournal() {
	for _, t := range c.store.sortedTables() {
		for _, key := range t.conflicts() {
			c.noticeConflict(t, key)
		}
	}
	c.store.mu.RLock()
	defer c.store.mu.RUnlock()
	for _, key := range slices.Sorted(maps.Keys(c.store.facts.Quarantines)) {
		c.listQuarantineLocked(c.store.facts.Quarantines[key])
	}
}

// merger names the one ready, connected member that runs the handler for a key (rendezvous hashing: Thaler, Ravishankar 1996).
func (c *conflictManager) merger(t *table, key string) string {
	if t.options.Local {
		return c.cfg.Name
	}
	rewriter := c.rewriterOf(t)
	best, weight := "", uint64(0)
	vote := func(name string) {
		b := append(append(make([]byte, 0, stackBufferBytes), name...), 0)
		b = append(append(append(b, t.name...), 0), key...)
		if w := xxh3.Hash(b); best == "" || w > weight {
			best, weight = name, w
		}
	}
	if c.boot.ready && c.leaving == nil && c.loader.rewriter() == rewriter {
		vote(c.cfg.Name)
	}
	for _, p := range c.members.sorted {
		if p.hello.Ready && !p.hello.Leaving && p.hello.Rewriter == rewriter {
			vote(p.hello.Name)
		}
	}
	return best
}

// rewriterOf is the version of the metering that the table's handler record asks for: who has another cannot run it and is no merger.
func (c *conflictManager) rewriterOf(t *table) int {
	if rec, ok := c.store.handler(t); ok {
		return rec.Rewriter
	}
	return c.loader.rewriter()
}

// tick judges the conflicts of which this node is the merger, once its view of the members is stable.
func (c *conflictManager) tick() {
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
	c.allowance = maxConsidered
	if c.isBusy() {
		c.allowance = maxConsideredWhenBusy
	}
	c.considerPending()
}

// isBusy says whether the node takes a transfer, or readers have had more conflicts judged since it
// was last asked than a merger that holds back would have.
func (c *conflictManager) isBusy() bool {
	return c.store.runs.byReaders.Swap(0) > maxConsideredWhenBusy || len(c.repair.incoming) > 0
}

// considerPending goes on with the queue, as far as this tick allows.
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

// mustWait says whether this node may not act as a merger now.
func (c *conflictManager) mustWait() bool {
	return !c.boot.ready || c.leaving != nil || c.now.Sub(c.members.changed) < c.cfg.StableView
}

// enqueueAll queues every key with siblings.
func (c *conflictManager) enqueueAll() {
	for _, t := range c.store.sortedTables() {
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

// consider decides what to do about one conflict: nothing, the policy, or a run of the handler.
func (c *conflictManager) consider(id tableKey) {
	t, err := c.store.table(id.table)
	if err != nil || t.epoch != id.epoch {
		return
	}
	versions := t.siblings(id.key)
	if len(versions) < 2 {
		t.views.drop(id.key)
		return
	}
	job, have := c.job(t, id.key, versions)
	if have && len(job.versions) > 1 && c.fetchBase(job) {
		return
	}
	if len(job.versions) < 2 || c.merger(t, id.key) != c.cfg.Name {
		return
	}
	_, isQuarantined := c.store.quarantined(job)
	switch {
	case isQuarantined, job.handler.Disabled:
	case !have && t.options.Unresolved == RestartNode:
		c.trapped(job, "the table's policy restarts the merging node")
	case !have:
	default:
		c.resolveAsMerger(job)
	}
	c.compareShadow(job, have, isQuarantined)
}

// resolveAsMerger lets this node, the merger, judge a conflict, unless that is done or under way.
func (c *conflictManager) resolveAsMerger(job Job) {
	if v, done := c.loader.cached(job); done {
		if by, isResolved := c.journal.resolvedBy(job.conflict()); !isResolved || by != job.handler.SHA256 { // in a split another handler has judged it since
			c.noteVerdict(job, v)
			c.broadcastVerdict(job, v)
		}
		return
	}
	if _, running := c.running[job.id()]; running {
		return // looked at again when that run ends
	}
	c.running[job.id()] = struct{}{}
	c.do(RunHandler{Job: job})
}

// onHandlerFinished takes the outcome of a handler's run.
func (c *conflictManager) onHandlerFinished(e handlerFinished) {
	delete(c.running, e.job.id())
	switch trap, isTrap := asTrap(e.err); {
	case isTrap:
		c.enqueue(e.job.id()) // the siblings or the handler may have changed meanwhile
		c.trapped(e.job, trap.Reason)
	case e.err != nil:
		c.deferred = append(c.deferred, e.job.id())
		c.retryAt = c.now.Add(handlerRetry)
		if !errors.Is(e.err, errBaseMissing) { // that is sought again, because somebody has come since who may have it
			c.report(Event{Kind: EventError, Table: e.job.t.name, Key: e.job.key, Err: e.err})
		}
	default:
		c.broadcastVerdict(e.job, e.view)
		c.report(Event{
			Kind: EventResolved, Table: e.job.t.name, Key: e.job.key,
			Attrs: []slog.Attr{slog.String("verdict", e.view.verdict), slog.Uint64("fuel", e.view.fuel)},
		})
		c.reconsider(e.job.id())
	}
	c.considerPending()
}

// reconsider looks at a conflict that was just judged: a shadow may wait for that, and the siblings
// or the handler may have changed. Behind a long queue the journal would have dropped the verdict,
// and it would be told again.
func (c *conflictManager) reconsider(id tableKey) {
	if _, queued := c.queued[id]; queued || c.mustWait() || c.isRescanDue() {
		c.enqueue(id)
		return
	}
	c.consider(id)
}

// maxBroadcastValue bounds the values that verdicts carry; a larger one is computed where it is asked for.
const maxBroadcastValue = 64 << 10

// broadcastVerdict lets the other members' journals know what the merger decided.
func (c *conflictManager) broadcastVerdict(job Job, v view) {
	if job.t.options.Local {
		return
	}
	f := verdictFrame{
		ID: job.conflict(), Table: job.t.name, Key: []byte(job.key), Merger: c.cfg.Name, State: v.state, Verdict: v.verdict, Reason: v.reason,
		Plugin: job.handler.Plugin, SHA256: job.handler.SHA256, Fuel: v.fuel, Took: uint64(v.took),
	}
	if len(v.value) <= maxBroadcastValue {
		f.Value = v.value
	}
	c.members.broadcast(c.codec.frame(frameVerdict, f))
}

// onEnded notes how conflicts have ended that were resolved or settled at another member. Where that is not told, they look overwritten.
func (c *conflictManager) onEnded(_ clock.Actor, f endedFrame) error {
	for _, id := range f.IDs {
		c.journal.end(id, f.End)
	}
	return nil
}

// onVerdict notes another member's verdict.
func (c *conflictManager) onVerdict(_ clock.Actor, f verdictFrame) error {
	c.journal.note(Conflict{
		ID: f.ID, Table: f.Table, Key: string(f.Key), Merger: f.Merger, State: f.State, Verdict: f.Verdict, Value: f.Value, Reason: f.Reason,
		Plugin: f.Plugin, SHA256: f.SHA256, Fuel: f.Fuel, Took: time.Duration(f.Took), Time: c.now.UTC(),
	})
	return nil
}
