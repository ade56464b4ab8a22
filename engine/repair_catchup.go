package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
)

// A backup has what every ready member had confirmed when it began. So its node first asks the others for their clocks, as it does for repair, and waits until its own
// cover these. An answer may have been on its way since before the backup began. Therefore each member has to confirm a frame of mutations first, an empty one: what it
// says after that is recent enough, because the frames of one sender come in order. Nodes of every release know these frames.

const (
	// catchUpTimeout is how long a node may take to catch up, unless the caller says something else.
	catchUpTimeout = 30 * time.Second
	// catchUpRetry is how long nothing may come before a member is asked again.
	catchUpRetry = 500 * time.Millisecond
	// catchUpGrace is how long a backup waits for a member that went down, in case it restarts in place.
	catchUpGrace = 3 * time.Second
	// catchUpAsks bounds the tables that a member is asked for in one step.
	catchUpAsks = 256
)

var errDownDuringBackup = errors.New("a member went down as a backup began: writes that only it had are not in that backup")

// catchUps are the waits until this node has what others had.
type catchUps struct {
	*env

	members    *membership
	outgoing   *outgoing
	retirement *retirement

	waits []*catchUp
}

// catchUp is one of them.
type catchUp struct {
	// isForBackup lets it end without a member that stays down. Other callers need every member's keys.
	isForBackup bool

	sources []*catchUpSource
	// left names the members that may have something which is not here.
	left atomic.Pointer[string]
	// done is closed when there are none any more, and given is up when nobody waits.
	done     chan struct{}
	canceled atomic.Bool
}

// catchUpSource is a member that may have something which is not here.
type catchUpSource struct {
	name     string
	actor    clock.Actor
	restarts int
	// downSince is when the member was found to be down; zero while it is connected.
	downSince time.Time
	// fence is the first frame that it may confirm, 0 before one is sent, and isRecent says that it has.
	fence    uint64
	isRecent bool
	due      time.Time // for the next fence
	// targets are what it may have more of: the catalogue, and then all tables that this names.
	targets []*targetClocks
	isAsked bool // for the tables
}

// targetClocks is the clocks that a member had for the partitions of a table.
type targetClocks struct {
	table  string
	epoch  uint64
	known  bool
	clocks map[int]clock.Clock
	due    time.Time // for the next question
}

// apply implements Input: it begins to wait.
func (w *catchUp) apply(c *Core) {
	for _, p := range c.members.sorted {
		w.sources = append(w.sources, newCatchUpSource(p)) // one that is ready may not have come to say so
	}
	c.catchUps.waits = append(c.catchUps.waits, w)
	c.catchUps.tick()
}

func newCatchUpSource(p *peer) *catchUpSource {
	return &catchUpSource{name: p.hello.Name, actor: p.actor, restarts: p.hello.Restarts, targets: []*targetClocks{{}}}
}

