package bus

import (
	"fmt"
	"sync"
)

// Port is a named channel between the instances of one subsystem on different nodes. It has both
// lanes, with its own ordering and losses, and a slow or missing receiver does not delay other
// ports. Only nodes that have opened a port of the same name receive its payloads. All ports share
// each lane's connections between nodes, so large payloads belong in [LaneBulk] here too. All
// methods are safe for concurrent use.
//
// A port stays open from the return of [NATS.Port] or [MemoryNode.Port] until its node closes.
type Port struct {
	name   string // empty for the default port
	lanes  [NumLanes]transport
	losses chan struct{} // signalled when payloads may have been lost
	listen sync.Once
}

// transport is one lane of a port, implemented once for each kind of network.
type transport interface {
	sendAll(payload []byte) error
	send(to string, payload []byte) error
	listen(receive Receiver)
	listenDirect(receive DirectReceiver)
}

var (
	_ transport = (*lane)(nil)
	_ transport = (*memoryLane)(nil)
)

func newPort(name string) *Port {
	return &Port{name: name, losses: make(chan struct{}, 1)}
}

// errTaken returns the error for a port name that is already in use.
func errTaken(name string) error { return fmt.Errorf("%w: name %q is taken", ErrPort, name) }

// Broadcast sends payload to the same port on every other node. It does not retain payload, and
// returns the same errors as the node's Broadcast.
func (p *Port) Broadcast(lane int, payload []byte) error {
	if err := checkSend(lane, payload); err != nil {
		return err
	}
	return p.lanes[lane].sendAll(payload)
}

// Send sends payload to the same port on the node with the given ID. It is not an error if there is
// no such node or port. Send does not retain payload, and returns the same errors as the node's
// Send.
func (p *Port) Send(to string, lane int, payload []byte) error {
	if err := checkSend(lane, payload); err != nil {
		return err
	}
	return p.lanes[lane].send(to, payload)
}

// Listen sets the port's receiver. Only the first call has an effect. Payloads that arrive earlier
// are buffered, up to a limit.
func (p *Port) Listen(receive func(from string, lane int, payload []byte)) {
	p.listen.Do(func() {
		for _, l := range p.lanes {
			l.listen(receive)
		}
	})
}

// ListenDirect is an alternative to Listen for a fast receiver. With an embedded server, the
// receiver runs on the goroutine that reads the connection. It may send, and it may block: later
// payloads then wait in the server, which drops them after ten seconds (see [Port.Lost]).
func (p *Port) ListenDirect(receive DirectReceiver) {
	p.listen.Do(func() {
		for _, l := range p.lanes {
			l.listenDirect(receive)
		}
	})
}

// Lost returns a channel that is signalled after an event that may have lost payloads of this port.
// Several events may share one signal. With [NATS] the events are those of Config.OnLoss. A
// [MemoryNode] reports what it dropped itself, but not losses from injected faults and cuts. The
// channel is never closed.
func (p *Port) Lost() <-chan struct{} { return p.losses }

// signalLoss notes that payloads may have been lost.
func (p *Port) signalLoss() { signal(p.losses) }

// signal sends on c without blocking.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
