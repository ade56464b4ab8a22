package bus

import (
	"fmt"
	"sync"
)

// Port is how one part of a program speaks with its like at other nodes, beside the parts that have other ports. It has both lanes, with
// an order and losses of their own, and a listener that is slow or absent holds up no other port. Who has not opened a port of this name
// hears nothing of it. Ports share the connections between nodes, lane by lane: what is large belongs in [LaneBulk] here too. All
// methods are safe for concurrent use.
//
// A port is open from the return of [NATS.Port] or [MemoryNode.Port] until its node closes.
type Port struct {
	name   string // empty: the node's own
	lanes  [NumLanes]carrier
	losses chan struct{} // has an element when payloads may have been lost
	listen sync.Once
}

// carrier is one lane of a port, on one kind of network.
type carrier interface {
	sendAll(payload []byte) error
	send(to string, payload []byte) error
	listen(receive Receiver)
	listenDirect(receive DirectReceiver)
}

var (
	_ carrier = (*lane)(nil)
	_ carrier = (*memoryLane)(nil)
)

func newPort(name string) *Port {
	return &Port{name: name, losses: make(chan struct{}, 1)}
}

// errTaken returns the error of opening a port whose name another has.
func errTaken(name string) error { return fmt.Errorf("%w: name %q is taken", ErrPort, name) }

// Broadcast sends payload to the port of this name at every other node. It does not keep payload. Errors as those of the node's Broadcast.
func (p *Port) Broadcast(lane int, payload []byte) error {
	if err := checkSend(lane, payload); err != nil {
		return err
	}
	return p.lanes[lane].sendAll(payload)
}

// Send sends payload to the port of this name at the node with the ID to. That there is none is not an error. It does not keep payload.
// Errors as those of the node's Send.
func (p *Port) Send(to string, lane int, payload []byte) error {
	if err := checkSend(lane, payload); err != nil {
		return err
	}
	return p.lanes[lane].send(to, payload)
}

// Listen sets the receiver of all payloads of this port, for good; calls after the first do nothing. What arrives earlier is kept, within
// bounds.
func (p *Port) Listen(receive func(from string, lane int, payload []byte)) {
	p.listen.Do(func() {
		for _, l := range p.lanes {
			l.listen(receive)
		}
	})
}

// ListenDirect takes the place of Listen for a receiver that is quick. With an embedded server it
// is called by the goroutine that reads the connection. It may send, and it may block: later
// payloads then wait in the server, which gives them up after ten seconds (see [Port.Lost]).
func (p *Port) ListenDirect(receive DirectReceiver) {
	p.listen.Do(func() {
		for _, l := range p.lanes {
			l.listenDirect(receive)
		}
	})
}

// Lost returns a channel that has an element after something happened that may have lost payloads of this port; several causes may
// share one. With [NATS] these are the causes of Config.OnLoss. A [MemoryNode] tells what it gave up itself, and not what faults and cuts
// took. The channel is never closed.
func (p *Port) Lost() <-chan struct{} { return p.losses }

// lose notes that payloads may have been lost.
func (p *Port) lose() { signal(p.losses) }

// signal puts an element into c, unless one waits there already.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
