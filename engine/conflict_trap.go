package engine

import (
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv"
)

const (
	// leaveTimeout bounds the wait until all connected members know a quarantine, before the node restarts.
	leaveTimeout = 2 * time.Second
	// intensityWindow and maxRestarts are the restart intensity of one module over the whole cluster, as of a supervisor in OTP. It counts traps: a
	// node goes down some time after its own, and so that no four go down within a minute the window is longer by that.
	intensityWindow = time.Minute + leaveTimeout
	maxRestarts     = 3
	// trustedSkew is how far a record's date must be back to be believed.
	trustedSkew = 10 * time.Minute
	// restartTimeout is how long a member that went down for a restart is waited for.
	restartTimeout = 15 * time.Second
)

// leaving is a restart under way: the quarantine spreads, then the node goes down. Or it is a departure for good; see Resign.
type leaving struct {
	job         Job
	reason      string
	isAnnounced bool
	deadline    time.Time
	// gone says that the node has said goodbye, and waits to be closed.
	gone bool
	// resigned is told when a node that leaves for good is no member any more; nil for a restart. struck says that it is off the list.
	resigned       func(error)
	isDeregistered bool
}

func asTrap(err error) (*Trap, bool) {
	trap, ok := errors.AsType[*Trap](err)
	return trap, ok
}

// quarantineKey names one handler record on one set of siblings.
func quarantineKey(j Job) string { return catalogue.KeyQuarantine + j.conflict() + "/" + j.record }

// quarantined says whether the job's handler record trapped on exactly these siblings before.
func (s *store) quarantined(j Job) (catalogue.Quarantine, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if len(s.facts.Quarantines) == 0 {
		return catalogue.Quarantine{}, false
	}
	q, ok := s.facts.Quarantines[quarantineKey(j)]
	return q, ok
}

// trapped quarantines the handler on these siblings. This node, the merger, restarts for it, unless some member is restarting already or the module
// has used up its restarts; then it is disabled for the table.
func (c *conflictManager) trapped(job Job, reason string) {
	c.journal.note(withOrigin(Conflict{
		ID: job.conflict(), Table: job.t.name, Key: job.key, Versions: publicVersions(job.versions),
		State: Quarantined, Verdict: kv.VerdictTrap, Reason: reason, Plugin: job.handler.Plugin, SHA256: job.handler.SHA256, Time: c.now.UTC(),
	}, job.origin))
	if _, already := c.store.quarantined(job); already || !c.isCurrent(job) {
		return
	}
	noneRestarting := c.leaving == nil && !c.anyRestarting() // then every restart that is counted took place: who trapped as well, and stayed, has said so
	spent := c.restartsOf(job) >= maxRestarts
	restart := noneRestarting && !spent
	dot, err := c.quarantine(job, reason, restart)
	if err != nil {
		c.report(Event{Kind: EventError, Table: job.t.name, Key: job.key, Err: err})
		return
	}
	c.report(Event{
		Kind: EventTrap, Table: job.t.name, Key: job.key,
		Attrs: []slog.Attr{slog.String("reason", reason), slog.Bool("restart", restart), slog.String("plugin", job.handler.Plugin), slog.String("module", job.handler.SHA256)},
	})
	if noneRestarting && spent && job.handler.SHA256 != "" {
		c.disable(job)
	}
	if restart {
		c.beginRestart(job, reason, dot)
	}
}

// isCurrent says whether the job is still what would be run: a late outcome of other siblings or of an earlier record has no consequence.
func (c *conflictManager) isCurrent(job Job) bool {
	t, err := c.store.table(job.t.name)
	if err != nil || t.epoch != job.t.epoch {
		return false
	}
	versions := t.siblings(job.key)
	if len(versions) < 2 {
		return false
	}
	now, _ := c.job(t, job.key, versions)
	return now.siblings == job.siblings && now.record == job.record
}

func (c *conflictManager) quarantineOf(job Job, reason string, restart bool) catalogue.Quarantine {
	return catalogue.Quarantine{
		Table: job.t.name, Epoch: job.t.epoch, Key: []byte(job.key), Siblings: job.siblings, Handler: job.handler, Reason: reason,
		Restart: restart, Who: c.cfg.Name, Actor: c.cfg.Actor, Time: uint64(c.cfg.Now().UnixMilli()),
	}
}

