package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// Forget removes a member that is permanently gone. Quorums and garbage collection stop waiting for
// it, but three-way tables keep a bounded history. If it does return, it catches up and becomes a member again. Errors: ErrNoMember,
// ErrMemberConnected.
func (e *Engine) Forget(ctx context.Context, name string) error {
	if err := e.AwaitReady(ctx); err != nil {
		return err
	}
	if err := e.shared.checkCatalogueDisks(); err != nil {
		return err
	}
	v := e.shared.published.Load()
	connected := name == e.shared.cfg.Name || slices.ContainsFunc(v.peers, func(p peerView) bool { return p.name == name })
	at := slices.IndexFunc(v.known, func(m catalogue.Member) bool { return m.Name == name })
	switch {
	case connected:
		return fmt.Errorf("%w (%s)", kv.ErrMemberConnected, name)
	case at < 0:
		return fmt.Errorf("%w (asked for %.40q)", kv.ErrNoMember, name)
	}
	dot, events, err := e.shared.forgetMember(v.known[at])
	if err != nil {
		return fmt.Errorf("catalogue: %w", err)
	}
	e.shared.report(append(events, Event{Kind: EventForgotten, Peer: name})...)
	return e.awaitRecord(ctx, waitDot{p: e.shared.store.catalogue, dot: dot})
}

// forgetSeen drops the record of which mutations an incarnation has.
func (m *membership) forgetSeen(a clock.Actor) {
	for _, p := range m.shared.everyPartition() {
		p.update(func(r *replica.Replica) { r.ForgetMember(a) })
	}
}

// isListed reports whether the catalogue lists this incarnation of a member.
func (m *membership) isListed(name string, a clock.Actor) bool {
	return m.shared.store.listedActor(name) == a
}

// noteForgotten drops the state of members that the catalogue no longer lists. It registers this
// node again if the catalogue does not list its current incarnation, as when it was forgotten while
// it was down. Such a node misses no data: if the others have removed mutations from their logs
// meanwhile, repair falls back to a full transfer.
func (m *membership) noteForgotten() {
	current := map[clock.Actor]struct{}{}
	for _, r := range m.shared.store.members() {
		current[r.Actor] = struct{}{}
	}
	for _, r := range m.shared.published.Load().known {
		if _, still := current[r.Actor]; still || r.Actor == m.shared.cfg.Actor || m.peers[r.Actor] != nil {
			continue
		}
		m.forgetSeen(r.Actor)
	}
	if m.leaving != nil && m.leaving.isDeregistered {
		return
	}
	if m.boot.ready && !m.isListed(m.shared.cfg.Name, m.shared.cfg.Actor) {
		m.shared.report(Event{Kind: EventForgotten, Peer: m.shared.cfg.Name})
		m.boot.register()
	} else if m.boot.ready {
		m.registerLevel()
		m.registerPlacement()
		m.registerSite()
		m.reregisterDisk()
		m.registerExpectation()
	}
}

// handOverTimeout bounds how long a resigning node waits for a ready member to have all its data.
const handOverTimeout = 10 * time.Second

var (
	// errResignUnnoticed means that the other members still list this node.
	errResignUnnoticed = errors.New("no other member was there to take note")
	// errNotHandedOver means that the node has left without a complete handover.
	errNotHandedOver = errors.New("it has left, but no ready member had all its data in time: writes that only this node had are lost")
)

// Resign permanently removes this node from the cluster, as Forget does for a member that is gone.
// Quorums and garbage collection stop waiting for it. It first waits until a ready member has all
// of this node's data, and refuses writes with ErrClosed from then on. It returns when the
// connected members know; the caller should then Close the engine.
//
// Errors: ErrNotReady and ErrClosed. Any other error means that no member took note, so that the
// others must Forget this node, or that no member had all the data in time.
func (e *Engine) Resign(ctx context.Context) error {
	if err := e.AwaitReady(ctx); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil { // once begun, it cannot be canceled
		return fmt.Errorf("resign: %w", err)
	}
	over := make(chan error, 1)
	e.post(resign{done: func(err error) { over <- err }})
	return e.awaitOutcome(ctx, "resign", over)
}

// resign is the input that begins a resignation. done is called once, from the step.
type resign struct{ done func(error) }

