package engine

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/kv"
)

// The restart after a trap.
//
// When a handler traps at the merger, the node restarts, as in Erlang's lbm_kv. The conflict is
// still there afterwards, so without further rules each member in turn would become its merger,
// trap, and restart.
//
//   - Quarantine. Before it goes down, the merger writes a catalogue record that forbids running
//     this handler on these siblings again, and waits up to leaveTimeout until its peers have it.
//     Readers then see the latest version and the siblings. Another handler or other siblings lift
//     the quarantine.
//   - One at a time. While any member is restarting, further traps only quarantine. If several
//     members trap at once, they see each other's records before they go down, and only one
//     restarts.
//   - Restart intensity. A module may cause maxRestarts restarts within intensityWindow in the
//     whole cluster, as under an OTP supervisor. After those, its traps only quarantine for an hour, or until it
//     is activated again. It keeps merging all other keys. End users' conflicts have stricter rules.
//
// The restart itself is a Restart effect. The embedding program closes the engine and opens a new
// incarnation with the carried state, so no data is lost. With ExitProcess the process exits
// instead, but only if a ready peer has all its data and no local table has keys.
//
// Members' clocks may differ, so each node dates a quarantine by when it learned of it, and trusts
// the record's own time only if that is much older.

const (
	// leaveTimeout bounds how long a node waits for its peers to have the quarantine before it
	// restarts.
	leaveTimeout = 2 * time.Second
	// intensityWindow and maxRestarts are the restart intensity of one module over the whole
	// cluster. Restarts are counted at the time of the trap, but a node goes down up to
	// leaveTimeout later. The window exceeds a minute by that much, so that four nodes never go
	// down within a minute.
	intensityWindow = time.Minute + leaveTimeout
	maxRestarts     = 3
	// restartPause is how long a module restarts no node once it has used up its restarts.
	restartPause = time.Hour + leaveTimeout
	// trustedSkew is how old a record's own time must be before it is believed.
	trustedSkew = 10 * time.Minute
	// restartTimeout is how long a member that went down for a restart is expected back.
	restartTimeout = 15 * time.Second
)

// leaving is a shutdown in progress: a restart that waits for its quarantine to spread, a
// resignation, or a graceful stop, for which all fields are zero (home_stop.go).
type leaving struct {
	job         Job
	reason      string
	isAnnounced bool
	deadline    time.Time
	// gone is set once the node has said bye and waits to be closed.
	gone bool
	// resigned is called when a resigning node is no longer a member. It is nil for a restart.
	// isDeregistered is set once the member record is deleted.
	resigned       func(error)
	isDeregistered bool
}

func asTrap(err error) (*Trap, bool) {
	trap, ok := errors.AsType[*Trap](err)
	return trap, ok
}

// quarantineKey is the catalogue key for one handler record on one set of siblings.
func quarantineKey(j Job) string {
	return catalogue.KeyQuarantine + conflictID(j.t.name, j.t.epoch, j.key, j.roots()) + "/" + j.record
}

// trapped quarantines the handler on these siblings, and restarts this node, the merger. It does
// not restart if another member is restarting, or if the module has used up its restarts.
func (c *conflictManager) trapped(job Job, reason string) {
	c.shared.journal.noteOf(job.t.epoch, nil, withOrigin(kv.Conflict{
		ID: job.conflict(), Table: job.t.name, Key: job.key, Versions: publicVersions(job.versions), Type: job.t.conflictType(job.versions),
		State: kv.Quarantined, Verdict: kv.VerdictTrap, Reason: reason, Plugin: job.handler.Plugin, SHA256: job.handler.SHA256, Time: c.now.UTC(),
		Config: job.handler.Config,
	}, job.origin))
	if _, already := c.shared.quarantined(job); already || !c.isCurrent(job) {
		return
	}
	endUser := c.shared.endUserOf(job)
	noneRestarting := c.leaving == nil && !c.anyRestarting()
	isPaused := c.pausesRestarts(job.handler, job.t.name)
	restart := noneRestarting && !isPaused && (endUser == "" || len(c.restartsOf(job.handler, job.t.name)) == 0)
	// The count of restarts can be too high while a member is restarting: members that trap at the
	// same time each record a restart, and all but one withdraw it later.
	if isPaused && noneRestarting {
		c.reportPause(job)
	}
	if needsRoom := endUser != "" || !restart; needsRoom && !c.shared.store.hasRoomForQuarantine(endUser) {
		c.keepTrapAsVerdict(job, reason)
		return
	}
	dot, err := c.quarantine(job, reason, restart)
	if err != nil {
		c.shared.report(Event{Kind: EventError, Table: job.t.name, Key: job.key, Err: err})
		return
	}
	c.shared.report(Event{
		Kind: EventTrap, Table: job.t.name, Key: job.key,
		Attrs: []slog.Attr{slog.String("reason", reason), slog.Bool("restart", restart), slog.String("plugin", job.handler.Plugin), slog.String("module", job.handler.SHA256)},
	})
	if restart {
		c.beginRestart(job, reason, dot)
	}
}

