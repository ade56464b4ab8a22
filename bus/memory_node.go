package bus

import (
	"context"
	"strconv"
	"sync"

	"github.com/kvnode/kvnode/bus/memory"
)

// MemoryNode is a node of a [Memory] network. It has the same methods as [NATS], but those that
// concern routes do nothing. All methods are safe for concurrent use.
type MemoryNode struct {
	net  *Memory
	id   string
	node *memory.Node
	main *Port // the default port
	wg   sync.WaitGroup

	mu     sync.Mutex // guards what follows
	closed bool
	ports  map[string]*Port
	lanes  []*memoryLane
}

func newMemoryNode(net *Memory, name, id string) *MemoryNode {
	n := &MemoryNode{net: net, id: id, node: net.Join(name, id), main: newPort(""), ports: make(map[string]*Port)}
	n.openLocked(n.main)
	return n
}

// openLocked creates the lanes of p.
func (n *MemoryNode) openLocked(p *Port) {
	n.ports[p.name] = p
	for number := range p.lanes {
		l := &memoryLane{node: n, number: number, framer: framer{from: n.id}, lost: p.signalLoss}
		l.box = n.node.Open(strconv.Itoa(number)+" "+p.name, inboxLimit, func() { l.drop(1) })
		n.lanes = append(n.lanes, l)
		p.lanes[number] = l
	}
}

// Port opens the named port. The name must be printable, without spaces, and at most 128 bytes
// long. Payloads sent to the port before it is opened are lost.
//
// Errors: [ErrPort], [ErrClosed].
func (n *MemoryNode) Port(name string) (*Port, error) {
	if err := checkName(ErrPort, "name", name, true); err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.closed:
		return nil, ErrClosed
	case n.ports[name] != nil:
		return nil, errTaken(name)
	}
	p := newPort(name)
	n.openLocked(p)
	return p, nil
}

// Broadcast sends payload to every other node of the network. It does not keep payload.
//
// Errors: [ErrTooLarge], [ErrLane], [ErrClosed].
func (n *MemoryNode) Broadcast(lane int, payload []byte) error {
	return n.main.Broadcast(lane, payload)
}

// Send sends payload to the node whose ID is to. It is not an error if there is no such node. Send
// does not retain payload, and returns the same errors as Broadcast.
func (n *MemoryNode) Send(to string, lane int, payload []byte) error {
	return n.main.Send(to, lane, payload)
}

// Listen sets the receiver of the default port. Only the first call has an effect.
func (n *MemoryNode) Listen(receive func(from string, lane int, payload []byte)) {
	n.main.Listen(receive)
}

// SetRoutes does nothing: all nodes of an in-process network are connected.
func (n *MemoryNode) SetRoutes([]string) error { return nil }

// RouteAddr returns the empty string.
func (n *MemoryNode) RouteAddr() string { return "" }

// Joined returns nil at once.
func (n *MemoryNode) Joined(context.Context) error { return nil }

// Stats returns the node's counters, summed over all ports.
func (n *MemoryNode) Stats() Stats {
	n.mu.Lock()
	defer n.mu.Unlock()
	var stats Stats
	for _, l := range n.lanes {
		stats[l.number] = stats[l.number].Plus(l.stats())
	}
	return stats
}

// Close removes the node from the network, drops the frames in flight to it, and waits for its
// goroutines. It returns nil.
func (n *MemoryNode) Close() error {
	n.net.mu.Lock()
	if n.net.nodes[n.id] == n {
		delete(n.net.nodes, n.id)
	}
	n.net.mu.Unlock()
	n.mu.Lock()
	n.closed = true
	n.mu.Unlock()
	n.node.Close()
	n.wg.Wait()
	return nil
}
