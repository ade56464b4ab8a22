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

	"github.com/kvnode/kvnode/engine/replica"
)

const (
	// maxJudging bounds the handler runs that the merger has under way.
	maxJudging = 4
	// maxConsidered bounds the conflicts that are looked at from one tick to the next. Nobody waits
	// for the merger, so heartbeats, repair and readers come first.
	maxConsidered = 500
	// leastConsidered is that bound while repair or readers are at work.
	leastConsidered = 50
	// judgeRetry is the pause after this host could not run a handler.
	judgeRetry = time.Second
	// shortNames is the room on the stack for names that are hashed together, in bytes.
	shortNames = 128
)

// cases are the conflicts that this node has to look at.
type cases struct {
	*ground

	members  *membership
	boot     *boot
	closing  *closing
	repair   *repairs
	outgoing *outgoing
	waiting  *waiting
	audit    *audit

	pending []caseID
	queued  map[caseID]struct{}
	running map[caseID]struct{}
	// allowance is how many more may be taken from pending before the next tick.
	allowance int
	// later holds the conflicts that this host could not judge, until retryAt.
	later   []caseID
	retryAt time.Time
	// bases are the conflicts whose base is asked for.
	bases map[caseID]*baseQuest
	// rescan says that all conflicts must be looked at again: the members, the handlers or the quarantines have changed.
	rescan     bool
	generation uint64
	// seen is when this node learned of each quarantine: the restart intensity counts by its own clock.
	seen map[string]time.Time
	// undated are those that it has learned of while it caught up, and when, as long as it has not heard from their authors.
	undated map[string]time.Time
	// lookups are the keys for which the members are asked because a write expects what is not here.
	lookups []*lookup
}

type caseID struct {
	table string
	epoch uint64
	key   string
}

func newCases() cases {
	return cases{queued: map[caseID]struct{}{}, running: map[caseID]struct{}{}, bases: map[caseID]*baseQuest{}, seen: map[string]time.Time{}, undated: map[string]time.Time{}}
}

func (c *cases) enqueue(id caseID) {
	if _, ok := c.queued[id]; ok {
		return
	}
	c.queued[id] = struct{}{}
	c.pending = append(c.pending, id)
}

// conflictID names table, key and siblings; the same on every node.
func conflictID(table string, epoch uint64, key, siblings string) string {
	b := append(append(make([]byte, 0, shortNames), table...), 0)
	b = binary.BigEndian.AppendUint64(b, epoch)
	sum := hash128(append(append(append(b, key...), 0), siblings...))
	return hex.EncodeToString(sum[:6])
}

// siblings reads what the table shows of a key's versions, in canonical order.
func (t *table) siblings(key string) []replica.Version {
	versions := t.partition(key).versions(key)
	if len(versions) < 2 {
		return t.shown(versions)
	}
	return t.shown(replica.Canonical(versions))
}

// noticeConflict looks at a key that just changed.
func (c *cases) noticeConflict(t *table, key string) {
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
	}, c.space.originOf(versions)))
	if first {
		c.report(Event{Kind: EventConflict, Table: t.name, Key: key, Attrs: []slog.Attr{slog.Int("siblings", len(versions))}})
	}
	if !c.isRescanDue() {
		c.enqueue(caseID{t.name, t.epoch, key})
	}
}

// isRescanDue says whether all conflicts will be queued anyway, as they are after a split.
func (c *cases) isRescanDue() bool { return c.rescan || c.members.generation != c.generation }

// list puts all conflicts into the journal, with what is known of their quarantines.
func (c *cases) list() {
	for _, t := range c.space.sortedTables() {
		for _, key := range t.conflicts() {
			c.noticeConflict(t, key)
		}
	}
	c.space.mu.RLock()
	defer c.space.mu.RUnlock()
	for _, key := range slices.Sorted(maps.Keys(c.space.facts.Quarantines)) {
		c.listQuarantineLocked(c.space.facts.Quarantines[key])
	}
}

