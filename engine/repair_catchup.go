package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv"
)

// Catching up on demand.
//
// A backup must contain every write that a ready member had acknowledged when it began. The node
// therefore probes the members for their clocks, as in repair, and waits until its own clocks cover
// them. An answer could have been in transit since before the backup began. So each member must
// first acknowledge a fence, which is an empty mutation frame. A sender's frames arrive in order,
// so whatever the member says after that ack is recent enough. Nodes of every release understand
// these frames. A starting node catches up in the same way (member_boot.go).
//
// A feed catches up before each comparison, and a thousand devices may connect at once. They cannot
// join a catch-up whose fence has been sent, so they wait for its end, and then share the next.

const (
	// catchUpTimeout is how long catching up may take, unless the caller sets a limit.
	catchUpTimeout = 30 * time.Second
	// catchUpRetry is the time before a member is asked again.
	catchUpRetry = 500 * time.Millisecond
	// catchUpGrace is how long a backup waits for a member that went down, in case it restarts in place.
	catchUpGrace = 3 * time.Second
	// catchUpAsks bounds the tables for which one step probes a member.
	catchUpAsks = 256
	// catchUpQueueTime is the longest that shared catch-ups wait for earlier ones, which may be waiting for a
	// member that is down.
	catchUpQueueTime = 100 * time.Millisecond
)

var errDownDuringBackup = errors.New("a member went down as a backup began: writes that only it had are not in that backup")

// catchUps drives the pending catch-ups.
type catchUps struct {
	*env

	members    *membership
	boot       *boot
	outgoing   *outgoing
	retirement *retirement

	waits []*catchUp
	// queued holds the shared catch-ups that have not started, and sharedAt is when the last ones did.
	queued   []*catchUp
	sharedAt time.Time
}

// catchUp is one wait until this node has everything that its peers had when the wait began.
type catchUp struct {
	// skipsDown lets it finish without a member that stays down. Other callers need every
	// member's keys.
	skipsDown bool
	// alarm, if not nil, is raised for each member that is skipped.
	alarm error
	// hasFixedSources says that the caller has set sources. Otherwise they are the connected members.
	hasFixedSources bool
	// isBackground says that no client waits for it, so it leaves the repair between sites to the pullers.
	isBackground bool
	// isShared lets it have the same sources as others. It continues on each answer, instead of the next tick.
	isShared bool

	sources []*catchUpSource
	// left names the members still waited for, for the timeout error.
	left atomic.Pointer[string]
	// done is closed when none is left. canceled is set when the caller stops waiting.
	done     chan struct{}
	canceled atomic.Bool
}

// catchUpSource is a member that may have something that this node lacks.
type catchUpSource struct {
	name     string
	actor    clock.Actor
	restarts int
	// downSince is when the member was found to be down; zero while it is connected.
	downSince time.Time
	// fence is the sequence number of the first fence, or 0 before one is sent. isRecent is set
	// once the member has acknowledged it or a later frame.
	fence    uint64
	isRecent bool
	due      time.Time // when to resend the fence
	// targets lists what remains to be reached: first the catalogue, then all tables that it names.
	targets []*targetClocks
	isAsked bool // whether the tables have been added to targets
}

// targetClocks holds a member's clocks for the partitions of one table.
type targetClocks struct {
	table  string
	epoch  uint64
	known  bool
	clocks map[int]clock.Clock
	due    time.Time // when to probe again
}

// apply implements Input. It starts the catch-up.
func (w *catchUp) apply(c *Core) {
	for _, p := range c.members.sorted {
		if !w.hasFixedSources {
			w.sources = append(w.sources, newCatchUpSource(p)) // also unready ones, whose hello may be stale
		}
	}
	if w.isShared {
		c.catchUps.enqueue(w)
		return
	}
	c.catchUps.waits = append(c.catchUps.waits, w)
	c.catchUps.tick()
}

// enqueue gives a shared catch-up the sources of the one before it in the queue, as far as their members are the same.
func (cu *catchUps) enqueue(w *catchUp) {
	if n := len(cu.queued); n > 0 {
		for _, shared := range cu.queued[n-1].sources {
			if i := slices.IndexFunc(w.sources, func(a *catchUpSource) bool { return a.actor == shared.actor }); i >= 0 {
				w.sources[i] = shared
			}
		}
	}
	cu.queued = append(cu.queued, w)
	cu.maybeStartQueued()
}

