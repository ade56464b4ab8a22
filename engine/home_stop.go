package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv"
)

// The graceful stop of a node.
//
// A write whose home says bye before it has answered may or may not have been applied. So may one
// that still needs the acknowledgement of the node that leaves. A node therefore stops in steps:
//
//  1. Its hello says that it is leaving. It is then no longer a candidate for home, so it redirects
//     the requests that it has not decided. The members no longer count on it when they admit a write.
//  2. It keeps replicating and answering handoffs, until the requests that it has decided and the
//     writes of its own clients are answered, and all its mutations are sent.
//  3. It asks each peer whether it may go. A peer agrees once it has the answers to all its requests to the
//     node, and none of its writes needs the node's acknowledgement. Until then, lost answers are
//     resent as usual.
//  4. It accepts no more writes, and may be closed, which says bye (member_leave.go).
//
// The question is a handoff read without keys. The wait ends after AckTimeout.

// leaveQuestion is the table name that marks a handoffFrame as that question.
const leaveQuestion = "/leave"

var errUnfinished = errors.New("some writes are still unanswered, and their clients may not learn whether they were applied")

// FinishRequests prepares a graceful stop. It tells the members that this node is leaving, and waits
// until no write in progress, here or at a member, depends on it, for at most AckTimeout. From then on
// writes fail with ErrClosed, and the caller should Close the engine, even after an error.
func (e *Engine) FinishRequests(ctx context.Context) error {
	e.isStopping.Store(true)
	over := make(chan error, 1)
	e.post(finishRequests{done: func(err error) { over <- err }})
	return e.awaitOutcome(ctx, "finish requests", over)
}

// awaitOutcome waits for the step's answer to a request. what names that in the error of ctx.
func (e *Engine) awaitOutcome(ctx context.Context, what string, outcome <-chan error) error {
	select {
	case err := <-outcome:
		return err
	case <-ctx.Done():
		return fmt.Errorf("%s: %w", what, ctx.Err())
	case <-e.ctx.Done():
		return kv.ErrClosed
	}
}

// FinishRequests is Engine.FinishRequests. It begins in the next Step, and some Step calls done.
func (d *Driver) FinishRequests(done func(error)) {
	d.pending = append(d.pending, finishRequests{done: done})
}

// finishRequests is the input that begins a graceful stop. done is called once, from the step.
type finishRequests struct{ done func(error) }

// gracefulStop is a graceful stop in progress.
type gracefulStop struct {
	core     *Core
	done     func(error)
	deadline time.Time
	// number identifies the question among the handoff reads. agreed lists who has answered it.
	number uint64
	agreed []clock.Actor
}

func (f finishRequests) apply(c *Core) {
	h := &c.home
	if h.stop != nil {
		f.done(kv.ErrClosed)
		return
	}
	h.handoff.last++
	h.stop = &gracefulStop{core: c, done: f.done, deadline: c.now.Add(c.shared.cfg.AckTimeout), number: h.handoff.last}
	h.stop.announce()
	h.stop.maybeEnd()
}

// announce makes this node a leaving one, unless it is already because it resigns or restarts.
func (s *gracefulStop) announce() {
	c := s.core
	if c.leaving != nil || c.stopped {
		return
	}
	c.leaving = &leaving{}
	c.heartbeats.sendHeartbeat()
	noHolder := func(clock.Actor) bool { return false } // the holders will write at the next home
	c.home.due = append(c.home.due, c.home.leases.expire(c.now, noHolder, c.home.isLate)...)
}

// tick asks the peers that have not agreed yet, once this node has answered everything.
func (s *gracefulStop) tick() {
	c := s.core
	s.announce() // a restart may have been canceled
	if s.maybeEnd() || !s.hasAnsweredAll() {
		return
	}
	for _, p := range c.members.sorted {
		if s.awaits(p) {
			p.reachability.expect(c.now)
			c.send(p.actor, LaneFast, c.shared.codec.frame(frameHandoff, handoffFrame{Number: s.number, Table: leaveQuestion}))
		}
	}
}

// noteReply records the agreement of a peer, if that is what a reply to a handoff read is.
func (s *gracefulStop) noteReply(from clock.Actor, number uint64) {
	if number == s.number && !slices.Contains(s.agreed, from) {
		s.agreed = append(s.agreed, from)
		s.maybeEnd()
	}
}

// maybeEnd ends the wait if nothing is left to wait for or the time is up, and reports whether it did.
func (s *gracefulStop) maybeEnd() bool {
	c := s.core
	var err error
	switch {
	case c.stopped || !c.boot.ready || c.leaving != nil && c.leaving.gone:
	case s.hasAnsweredAll() && !slices.ContainsFunc(c.members.sorted, s.awaits):
	case c.now.Before(s.deadline):
		return false
	default:
		err = errUnfinished
	}
	c.shared.frozen.Store(true)
	c.home.stop = nil
	s.done(err)
	return true
}

// hasAnsweredAll reports whether no request or write is in progress at this node.
func (s *gracefulStop) hasAnsweredAll() bool {
	c := s.core
	unsent, _ := c.shared.store.backlog.counts()
	unsaved := len(c.persister.current.callbacks) + len(c.persister.next.callbacks)
	return c.home.bytes+len(c.forwarder.requests)+len(c.forwarder.parked)+len(c.ackTracker.waiters)+unsent+unsaved == 0
}

// awaits reports whether a peer may have writes that depend on this node, and has yet to agree.
func (s *gracefulStop) awaits(p *peer) bool {
	return !s.core.boot.standalone && p.hello.Ready && s.core.home.handoff.isAwaited(p.actor) && !slices.Contains(s.agreed, p.actor)
}

// mayLeave reports whether this node agrees that a peer stops.
func (h *home) mayLeave(p *peer) bool {
	if !p.hello.Leaving {
		h.handoff.heartbeats.askHello(p.actor)
		return false
	}
	isAtPeer := func(r *forwardedRequest) bool { return r.home == p.actor }
	return !slices.ContainsFunc(h.forwarder.inFlight(), isAtPeer) && !h.ackTracker.needs(p.actor)
}

// needs reports whether a write depends on a leaving member, and cannot reach its level with the
// members that stay. For kv.AckRemote, a member that has acknowledged counts only while it is connected.
func (tr *ackTracker) needs(member clock.Actor) bool {
	for p, waiters := range tr.waiters {
		t, err := tr.shared.store.tableAt(p.id.Table, p.id.Epoch)
		if err == nil && slices.ContainsFunc(waiters, func(w *waiter) bool {
			return !w.over && (w.level == kv.AckRemote || !tr.knows(member, w)) && tr.shared.reachable(t, w.level) != nil
		}) {
			return true
		}
	}
	return false
}

// withoutLeaving returns the view in which the peers that are leaving have left.
func (v *clusterView) withoutLeaving() *clusterView {
	if !v.hasLeaving {
		return v
	}
	staying := *v
	staying.peers = slices.DeleteFunc(slices.Clone(v.peers), func(p peerView) bool { return p.leaving })
	if v.ownSite != nil {
		staying.ownSite = v.ownSite.withoutLeaving()
	}
	return &staying
}