// tick asks whoever is to be asked, and ends the waits that are over.
func (cu *catchUps) tick() {
	cu.waits = slices.DeleteFunc(cu.waits, func(w *catchUp) bool {
		if w.canceled.Load() {
			return true
		}
		w.sources = slices.DeleteFunc(w.sources, func(a *catchUpSource) bool {
			if !cu.find(a) {
				return w.isForBackup && cu.staysDown(a)
			}
			return cu.hasCaughtUp(a)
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

// hasCaughtUp says whether this node has all that a connected member had, and asks for what is not known of that.
func (cu *catchUps) hasCaughtUp(a *catchUpSource) bool {
	if !a.isRecent {
		if !cu.now.Before(a.due) {
			a.due = cu.now.Add(catchUpRetry)
			if fence := cu.outgoing.sendFence(); a.fence == 0 {
				a.fence = fence
			}
		}
		return false
	}
	a.targets = slices.DeleteFunc(a.targets, cu.isReached)
	if len(a.targets) == 0 && !a.isAsked {
		a.isAsked = true
		for _, t := range cu.store.sortedTables() {
			if !t.options.Local {
				a.targets = append(a.targets, &targetClocks{table: t.name, epoch: t.epoch})
			}
		}
	}
	cu.ask(a)
	return len(a.targets) == 0
}

// find says whether a member is connected. One that has restarted in place has its data still, and is asked anew.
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

// staysDown reports whether a member that is not connected is given up. The backup then has what one
// would have that began a little later: all that the remaining members had confirmed.
func (cu *catchUps) staysDown(a *catchUpSource) bool {
	isRestarting := slices.ContainsFunc(cu.members.sorted, func(p *peer) bool { return p.hello.Name == a.name && p.hello.Restarts > a.restarts })
	if a.downSince.IsZero() || isRestarting {
		a.downSince = cu.now
	}
	if cu.now.Sub(a.downSince) < catchUpGrace {
		return false
	}
	cu.report(Event{Kind: EventAlarm, Peer: a.name, Err: errDownDuringBackup})
	return true
}

// isReached says whether this node has what a member had of a table, or the table is gone.
func (cu *catchUps) isReached(g *targetClocks) bool {
	parts := cu.store.replicated(g.table, g.epoch)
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

// ask sends the questions that are due. The answers make this node take what it lacks, also later ones.
func (cu *catchUps) ask(a *catchUpSource) {
	asked := 0
	for _, g := range a.targets {
		if cu.now.Before(g.due) || asked == catchUpAsks {
			continue
		}
		asked++
		g.due = cu.now.Add(catchUpRetry)
		cu.send(a.actor, LaneFast, cu.codec.frame(frameProbe, probeOf(g.table, g.epoch, cu.store.replicated(g.table, g.epoch))))
	}
}

// sendFence sends a frame of no mutations to all, and returns its number.
func (o *outgoing) sendFence() uint64 {
	o.sequence++
	o.members.broadcast(o.codec.frame(frameMutations, mutationsFrame{Sequence: o.sequence, Retirements: o.retirement.digest, Groups: []mutationGroup{}}))
	return o.sequence
}

// confirmed notes that a member has confirmed frames: what it says from now on is recent.
func (cu *catchUps) confirmed(by clock.Actor, f ackFrame) {
	cu.eachOf(by, func(a *catchUpSource) {
		a.isRecent = a.isRecent || a.fence > 0 && slices.ContainsFunc(f.Acks, func(k frameAcked) bool { return k.Sequence >= a.fence })
	})
}

// onClocks notes what a member has of a table.
func (cu *catchUps) onClocks(by clock.Actor, f clocksFrame) error {
	var failed error
	cu.eachOf(by, func(a *catchUpSource) {
		i := slices.IndexFunc(a.targets, func(g *targetClocks) bool { return g.table == f.Table && g.epoch == f.Epoch })
		if i < 0 || !a.isRecent || a.targets[i].known {
			return
		}
		g, parts := a.targets[i], cu.store.replicated(f.Table, f.Epoch)
		g.known, g.clocks = true, map[int]clock.Clock{}
		for _, pc := range f.Clocks {
			theirs, err := cu.retirement.parseClock(pc.Clock)
			if err != nil || pc.Index < 0 || pc.Index >= len(parts) {
				g.known, failed = false, err
				return
			}
			g.clocks[pc.Index] = theirs
		}
	})
	return failed
}

func (cu *catchUps) eachOf(member clock.Actor, do func(*catchUpSource)) {
	for _, w := range cu.waits {
		for _, a := range w.sources {
			if a.actor == member {
				do(a)
			}
		}
	}
}

// catchUp waits until this node has all that each ready, connected member has now.
func (e *Engine) catchUp(ctx context.Context, timeout time.Duration) error {
	return e.awaitCatchUp(ctx, &catchUp{done: make(chan struct{})}, timeout)
}

// catchUpForBackup is catchUp, but continues without a member that goes down meanwhile.
func (e *Engine) catchUpForBackup(ctx context.Context, timeout time.Duration) error {
	return e.awaitCatchUp(ctx, &catchUp{isForBackup: true, done: make(chan struct{})}, timeout)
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
		return ErrClosed
	}
}

// timeoutError names the members that were waited for in vain.
func (w *catchUp) timeoutError() error {
	left := "all others"
	if names := w.left.Load(); names != nil {
		left = *names
	}
	return fmt.Errorf("%w (what %s had when this began has not all arrived here)", ErrNotReady, left)
}
