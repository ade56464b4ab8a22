package engine

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
)

// Input is an event for the state machine.
type Input interface{ apply(c *Core) }

// Tick advances time. The event loop sends one about every TickInterval.
type Tick struct{}

// TickInterval is the time between ticks.
const TickInterval = 50 * time.Millisecond

// Arrived is a payload from the network.
type Arrived struct {
	From    string
	Payload []byte
}

// Heard reports that part of a payload has arrived from a node, and the rest is still in transit.
type Heard struct {
	From string
	Lane int
}

// Flush reports that local writes are waiting to be sent.
type Flush struct{}

// Lost reports that the network may have lost payloads. It triggers repair at once.
type Lost struct{}

// Leave announces a graceful shutdown.
type Leave struct{}

// await registers a writer that waits for acknowledgements.
type await struct{ w *waiter }

// conflictNoticed reports that a local write may have begun or ended a conflict.
type conflictNoticed struct {
	t   *table
	key string
}

// handlerFinished is the outcome of a RunHandler effect.
type handlerFinished struct {
	job  Job
	view view
	err  error
}

// shadowFinished is the outcome of a ShadowConflict effect. live is what readers saw when it began.
type shadowFinished struct {
	job  Job
	live view
	view view
	err  error
}

// conflictsEnded reports conflicts that were resolved or settled at this node.
type conflictsEnded struct{ frame endedFrame }

// barrier is closed when a step reaches it.
type barrier chan struct{}

func (b barrier) apply(*Core) { close(b) }

func (Tick) apply(c *Core) { c.tick() }

func (Flush) apply(*Core) {}

func (Lost) apply(c *Core) { c.repair.onLoss() }

func (Leave) apply(c *Core) {
	c.home.tables.close()
	c.members.sendBye()
	c.persister.isClosing = true
}

func (e Arrived) apply(c *Core) { c.receive(e) }

func (e Heard) apply(c *Core) { c.members.hear(e) }

func (e await) apply(c *Core) { c.ackTracker.await(e.w) }

func (e conflictNoticed) apply(c *Core) { c.conflicts.noticeConflict(e.t, e.key) }

func (e handlerFinished) apply(c *Core) { c.conflicts.onHandlerFinished(e) }

func (e shadowFinished) apply(c *Core) { c.conflicts.onShadowFinished(e) }

func (e conflictsEnded) apply(c *Core) {
	c.members.broadcast(c.shared.codec.frame(frameEnded, e.frame))
}

// Effect is an action that the caller of Step must perform.
type Effect interface{ effect() }

// Transmit sends a payload to one node, or to all if To is empty.
type Transmit struct {
	To      string
	Lane    int
	Payload []byte
	// early exempts the frame from waiting for the disk. lazy lets it wait without forcing a disk
	// write.
	early, lazy bool
}

// RunHandler runs a handler; the outcome comes back as an input.
type RunHandler struct{ Job Job }

// ShadowConflict runs a shadow on a conflict; the outcome comes back as an input.
type ShadowConflict struct {
	Job  Job
	live view
}

// PrepareHandlers loads the active modules and closes the others.
type PrepareHandlers struct{}

// SetRoutes passes the known members' addresses to the network.
type SetRoutes struct{ Addrs []string }

// Restart ends this incarnation and asks for a new one, or for the process to exit if Exit is set.
type Restart struct {
	Reason string
	Exit   bool
}

// Stop stops the node permanently.
type Stop struct{ Err error }

func (Transmit) effect() {}

func (RunHandler) effect() {}

func (ShadowConflict) effect() {}

func (PrepareHandlers) effect() {}

func (SetRoutes) effect() {}

func (Restart) effect() {}

func (Stop) effect() {}

// receive decodes a payload and dispatches it by its kind. It drops frames from fenced actors, and
// does not act on those of unknown senders.
func (c *Core) receive(e Arrived) {
	if c.stopped {
		return
	}
	kind, body, err := c.shared.codec.open(e.Payload)
	if err != nil {
		c.shared.report(Event{Kind: EventError, Peer: e.From, Err: err})
		return
	}
	from, err := clock.ParseActor(e.From)
	if err != nil || from == c.shared.cfg.Actor || slices.Contains(c.members.former, from) {
		return
	}
	if c.retirement.isFenced(from) {
		c.members.receiveFenced(kind, from, body)
		return
	}
	if p, known := c.members.peers[from]; known {
		p.heard = c.now
		p.reachability.note(kind)
		if len(e.Payload) >= largePayloadBytes {
			c.members.noteLargeData(p, true)
		}
		if !isAcceptedWhenStandalone(kind) {
			p.standaloneSince = time.Time{} // it is no longer standalone, though its hello does not say so yet
		}
	} else if kind != frameHello && kind != frameBye && kind != frameBeat {
		c.holdEarly(kind, from, e) // the sender may belong to another cluster
		return
	}
	if c.boot.standalone && !isAcceptedWhenStandalone(kind) {
		return
	}
	c.handle(kind, from, body)
	if kind == frameHello {
		c.receiveEarly(from)
	}
}

// handle dispatches a frame that has been admitted, and deals with its error.
func (c *Core) handle(kind frameKind, from clock.Actor, body []byte) {
	err := c.dispatch(kind, from, body)
	if early, isEarly := errors.AsType[*earlyObjectsError](err); isEarly {
		c.parkHomeFrame(c.members.peers[from], kind, body, early.awaited)
	} else if err != nil {
		c.shared.report(Event{Kind: EventError, Peer: from.String(), Err: err})
	}
}

// receiver handles the body of one kind of frame.
type receiver func(from clock.Actor, body []byte) error

// newReceivers returns the receivers, indexed by frame kind.
func (c *Core) newReceivers() []receiver {
	out := make([]receiver, len(frames))
	for kind, f := range frames {
		if f.newReceiver != nil {
			out[kind] = f.newReceiver(c)
		}
	}
	return out
}

func on[T any](c *Core, do func(clock.Actor, T) error) receiver {
	return func(from clock.Actor, body []byte) error {
		f, err := decode[T](c.shared.codec, body)
		if err != nil {
			return err
		}
		return do(from, f)
	}
}

func (c *Core) dispatch(kind frameKind, from clock.Actor, body []byte) error {
	if int(kind) >= len(c.receivers) || c.receivers[kind] == nil {
		return fmt.Errorf("%w: kind %d", errFrame, kind)
	}
	return c.receivers[kind](from, body)
}