// isCurrent reports whether the job still matches the key's siblings and the active handler. The
// outcome of a stale job is ignored.
func (c *conflictManager) isCurrent(job Job) bool {
	t, err := c.shared.store.table(job.t.name)
	if err != nil || t.epoch != job.t.epoch {
		return false
	}
	versions := t.siblings(job.key)
	if len(versions) < 2 {
		return false
	}
	now, _ := c.shared.job(t, job.key, versions)
	return now.roots() == job.roots() && now.record == job.record
}

func (c *conflictManager) quarantineOf(job Job, reason string, restart bool) catalogue.Quarantine {
	return catalogue.Quarantine{
		Table: job.t.name, Epoch: job.t.epoch, Key: []byte(job.key), Siblings: job.roots(), Handler: job.handler, Reason: reason,
		Restart: restart, Who: c.shared.cfg.Name, Actor: c.shared.cfg.Actor, Time: uint64(c.shared.cfg.Now().UnixMilli()),
		EndUser: c.shared.endUserOf(job),
	}
}

func (c *conflictManager) quarantine(job Job, reason string, restart bool) (waitDot, error) {
	rec := c.quarantineOf(job, reason, restart)
	dot, events, err := c.shared.putCatalogue(quarantineKey(job), c.shared.codec.Encode(rec), c.shared.stamp())
	c.shared.report(events...)
	return waitDot{p: c.shared.store.catalogue, dot: dot}, err
}

// beginRestart announces that this node is leaving, so that others take over as mergers, and waits
// for them to have the quarantine.
func (c *conflictManager) beginRestart(job Job, reason string, dot waitDot) {
	c.leaving = &leaving{job: job, reason: reason, deadline: c.now.Add(leaveTimeout)}
	c.nextHello = c.now
	c.ackTracker.await(&waiter{
		dots: []waitDot{dot}, level: kv.AckAll, timeout: leaveTimeout,
		done: func(int, error) { c.leaving.isAnnounced = true },
	})
}

// checkLeaving completes a shutdown once the members know of it. Exiting the process also requires
// a ready peer with all of this node's data.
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
	exit := c.shared.cfg.OnTrap == ExitProcess && !c.shared.store.hasLocalKeys() // no other node has the data of local tables
	if exit && c.now.Before(l.deadline) && !c.freezeAndCheckMirrored() {
		return
	}
	c.goDown(exit && c.freezeAndCheckMirrored())
}

// goDown ends this incarnation. It accepts no more writes and says bye, but can be read until it is
// closed.
func (c *conflictManager) goDown(exit bool) {
	l := c.leaving
	l.gone = true
	c.shared.frozen.Store(true)
	c.shared.journal.note(kv.Conflict{ID: l.job.conflict(), Restarted: c.shared.cfg.Name})
	c.shared.report(Event{Kind: EventRestart, Table: l.job.t.name, Key: l.job.key, Attrs: []slog.Attr{slog.String("reason", l.reason)}})
	c.members.sendBye()
	c.do(Restart{Reason: l.reason, Exit: exit})
}

// rivalRestarts reports whether a rival restarts instead of this node. A rival is a member that
// trapped at the same time. It takes precedence if it is already down, or has a smaller actor. A
// member sends its own quarantine before it acknowledges another's, so a node that has all acks
// knows all rivals.
func (c *conflictManager) rivalRestarts() bool {
	for key, q := range c.shared.store.quarantinesWithRestart() {
		if q.Actor == c.shared.cfg.Actor || c.now.Sub(c.quarantineSeen[key]) >= restartTimeout || c.cameBack(q) {
			continue
		}
		if _, up := c.members.peers[q.Actor]; !up || q.Actor.Compare(c.shared.cfg.Actor) < 0 {
			return true
		}
	}
	return false
}