func (cu *catchUps) maybeStartQueued() {
	mustWait := cu.hasShared() && cu.now.Sub(cu.sharedAt) < catchUpQueueTime
	if len(cu.queued) == 0 || mustWait {
		return
	}
	cu.waits = append(cu.waits, cu.queued...)
	cu.queued = nil
	cu.sharedAt = cu.now
	cu.advance()
}

func (cu *catchUps) hasShared() bool {
	return slices.ContainsFunc(cu.waits, func(w *catchUp) bool { return w.isShared })
}

func newCatchUpSource(p *peer) *catchUpSource {
	return &catchUpSource{name: p.hello.Name, actor: p.actor, restarts: p.hello.Restarts, targets: []*targetClocks{{}}}
}

func (cu *catchUps) tick() {
	cu.advance()
	cu.maybeStartQueued()
}

// advance sends the fences and probes that are due, and completes finished catch-ups.
func (cu *catchUps) advance() {
	var fence uint64
	cu.waits = slices.DeleteFunc(cu.waits, func(w *catchUp) bool {
		if w.canceled.Load() {
			return true
		}
		w.sources = slices.DeleteFunc(w.sources, func(a *catchUpSource) bool {
			if !cu.find(a) {
				return w.skipsDown && cu.staysDown(a, w.alarm)
			}
			return cu.hasCaughtUp(a, &fence)
		})
		names := make([]string, len(w.sources))
		for i, a := range w.sources {
			names[i] = a.name
		}
		left := strings.Join(names, ", ")
		if w.left.Store(&left); len(names) == 0 {
			close(w.done)
		}
		return len(names) == 0
	})
}

// hasCaughtUp reports whether this node has everything that a connected member had, and otherwise
// sends what is due. fence is the one that the caller's loop over the members has broadcast, or 0.
func (cu *catchUps) hasCaughtUp(a *catchUpSource, fence *uint64) bool {
	if !a.isRecent {
		if !cu.now.Before(a.due) {
			if *fence == 0 {
				*fence = cu.outgoing.sendFence()
			}
			a.due, a.fence = cu.now.Add(catchUpRetry+cu.members.answerDelay(a.actor)), cmp.Or(a.fence, *fence)
		}
		return false
	}
	a.targets = slices.DeleteFunc(a.targets, cu.isReached)
	if len(a.targets) == 0 && !a.isAsked {
		a.isAsked = true
		for _, t := range cu.shared.store.allTables() {
			if t.isReplicated() {
				a.targets = append(a.targets, &targetClocks{table: t.name, epoch: t.epoch})
			}
		}
	}
	cu.ask(a)
	return len(a.targets) == 0
}

// find reports whether the member is connected. One that has restarted in place still has its data,
// so the catch-up starts over with its new incarnation.
func (cu *catchUps) find(a *catchUpSource) bool {
	if _, connected := cu.members.peers[a.actor]; connected {
		a.downSince = time.Time{}
		return true
	}
	i := slices.IndexFunc(cu.members.sorted, func(p *peer) bool { return p.hello.Name == a.name && p.hello.Ready && p.hello.Restarts > a.restarts })
	if i >= 0 {
		*a = *newCatchUpSource(cu.members.sorted[i])
	}
	return i >= 0
}

// staysDown reports whether to give up on a disconnected member. The backup is then like one that
// began slightly later: it has everything that the remaining members had acknowledged.
func (cu *catchUps) staysDown(a *catchUpSource, alarm error) bool {
	isRestarting := slices.ContainsFunc(cu.members.sorted, func(p *peer) bool { return p.hello.Name == a.name && p.hello.Restarts > a.restarts })
	if a.downSince.IsZero() || isRestarting {
		a.downSince = cu.now
	}
	if cu.now.Sub(a.downSince) < catchUpGrace {
		return false
	}
	if alarm != nil {
		cu.shared.report(Event{Kind: EventAlarm, Peer: a.name, Err: alarm})
	}
	return true
}

// isReached reports whether the local clocks cover the target, or the table is gone.
func (cu *catchUps) isReached(g *targetClocks) bool {
	parts := cu.shared.store.replicated(g.table, g.epoch)
	if parts == nil {
		return true
	}
	for i, theirs := range g.clocks {
		cu.retirement.dropRetired(&theirs)
		if parts[i].clock().Covers(theirs) {
			delete(g.clocks, i)
		}
	}
	return g.known && len(g.clocks) == 0
}

// ask sends the probes that are due. The answers make this node pull what it lacks, including later
// writes.
func (cu *catchUps) ask(a *catchUpSource) {
	asked := 0
	for _, g := range a.targets {
		if cu.now.Before(g.due) || asked == catchUpAsks {
			continue
		}
		asked++
		g.due = cu.now.Add(catchUpRetry + cu.members.answerDelay(a.actor))
		cu.send(a.actor, LaneFast, cu.shared.codec.frame(frameProbe, probeOf(g.table, g.epoch, cu.shared.store.replicated(g.table, g.epoch))))
	}
}