// merger names the one ready, connected member that runs the handler for a key (rendezvous hashing: Thaler, Ravishankar 1996).
func (c *cases) merger(t *table, key string) string {
	if t.options.Local {
		return c.cfg.Name
	}
	rewriter := c.rewriterOf(t)
	best, weight := "", uint64(0)
	vote := func(name string) {
		b := append(append(make([]byte, 0, shortNames), name...), 0)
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
func (c *cases) rewriterOf(t *table) int {
	if rec, ok := c.space.handler(t); ok {
		return rec.Rewriter
	}
	return c.loader.rewriter()
}

// settleConflicts judges the conflicts of which this node is the merger, once its view of the members is stable.
func (c *cases) settleConflicts() {
	if c.mustWait() {
		return
	}
	if c.generation != c.members.generation {
		c.generation, c.rescan = c.members.generation, true
		c.insistOnBases()
	}
	if c.rescan {
		c.rescan = false
		c.enqueueAll()
	}
	c.retryJudging()
	c.allowance = maxConsidered
	if c.isBusy() {
		c.allowance = leastConsidered
	}
	c.considerPending()
}

// isBusy says whether the node takes a transfer, or readers have had more conflicts judged since it
// was last asked than a merger that holds back would have.
func (c *cases) isBusy() bool {
	return c.space.runs.byReaders.Swap(0) > leastConsidered || len(c.repair.taking) > 0
}

// considerPending goes on with the queue, as far as this tick allows.
func (c *cases) considerPending() {
	for ; c.allowance > 0; c.allowance-- {
		if len(c.pending) == 0 || len(c.running) >= maxJudging || c.mustWait() {
			return
		}
		id := c.pending[0]
		c.pending = c.pending[1:]
		delete(c.queued, id)
		c.consider(id)
	}
}

// mustWait says whether this node may not act as a merger now.
func (c *cases) mustWait() bool {
	return !c.boot.ready || c.leaving != nil || c.now.Sub(c.members.changed) < c.cfg.StableView
}

// enqueueAll queues every key with siblings.
func (c *cases) enqueueAll() {
	for _, t := range c.space.sortedTables() {
		for _, key := range t.conflicts() {
			c.enqueue(caseID{t.name, t.epoch, key})
		}
	}
}

// conflicts lists the keys with siblings.
func (t *table) conflicts() []string {
	var out []string
	for _, p := range t.parts {
		p.look(func(r *replica.Replica) { out = append(out, slices.Sorted(r.Conflicts())...) })
	}
	return out
}

func (c *cases) retryJudging() {
	if len(c.later) == 0 || c.now.Before(c.retryAt) {
		return
	}
	for _, id := range c.later {
		c.enqueue(id)
	}
	c.later = nil
	c.forgetBases()
	c.do(PrepareHandlers{})
}

// consider decides what to do about one conflict: nothing, the policy, or a run of the handler.
func (c *cases) consider(id caseID) {
	t, err := c.space.table(id.table)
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
	_, banned := c.space.quarantined(job)
	switch {
	case banned, job.handler.Disabled:
	case !have && t.options.Unresolved == RestartNode:
		c.trapped(job, "the table's policy restarts the merging node")
	case !have:
	default:
		c.judgeAsMerger(job)
	}
	c.compareShadow(job, have, banned)
}

// judgeAsMerger lets this node, the merger, judge a conflict, unless that is done or under way.
func (c *cases) judgeAsMerger(job Job) {
	if v, done := c.loader.cached(job); done {
		if by, isJudged := c.journal.judgedBy(job.conflict()); !isJudged || by != job.handler.SHA256 { // in a split another handler has judged it since
			c.noteVerdict(job, v)
			c.tellVerdict(job, v)
		}
		return
	}
	if _, running := c.running[job.id()]; running {
		return // looked at again when that run ends
	}
	c.running[job.id()] = struct{}{}
	c.do(RunHandler{Job: job})
}

func (j Job) id() caseID { return caseID{j.t.name, j.t.epoch, j.key} }

// conflict is the job's name in the journal.
func (j Job) conflict() string { return conflictID(j.t.name, j.t.epoch, j.key, j.siblings) }

// onJudged takes the outcome of a handler's run.
func (c *cases) onJudged(e judged) {
	delete(c.running, e.job.id())
	switch trap, isTrap := asTrap(e.err); {
	case isTrap:
		c.enqueue(e.job.id()) // the siblings or the handler may have changed meanwhile
		c.trapped(e.job, trap.Reason)
	case e.err != nil:
		c.later = append(c.later, e.job.id())
		c.retryAt = c.now.Add(judgeRetry)
		if !errors.Is(e.err, errBaseMissing) { // that is sought again, because somebody has come since who may have it
			c.report(Event{Kind: EventError, Table: e.job.t.name, Key: e.job.key, Err: e.err})
		}
	default:
		c.tellVerdict(e.job, e.view)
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
func (c *cases) reconsider(id caseID) {
	if _, queued := c.queued[id]; queued || c.mustWait() || c.isRescanDue() {
		c.enqueue(id)
		return
	}
	c.consider(id)
}