// cancelRestart withdraws this node's restart in favour of a rival's. The quarantine remains.
func (c *conflictManager) cancelRestart() {
	job, reason := c.leaving.job, c.leaving.reason
	c.leaving = nil
	c.shared.frozen.Store(false)
	c.nextHello = c.now
	_, events, err := c.shared.decideCatalogue(quarantineKey(job), c.shared.stamp(), func(held []replica.Version) ([]byte, error) {
		for _, v := range held {
			if q, err := decode[catalogue.Quarantine](c.shared.codec, v.Value); err == nil && q.Restart && q.Actor != c.shared.cfg.Actor {
				return v.Value, nil // keep the rival's record of the same conflict, whose restart counts
			}
		}
		return c.shared.codec.Encode(c.quarantineOf(job, reason, false)), nil
	})
	c.shared.report(events...)
	if err != nil {
		c.shared.report(Event{Kind: EventError, Table: job.t.name, Key: job.key, Err: err})
	}
}

// freezeAndCheckMirrored reports whether a ready peer that is not leaving has all of this node's
// data. It first stops the node from accepting data from clients and peers, because under load no
// peer would ever catch up. A write in progress holds its partition's lock, and so is included.
func (c *conflictManager) freezeAndCheckMirrored() bool {
	c.shared.frozen.Store(true)
	c.repair.syncSoon()
	ours := c.shared.digests()
	return slices.ContainsFunc(c.members.sorted, func(p *peer) bool {
		return p.hello.Ready && !p.hello.Leaving && (slices.Equal(ours, p.hello.Tables) || c.hasAll(p.actor))
	})
}

// hasAll reports whether a member is known to have all of this node's data.
func (c *conflictManager) hasAll(member clock.Actor) bool {
	return !slices.ContainsFunc(c.shared.everyPartition(), func(p *partition) bool { return !p.isCoveredBy(member) })
}

// noteQuarantines records when this node learned of each quarantine. One that it learns during
// startup may be older; see estimateAge.
func (c *conflictManager) noteQuarantines() {
	quarantines := c.shared.store.quarantines()
	var news []string
	for key := range quarantines {
		if _, ok := c.quarantineSeen[key]; !ok {
			news = append(news, key)
		}
	}
	slices.Sort(news)
	for _, key := range news {
		q := quarantines[key]
		c.quarantineSeen[key] = c.now
		if !c.boot.ready {
			c.estimateAge(key, q, c.now)
		}
		c.listQuarantine(q)
	}
	for key := range c.quarantineSeen {
		if _, ok := quarantines[key]; !ok {
			delete(c.quarantineSeen, key)
			delete(c.undated, key)
		}
	}
}

// estimateAge dates a quarantine that this node learned during startup. It computes the record's
// age from its time and its author's clock. It uses that age only if it exceeds trustedSkew, since
// a smaller one may be due to clock skew. Failing that, the quarantine counts from when it was
// learned.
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

// reestimateAges dates a member's quarantines again when it is first heard from. Until then the
// local clock was used in place of its own.
func (c *conflictManager) reestimateAges(author string) {
	quarantines := c.shared.store.quarantines()
	for key, learned := range c.undated {
		if q := quarantines[key]; q.Who == author {
			c.estimateAge(key, q, learned)
		}
	}
}

// listQuarantine adds a quarantine and its reason to the journal.
func (c *conflictManager) listQuarantine(q catalogue.Quarantine) {
	entry := c.quarantinedConflict(q)
	if _, isResolved := c.shared.journal.resolvedBy(entry.ID); c.isActive(q) || !isResolved {
		c.shared.journal.noteOf(q.Epoch, nil, entry)
	}
}

// wallOf returns a member's wall clock. It returns this node's if the member is not connected.
func (c *conflictManager) wallOf(name string) (at time.Time, isHeard bool) {
	now := c.shared.cfg.Now()
	for _, p := range c.members.sorted {
		if p.hello.Name == name {
			return now.Add(p.clockOffset), true
		}
	}
	return now, false
}

// isActive reports whether the handler that trapped is still the table's active one.
func (c *conflictManager) isActive(q catalogue.Quarantine) bool {
	t, err := c.shared.store.table(q.Table)
	if err != nil {
		return false
	}
	rec, _ := c.shared.store.handler(t)
	return rec == q.Handler
}

// quarantinedConflict returns the journal entry for a quarantine record.
func (c *conflictManager) quarantinedConflict(q catalogue.Quarantine) kv.Conflict {
	entry := kv.Conflict{
		ID: conflictID(q.Table, q.Epoch, string(q.Key), q.Siblings), Table: q.Table, Key: string(q.Key), State: kv.Quarantined, Verdict: kv.VerdictTrap,
		Reason: q.Reason, Plugin: q.Handler.Plugin, SHA256: q.Handler.SHA256, Config: q.Handler.Config, Time: c.now.UTC(),
	}
	if t, err := c.shared.store.table(q.Table); err == nil {
		if versions := t.siblings(string(q.Key)); siblingsHash(versions) == q.Siblings {
			entry.Versions, entry.Type = publicVersions(t.shown(versions)), t.conflictType(versions)
			entry = withOrigin(entry, originOf(versions))
		}
	}
	if q.Restart {
		entry.Restarted, entry.Merger = q.Who, q.Who
	}
	return entry
}

