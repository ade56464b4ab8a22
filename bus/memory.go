package bus

import (
	"context"
	"strconv"
	"sync"

	"github.com/kvnode/kvnode/bus/memory"
)

// MemoryConfig configures a [Memory] network.
type MemoryConfig = memory.Config

// Faults are the faults that a [Memory] network injects. They apply to frames: a payload above 256
// KiB is sent as several frames, and is lost if any of them is.
type Faults = memory.Faults

// Memory is an in-process network of buses with fault injection, built on [memory.Network]. It
// works inside a testing/synctest bubble: it takes its time from package time, and its goroutines
// stop when their nodes close. All methods are safe for concurrent use.
type Memory struct {
	*memory.Network

	mu    sync.Mutex // guards nodes; taken before the locks of a node and of the network
	nodes map[string]*MemoryNode
}

// NewMemory returns a network without nodes.
func NewMemory(cfg MemoryConfig) *Memory {
	return &Memory{Network: memory.New(cfg), nodes: make(map[string]*MemoryNode)}
}

// Node returns the node with this ID, adding it to the network if necessary. Its name is its ID.
func (m *Memory) Node(id string) *MemoryNode { return m.NamedNode(id, id) }

// NamedNode is like Node for a node whose name differs from its ID. Cuts refer to names, so they
// also apply to later incarnations.
func (m *Memory) NamedNode(name, id string) *MemoryNode {
	m.mu.Lock()
	defer m.mu.Unlock()
	node := m.nodes[id]
	if node == nil {
		node = newMemoryNode(m, name, id)
		m.nodes[id] = node
	}
	return node
}

// Close closes all nodes.
func (m *Memory) Close() {
	m.mu.Lock()
	nodes := make([]*MemoryNode, 0, len(m.nodes))
	for _, node := range m.nodes {
		nodes = append(nodes, node)
	}
	m.mu.Unlock()
	for _, node := range nodes {
		_ = node.Close() // never fails
	}
}

// memoryPartials is how many incomplete payloads a [MemoryNode] keeps for each sender. It is more
// than one because a [Memory] network can reorder frames.
const memoryPartials = 4

// memoryLane is one lane of a port of a [MemoryNode].
type memoryLane struct {
	counters

	node   *MemoryNode
	number int
	box    *memory.Box
	framer framer
	lost   func()
}

func (l *memoryLane) sendAll(payload []byte) error { return l.emit(payload, l.box.SendAll) }

func (l *memoryLane) send(to string, payload []byte) error {
	return l.emit(payload, func(frame []byte) bool { return l.box.Send(to, frame) })
}

func (l *memoryLane) emit(payload []byte, send func(frame []byte) bool) error {
	err := l.framer.emit(payload, func(frame []byte) error {
		if !send(frame) {
			return ErrClosed
		}
		return nil
	})
	if err != nil {
		return err
	}
	l.sent.Add(1)
	l.sentBytes.Add(uint64(len(payload)))
	return nil
}

func (l *memoryLane) listen(receive Receiver) {
	l.node.wg.Go(func() { l.deliver(receive) })
}

// deliver passes arriving payloads to receive until the node is closed.
func (l *memoryLane) deliver(receive Receiver) {
	assembler := newAssembler(memoryPartials, assembleBudget)
	for {
		raw, ok := l.box.Next()
		if !ok {
			return
		}
		before := assembler.dropped
		from, payload, ok := assembler.take(raw)
		if assembler.dropped > before {
			l.drop(assembler.dropped - before)
		}
		if ok {
			l.received.Add(1)
			l.receivedBytes.Add(uint64(len(payload)))
			receive(from, l.number, payload)
		}
	}
}

func (l *memoryLane) drop(count uint64) {
	l.dropped.Add(count)
	l.lost()
}

func (l *memoryLane) listenDirect(receive DirectReceiver) {
	l.listen(func(from string, lane int, payload []byte) { receive(from, lane, payload, false) })
}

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

// Send sends payload to the node with the given ID. It is not an error if there is no such node.
// Send does not retain payload, and returns the same errors as Broadcast.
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