func (c *conflictManager) quarantine(job Job, reason string, restart bool) (waitDot, error) {
	rec := c.quarantineOf(job, reason, restart)
	dot, events, err := c.putCatalogue(quarantineKey(job), c.codec.Encode(rec), c.stamp())
	c.report(events...)
	return waitDot{p: c.store.catalogue, dot: dot}, err
}

// disable takes a module out of service for its table: siblings are kept, readers see the latest version.
func (c *conflictManager) disable(job Job) {
	_, events, err := c.decideCatalogue(catalogue.KeyHandler+job.t.name, c.stamp(), func(held []replica.Version) ([]byte, error) {
		entry, activated := catalogue.HandlersOf(c.codec.Codec, held, job.t.epoch)
		if activated && !entry.Active.SameActivation(job.handler) {
			return nil, errUnchanged // another one was activated meanwhile
		}
		entry.Active = job.handler.Disable(uint64(c.cfg.Now().UnixMilli()))
		return c.codec.Encode(entry), nil
	})
	if errors.Is(err, errUnchanged) {
		return
	}
	c.report(events...)
	c.report(Event{Kind: EventHandlerDisabled, Table: job.t.name, Err: err, Attrs: []slog.Attr{slog.String("plugin", job.handler.Plugin)}})
}

// beginRestart begins the restart: others take over the merging, and learn of the quarantine first.
func (c *conflictManager) beginRestart(job Job, reason string, dot waitDot) {
	c.leaving = &leaving{job: job, reason: reason, deadline: c.now.Add(leaveTimeout)}
	c.nextHello = c.now
	c.ackTracker.await(&waiter{
		dots: []waitDot{dot}, level: AckAll, timeout: leaveTimeout,
		done: func(int, error) { c.leaving.isAnnounced = true },
	})
}

// checkLeaving goes down once the members know why. The end of the process needs a ready peer that has everything this node has.
func (c *conflictManager) checkLeaving() {
	l := c.leaving
	if l == nil || !l.isAnnounced || l.gone {
		return
	}
	if l.resigned != nil {
		c.deregister(l)
		return
	}
	if c.rivalRestarts() {
		c.cancelRestart()
		return
	}
	exit := c.cfg.OnTrap == ExitProcess && !c.store.hasLocalKeys() // nobody else has what is in local tables
	if exit && c.now.Before(l.deadline) && !c.freezeAndCheckMirrored() {
		return
	}
	c.goDown(exit && c.freezeAndCheckMirrored())
}

// goDown ends this incarnation: it takes no writes, and says no more. Until it is closed it can still be read.
func (c *conflictManager) goDown(exit bool) {
	l := c.leaving
	l.gone = true
	c.frozen.Store(true)
	c.journal.note(Conflict{ID: l.job.conflict(), Restarted: c.cfg.Name})
	c.report(Event{Kind: EventRestart, Table: l.job.t.name, Key: l.job.key, Attrs: []slog.Attr{slog.String("reason", l.reason)}})
	c.members.sendBye()
	c.do(Restart{Reason: l.reason, Exit: exit})
}

// rivalRestarts says whether a member that trapped at the same moment goes down instead: one that is down already, or else the one with the smallest
// actor. A member has sent its quarantine before it confirms another's, so whoever is told by all knows all rivals.
func (c *conflictManager) rivalRestarts() bool {
	c.store.mu.RLock()
	defer c.store.mu.RUnlock()
	for key, q := range c.store.facts.Quarantines {
		if !q.Restart || q.Actor == c.cfg.Actor || c.now.Sub(c.quarantineSeen[key]) >= restartTimeout || c.cameBack(q) {
			continue
		}
		if _, up := c.members.peers[q.Actor]; !up || q.Actor.Compare(c.cfg.Actor) < 0 {
			return true
		}
	}
	return false
}

