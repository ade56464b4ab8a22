package bus

import (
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