func (r resign) apply(c *Core) {
	if c.stopped || c.leaving != nil && (c.leaving.gone || c.leaving.resigned != nil) {
		r.done(kv.ErrClosed) // it has stopped or said bye, or is already resigning
		return
	}
	c.leaving = &leaving{isAnnounced: true, resigned: r.done, deadline: c.now.Add(handOverTimeout)}
	c.nextHello = c.now
	c.conflicts.checkLeaving()
}

// deregister deletes this node's member record once a ready member has all its data, there is no
// ready member, or the deadline has passed.
func (c *conflictManager) deregister(l *leaving) {
	safe := !c.boot.anyMayDonate() || c.freezeAndCheckMirrored()
	if l.isDeregistered || !safe && c.now.Before(l.deadline) {
		return
	}
	l.isDeregistered = true
	c.shared.frozen.Store(true)
	alone := len(c.shared.published.Load().known) < 2
	dot, events, err := c.shared.deleteCatalogue(catalogue.KeyMember+c.shared.cfg.Name, c.shared.stamp())
	c.shared.report(events...)
	if err != nil {
		l.resigned(fmt.Errorf("catalogue: %w", err))
		return
	}
	c.ackTracker.await(&waiter{
		dots: []waitDot{{p: c.shared.store.catalogue, dot: dot}}, level: kv.AckAll, timeout: leaveTimeout,
		done: func(acked int, _ error) {
			switch {
			case acked < 2 && !alone:
				l.resigned(errResignUnnoticed)
			case !safe:
				l.resigned(errNotHandedOver)
			default:
				l.resigned(nil)
			}
		},
	})
}

// The confirmed bye.
//
// A bye that is sent just before the network closes can be lost, especially under load. The peers'
// writes would then wait for the node until the failure timeout, which may be longer than their own.
// So a node that stops gracefully (home_stop.go) follows its bye with a beat. A peer that has got the
// bye no longer knows the sender, and asks for a hello, as every release does. The node repeats both
// frames until all peers have asked, or would suspect it anyway.

// confirmedBye is the input that says bye, and then the state of the wait for the peers.
type confirmedBye struct {
	pending  []clock.Actor
	deadline time.Time
	over     chan struct{}
	// isDue is set once no hello waits for the disk. One that followed the bye would undo it.
	isDue bool
}

// sayBye returns once the peers know that this node has left.
func (e *Engine) sayBye() {
	b := &confirmedBye{over: make(chan struct{})}
	e.post(b)
	select {
	case <-b.over:
	case <-e.ctx.Done():
	}
}

func (b *confirmedBye) apply(c *Core) {
	if c.stopped || c.leaving == nil || c.leaving.gone {
		close(b.over)
		return
	}
	c.leaving.gone = true
	c.home.tables.close()
	b.pending, b.deadline = clock.SortedActors(c.members.peers), c.now.Add(min(c.shared.cfg.SuspectAfter, c.shared.cfg.AckTimeout))
	c.home.bye = b
	c.persister.whenDurable(func(error) {
		b.isDue = true
		c.home.repeatBye()
	})
}

// repeatBye sends the bye and the beat, unless the wait is over.
func (h *home) repeatBye() {
	if h.bye != nil && !h.maybeEndBye() && h.bye.isDue {
		h.members.sendBye()
		h.do(Transmit{Lane: LaneFast, Payload: h.shared.codec.frame(frameBeat, beatFrame{Digest: h.members.heartbeats.digest}), early: true})
	}
}

// noteHelloRequest takes a peer's request for a hello as the confirmation of a bye, if one was sent.
func (h *home) noteHelloRequest(from clock.Actor) {
	if b := h.bye; b != nil && b.isDue {
		b.pending = slices.DeleteFunc(b.pending, func(a clock.Actor) bool { return a == from })
		h.maybeEndBye()
	}
}

// maybeEndBye ends the wait if no confirmation is expected any more, and reports whether it did.
func (h *home) maybeEndBye() bool {
	isAwaited := func(a clock.Actor) bool { return h.members.isReachable(a) && h.members.peers[a].hello.Ready }
	if !h.stopped && h.now.Before(h.bye.deadline) && slices.ContainsFunc(h.bye.pending, isAwaited) {
		return false
	}
	close(h.bye.over)
	h.bye = nil
	return true
}