// cancelRestart gives a restart up: the quarantine holds, another member restarts.
func (c *conflictManager) cancelRestart() {
	job, reason := c.leaving.job, c.leaving.reason
	c.leaving = nil
	c.frozen.Store(false)
	c.nextHello = c.now
	_, events, err := c.decideCatalogue(quarantineKey(job), c.stamp(), func(held []replica.Version) ([]byte, error) {
		for _, v := range held {
			if q, err := decode[catalogue.Quarantine](c.codec, v.Value); err == nil && q.Restart && q.Actor != c.cfg.Actor {
				return v.Value, nil // the rival's record is of the same conflict, and counts
			}
		}
		return c.codec.Encode(c.quarantineOf(job, reason, false)), nil
	})
	c.report(events...)
	if err != nil {
		c.report(Event{Kind: EventError, Table: job.t.name, Key: job.key, Err: err})
	}
}

// freezeAndCheckMirrored says whether a ready peer that is not itself going down has all that this node has. From now on nothing is added to that, from no client
// and no peer, or it would never be so while writes rain. A write that is under way holds its partition's lock: it is in.
func (c *conflictManager) freezeAndCheckMirrored() bool {
	c.frozen.Store(true)
	c.repair.syncSoon()
	ours := c.digests()
	return slices.ContainsFunc(c.members.sorted, func(p *peer) bool {
		return p.hello.Ready && !p.hello.Leaving && (slices.Equal(ours, p.hello.digests()) || c.hasAll(p.actor))
	})
}

// hasAll says whether a member is known to have all that this node has.
func (c *conflictManager) hasAll(member clock.Actor) bool {
	return !slices.ContainsFunc(c.everyPartition(), func(p *partition) bool { return !p.isCoveredBy(member) })
}

// noteQuarantines remembers when this node learned of each quarantine. What it learns while it catches up may be older: see date.
func (c *conflictManager) noteQuarantines() {
	c.store.mu.RLock()
	defer c.store.mu.RUnlock()
	var news []string
	for key := range c.store.facts.Quarantines {
		if _, ok := c.quarantineSeen[key]; !ok {
			news = append(news, key)
		}
	}
	slices.Sort(news)
	for _, key := range news {
		q := c.store.facts.Quarantines[key]
		c.quarantineSeen[key] = c.now
		if !c.boot.ready {
			c.estimateAge(key, q, c.now)
		}
		c.listQuarantineLocked(q)
	}
	for key := range c.quarantineSeen {
		if _, ok := c.store.facts.Quarantines[key]; !ok {
			delete(c.quarantineSeen, key)
			delete(c.undated, key)
		}
	}
}

// estimateAge finds out when a quarantine was written of which this node has learned while it caught up: the record itself and the clock of its author say so, if it is much
// older; clocks may differ by less.
func (c *conflictManager) estimateAge(key string, q catalogue.Quarantine, learned time.Time) {
	wall, isHeard := c.wallOf(q.Who)
	c.quarantineSeen[key] = learned
	if age := wall.Sub(time.UnixMilli(int64(q.Time))); age > trustedSkew {
		c.quarantineSeen[key] = c.now.Add(-age)
	}
	if delete(c.undated, key); !isHeard {
		c.undated[key] = learned
	}
}

// reestimateAges dates the quarantines of a member from which this node hears for the first time: until then it took its own clock for the member's.
func (c *conflictManager) reestimateAges(author string) {
	c.store.mu.RLock()
	defer c.store.mu.RUnlock()
	for key, learned := range c.undated {
		if q := c.store.facts.Quarantines[key]; q.Who == author {
			c.estimateAge(key, q, learned)
		}
	}
}

// listQuarantineLocked adds to the journal why a conflict is quarantined.
func (c *conflictManager) listQuarantineLocked(q catalogue.Quarantine) {
	entry := c.quarantinedConflictLocked(q)
	if _, isResolved := c.journal.resolvedBy(entry.ID); c.isActiveLocked(q) || !isResolved {
		c.journal.note(entry)
	}
}

// wallOf is what the wall clock of a member shows, or this node's when the member does not say or is not heard.
func (c *conflictManager) wallOf(name string) (at time.Time, isHeard bool) {
	now := c.cfg.Now()
	for _, p := range c.members.sorted {
		if p.hello.Name == name {
			return now.Add(p.clockOffset), true
		}
	}
	return now, false
}

