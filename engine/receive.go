package engine

import (
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
)

// receive takes one payload apart and hands it to its kind.
func (c *Core) receive(e Arrived) {
	if c.stopped {
		return
	}
	kind, body, err := c.codec.open(e.Payload)
	if err != nil {
		c.report(Event{Kind: EventError, Peer: e.From, Err: err})
		return
	}
	from, err := clock.ParseActor(e.From)
	if err != nil || from == c.cfg.Actor || slices.Contains(c.members.former, from) {
		return
	}
	if c.retirement.isFenced(from) {
		c.members.receiveFenced(kind, from, body)
		return
	}
	if p, known := c.members.peers[from]; known {
		p.heard = c.now
		p.reachability.note(kind)
		if !isAcceptedWhenStandalone(kind) {
			p.standaloneSince = time.Time{} // it has begun a cluster, or joined one, and has not come to say so
		}
	} else if kind != frameHello && kind != frameBye && kind != frameBeat {
		return // who has not said who it is may belong to another cluster; what is missed is repaired
	}
	if c.boot.standalone && !isAcceptedWhenStandalone(kind) {
		return
	}
	if err := c.dispatch(kind, from, body); err != nil {
		c.report(Event{Kind: EventError, Peer: e.From, Err: err})
	}
}

// receiver takes the body of one kind of frame.
type receiver func(from clock.Actor, body []byte) error

// newReceivers returns what takes each kind of frame.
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
		f, err := decode[T](c.codec, body)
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

// receiveFenced tells an incarnation that it is closed here, and learns from it if this one is closed there: two sides of a split that have forgotten each
// other have both closed the other's.
func (m *membership) receiveFenced(kind frameKind, from clock.Actor, body []byte) {
	switch kind { //nolint:exhaustive // nothing else is heard of it
	case frameHello:
		m.send(from, LaneFast, m.codec.frame(frameBye, byeFrame{Closed: from}))
	case frameBye:
		if f, err := decode[byeFrame](m.codec, body); err == nil && f.Closed == m.cfg.Actor {
			m.retirement.reincarnate(reasonAway)
		}
	}
}