// pastRestart has the time at which this node has learned of a restart, and that of its own record.
type pastRestart struct {
	seen     time.Time
	recorded uint64
}

// restartsOf returns the restarts that a module has caused within restartPause, in all tables and on
// all members, oldest first. Without a module, it returns those of the table's policy.
func (c *conflictManager) restartsOf(h catalogue.Handler, table string) (all []pastRestart) {
	for key, q := range c.shared.store.quarantinesWithRestart() {
		sameCause := q.Handler.SHA256 == h.SHA256 && (h.SHA256 != "" || q.Table == table)
		if sameCause && c.now.Sub(c.quarantineSeen[key]) < restartPause {
			all = append(all, pastRestart{c.quarantineSeen[key], q.Time})
		}
	}
	slices.SortFunc(all, func(a, b pastRestart) int { return cmp.Or(a.seen.Compare(b.seen), cmp.Compare(a.recorded, b.recorded)) })
	return all
}

// pausesRestarts reports whether a module has used up its restarts just now, or at any time within restartPause since its activation.
func (c *conflictManager) pausesRestarts(h catalogue.Handler, table string) bool {
	all := c.restartsOf(h, table)
	for i := maxRestarts - 1; i < len(all); i++ {
		first, last := all[i-maxRestarts+1], all[i]
		isOfActivation := h.SHA256 != "" && first.recorded >= h.Time
		if c.now.Sub(first.seen) < intensityWindow || isOfActivation && last.seen.Sub(first.seen) < intensityWindow {
			return true
		}
	}
	return false
}

// reportPause reports at most once in intensityWindow.
func (c *conflictManager) reportPause(job Job) {
	if job.handler.SHA256 == "" || c.now.Sub(c.pauseReported) < intensityWindow {
		return
	}
	c.pauseReported = c.now
	c.shared.report(Event{Kind: EventRestartsPaused, Table: job.t.name, Attrs: []slog.Attr{slog.String("plugin", job.handler.Plugin)}})
}

// anyRestarting reports whether some member has gone down for a restart and is not ready again yet.
func (c *conflictManager) anyRestarting() bool {
	for key, q := range c.shared.store.quarantinesWithRestart() {
		if c.now.Sub(c.quarantineSeen[key]) < restartTimeout && !c.cameBack(q) {
			return true
		}
	}
	return false
}

// cameBack reports whether the member that restarted for q is ready again, as a later incarnation.
func (c *conflictManager) cameBack(q catalogue.Quarantine) bool {
	if q.Who == c.shared.cfg.Name {
		return q.Actor != c.shared.cfg.Actor
	}
	return slices.ContainsFunc(c.members.sorted, func(p *peer) bool {
		return p.hello.Name == q.Who && p.actor != q.Actor && p.hello.Ready
	})
}

// sweepQuarantines deletes obsolete quarantines: those whose siblings or handler have changed, or
// whose table is gone. The key's merger does so, once it has been ready for a whole intensity
// window. It waits because deleting a record also removes its restart from every member's count,
// and the age of a record that it learned during startup may come from an unreliable wall clock.
func (c *conflictManager) sweepQuarantines() {
	if !c.boot.ready || c.now.Sub(c.boot.readySince) <= intensityWindow {
		return
	}
	c.shared.deleteRecords(c.liftedQuarantines())
}

func (c *conflictManager) liftedQuarantines() []string {
	quarantines := c.shared.store.quarantines()
	var out []string
	for _, key := range slices.Sorted(maps.Keys(quarantines)) {
		if c.now.Sub(c.quarantineSeen[key]) > c.retentionOf(quarantines[key]) && c.mustLift(quarantines[key]) {
			out = append(out, key)
		}
	}
	return out
}