// isActiveLocked says whether the handler that trapped is the one that judges the table now.
func (c *conflictManager) isActiveLocked(q catalogue.Quarantine) bool {
	t, ok := c.store.tables[q.Table]
	if !ok {
		return false
	}
	rec, _ := c.store.facts.Handler(t.name, t.epoch, t.options.Handler)
	return rec == q.Handler
}

// quarantinedConflictLocked is the journal entry of a trap that happened at another node.
func (c *conflictManager) quarantinedConflictLocked(q catalogue.Quarantine) Conflict {
	entry := Conflict{
		ID: conflictID(q.Table, q.Epoch, string(q.Key), q.Siblings), Table: q.Table, Key: string(q.Key), State: Quarantined, Verdict: kv.VerdictTrap,
		Reason: q.Reason, Plugin: q.Handler.Plugin, SHA256: q.Handler.SHA256, Time: c.now.UTC(),
	}
	if t, ok := c.store.tables[q.Table]; ok {
		if versions := t.siblings(string(q.Key)); siblingsHash(versions) == q.Siblings {
			entry.Versions = publicVersions(versions)
			entry = withOrigin(entry, c.store.originOf(versions))
		}
	}
	if q.Restart {
		entry.Restarted, entry.Merger = q.Who, q.Who
	}
	return entry
}

// restartsOf counts the module's restarts in the intensity window, over all tables and the whole cluster; without a module those of the table.
func (c *conflictManager) restartsOf(job Job) int {
	c.store.mu.RLock()
	defer c.store.mu.RUnlock()
	n := 0
	for key, q := range c.store.facts.Quarantines {
		sameCause := q.Handler.SHA256 == job.handler.SHA256 && (q.Handler.SHA256 != "" || q.Table == job.t.name)
		if q.Restart && sameCause && c.now.Sub(c.quarantineSeen[key]) < intensityWindow {
			n++
		}
	}
	return n
}

// anyRestarting says whether some member went down for a restart and has not come back ready.
func (c *conflictManager) anyRestarting() bool {
	c.store.mu.RLock()
	defer c.store.mu.RUnlock()
	for key, q := range c.store.facts.Quarantines {
		if q.Restart && c.now.Sub(c.quarantineSeen[key]) < restartTimeout && !c.cameBack(q) {
			return true
		}
	}
	return false
}

// cameBack says whether the member that restarted for q runs as a later incarnation, ready.
func (c *conflictManager) cameBack(q catalogue.Quarantine) bool {
	if q.Who == c.cfg.Name {
		return q.Actor != c.cfg.Actor
	}
	return slices.ContainsFunc(c.members.sorted, func(p *peer) bool {
		return p.hello.Name == q.Who && p.actor != q.Actor && p.hello.Ready
	})
}

// sweepQuarantines deletes the records that forbid nothing any more: other siblings, another handler, no table. The key's merger does it, once it has been
// ready for a whole window: what it learned before may be dated by its wall clock, which is no reason to take a restart from the count of all others.
func (c *conflictManager) sweepQuarantines() {
	if !c.boot.ready || c.now.Sub(c.boot.readySince) <= intensityWindow {
		return
	}
	c.deleteRecords(c.liftedQuarantines())
}

func (c *conflictManager) liftedQuarantines() []string {
	c.store.mu.RLock()
	quarantines := maps.Clone(c.store.facts.Quarantines)
	c.store.mu.RUnlock()
	var out []string
	for _, key := range slices.Sorted(maps.Keys(quarantines)) {
		if c.now.Sub(c.quarantineSeen[key]) > intensityWindow && c.lifted(quarantines[key]) {
			out = append(out, key)
		}
	}
	return out
}

func (c *conflictManager) lifted(q catalogue.Quarantine) bool {
	if f, known := c.store.tableFact(q.Table); !known || f.Epoch < q.Epoch {
		return false // others may know the table
	}
	t, err := c.store.table(q.Table)
	if err != nil || t.epoch != q.Epoch {
		return c.members.hasSmallestActor()
	}
	if t.options.Local && q.Who != c.cfg.Name || c.merger(t, string(q.Key)) != c.cfg.Name {
		return false // of a local table only the node that trapped knows the siblings
	}
	rec, _ := c.store.handler(t)
	return rec != q.Handler || siblingsHash(t.siblings(string(q.Key))) != q.Siblings
}