// sendFence broadcasts an empty mutation frame, and returns its sequence number.
func (o *outgoing) sendFence() uint64 {
	o.sequence++
	o.members.broadcast(o.shared.codec.frame(frameMutations, mutationsFrame{Sequence: o.sequence, Retirements: o.retirement.digest, Groups: []mutationGroup{}}))
	return o.sequence
}

// confirmed checks whether a member's acks include the fence.
func (cu *catchUps) confirmed(by clock.Actor, f ackFrame) {
	hasAnswered := false
	cu.eachOf(by, func(a *catchUpSource) {
		awaitsAck := !a.isRecent && a.fence > 0
		if awaitsAck && slices.ContainsFunc(f.Acks, func(k frameAcked) bool { return k.Sequence >= a.fence }) {
			a.isRecent = true
			hasAnswered = true
		}
	})
	if hasAnswered && cu.hasShared() {
		cu.tick()
	}
}

// onClocks takes a member's first answer after the fence as the target for that table.
func (cu *catchUps) onClocks(by clock.Actor, f clocksFrame) error {
	var failed error
	hasAnsweredAll := false
	cu.eachOf(by, func(a *catchUpSource) {
		i := slices.IndexFunc(a.targets, func(g *targetClocks) bool { return g.table == f.Table && g.epoch == f.Epoch })
		if i < 0 || !a.isRecent || a.targets[i].known {
			return
		}
		g, parts := a.targets[i], cu.shared.store.replicated(f.Table, f.Epoch)
		g.known, g.clocks = true, map[int]clock.Clock{}
		for _, pc := range f.Clocks {
			theirs, err := cu.retirement.parseClock(pc.Clock)
			if err != nil || pc.Index < 0 || pc.Index >= len(parts) {
				g.known, failed = false, err
				return
			}
			g.clocks[pc.Index] = theirs
		}
		hasAnsweredAll = hasAnsweredAll || a.knowsAllTargets()
	})
	if hasAnsweredAll && cu.hasShared() {
		cu.tick()
	}
	return failed
}

func (a *catchUpSource) knowsAllTargets() bool {
	return !slices.ContainsFunc(a.targets, func(g *targetClocks) bool { return !g.known })
}

func (cu *catchUps) eachOf(member clock.Actor, do func(*catchUpSource)) {
	if a := cu.boot.finalSync.answeredBy(member); a != nil {
		do(a)
	}
	for _, w := range cu.waits {
		for _, a := range w.sources {
			if a.actor == member {
				do(a)
			}
		}
	}
}

// catchUp waits until this node has everything that each connected member has now.
func (e *Engine) catchUp(ctx context.Context, timeout time.Duration) error {
	return e.awaitCatchUp(ctx, &catchUp{done: make(chan struct{})}, timeout)
}

// catchUpForBackup is catchUp, but continues without a member that goes down meanwhile.
func (e *Engine) catchUpForBackup(ctx context.Context, timeout time.Duration) error {
	isExhausted := func() bool { return e.shared.published.Load().memoryState.isFullAndExhausted() }
	if timeout == 0 && isExhausted() {
		timeout = 2 * catchUpRetry
	}
	err := e.awaitCatchUp(ctx, &catchUp{skipsDown: true, alarm: errDownDuringBackup, done: make(chan struct{})}, timeout)
	if errors.Is(err, kv.ErrNotReady) && isExhausted() {
		return fmt.Errorf("%w; it has no memory for what it lacks: back up at another member, or raise --max-memory", err)
	}
	return err
}

func (e *Engine) awaitCatchUp(ctx context.Context, w *catchUp, timeout time.Duration) error {
	e.post(w)
	timer := time.NewTimer(orDefault(timeout, catchUpTimeout))
	defer timer.Stop()
	defer w.canceled.Store(true)
	select {
	case <-w.done:
		return nil
	case <-timer.C:
		return w.timeoutError()
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", w.timeoutError(), ctx.Err())
	case <-e.ctx.Done():
		return kv.ErrClosed
	}
}

// timeoutError names the members with which this node has not caught up.
func (w *catchUp) timeoutError() error {
	left := "all others"
	if names := w.left.Load(); names != nil {
		left = *names
	}
	return fmt.Errorf("%w (this node has not caught up with %s)", kv.ErrNotReady, left)
}
