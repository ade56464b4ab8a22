package engine

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
)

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