// mustLift reports whether a quarantine no longer applies, and this node is the one to remove it.
func (c *conflictManager) mustLift(q catalogue.Quarantine) bool {
	if f, known := c.shared.store.tableFact(q.Table); !known || f.Epoch < q.Epoch {
		return false // this node may not have heard of the table yet
	}
	t, err := c.shared.store.table(q.Table)
	if err != nil || t.epoch != q.Epoch {
		return c.members.hasSmallestActor()
	}
	if !t.isReplicated() && q.Who != c.shared.cfg.Name || c.merger(t, string(q.Key)) != c.shared.cfg.Name {
		return false // only the node that trapped knows the siblings of a local table
	}
	rec, _ := c.shared.store.handler(t)
	return rec != q.Handler || t.rootsHash(string(q.Key), t.siblings(string(q.Key))) != q.Siblings
}

// Traps in end users' conflicts.
//
// A stranger who has found an input on which a handler traps can repeat it at will. So the rules
// above differ for a conflict to which an end user has contributed:
//
//   - It restarts the merger only if the module has caused no restart within restartPause. The quarantine names
//     the user, and is kept for that long, even if the user overwrites the key.
//   - The catalogue takes a bounded number of such quarantines, as of all that cause no restart. Beyond that, the
//     merger treats a trap like a handler's error: it caches and broadcasts the verdict. Readers and health see no difference, but each node
//     may run the handler on those siblings again.

const (
	// maxQuarantinesOfUser bounds the records of one end user. Once all records together have maxQuarantineBytes,
	// only a restart adds another. Mergers that trap at the same time can exceed both by a few.
	maxQuarantinesOfUser = 16
	maxQuarantineBytes   = 1 << 20
	// quarantineOverhead is about the size of a record without its texts of arbitrary length.
	quarantineOverhead = 512
)

// endUserOf returns an end user who has contributed to a conflict, or "". It prefers the newest sibling's.
func (sh *sharedState) endUserOf(job Job) string {
	// Two nodes may each have settled a user's edits. No sibling is then that user's, but the history has the edits.
	var writes []merge.Version
	job.t.partition(job.key).view(func(r *replica.Replica) { writes = r.Edits().Writes(job.key) })
	if job.base != nil {
		writes = append(writes, job.base.ForMerge())
	}
	for _, v := range job.versions {
		writes = append(writes, v.ForMerge())
	}
	for _, v := range slices.Backward(writes) {
		if user := sh.userOf(v); caller.IsEndUser(user) {
			return user
		}
	}
	return ""
}

// userOf returns the user who has written a version, or "".
func (sh *sharedState) userOf(v merge.Version) string {
	if v.Author.IsNamed() {
		return v.Author.User
	}
	return replica.TagOf(v.Stamp).Among(sh.authorsOf(v.Dot.Actor).Users)
}

// keepTrapAsVerdict takes the place of a quarantine for which there is no room.
func (c *conflictManager) keepTrapAsVerdict(job Job, reason string) {
	if job.handler.SHA256 == "" { // the table's policy asks for the restart, and readers need no verdict
		return
	}
	v := latest(job.versions, kv.Quarantined, reason)
	v.verdict = kv.VerdictTrap
	job.t.views.put(job.key, job.input(), v)
	c.broadcastVerdict(job, v)
}

// retentionOf returns how long a quarantine is kept at least, so that its restart is counted.
func (c *conflictManager) retentionOf(q catalogue.Quarantine) time.Duration {
	if q.Restart && (q.EndUser != "" || c.pausesRestarts(q.Handler, q.Table)) {
		return restartPause
	}
	return intensityWindow
}

// addTrappedCall gives an open conflict of a three-way table the call on which its handler has trapped at another node.
// The quarantine forbids running the handler here. So the call is known only if the plan has no other, on whose result it
// could depend.
func (sh *sharedState) addTrappedCall(ctx context.Context, entry *kv.Conflict) {
	t, err := sh.store.table(entry.Table)
	if err != nil || !t.isThreeWay() {
		return
	}
	job, _ := sh.job(t, entry.Key, t.siblings(entry.Key))
	if job.conflict() != entry.ID || len(job.versions) < 2 {
		return
	}
	v, err := job.runPlan(ctx, dryRunHandler{})
	if hasOneCall := err == nil && v.state == kv.Resolved && v.calls.count == 1; !hasOneCall {
		return
	}
	entry.Calls, entry.NumCalls = v.calls.public(false), 1
	entry.Calls[0].Verdict, entry.Calls[0].Value = kv.VerdictTrap, nil
}

// dryRunHandler lets a plan make all its calls without a module.
type dryRunHandler struct{}

func (dryRunHandler) Judge(_ context.Context, _ string, versions []replica.Version, _ *replica.Version) (Verdict, error) {
	return Verdict{Kind: kv.VerdictValue, Value: latest(versions, kv.Resolved, "").value}, nil
}

func (dryRunHandler) Close() error { return nil }
