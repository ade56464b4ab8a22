package memory

import (
	"container/heap"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/bus/links"
)

// Node is a node of a [Network]. All methods are safe for concurrent use.
type Node struct {
	net      *Network
	name, id string
	done     chan struct{}

	closed bool // guarded by net.mu, as is boxes
	boxes  map[string]*Box
}

// Open opens a mailbox, whose name must be new on this node. room is how many bytes can wait in it.
// The callback lost is called, with the network's lock held, for each frame that does not fit and
// is dropped.
func (n *Node) Open(name string, room int, lost func()) *Box {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	b := &Box{node: n, name: name, room: room, lost: lost, wake: make(chan struct{}, 1)}
	n.boxes[name] = b
	return b
}

// Close removes the node from the network and drops the frames in flight to it. Next then returns
// false on all its mailboxes. Closing twice has no effect.
func (n *Node) Close() {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	if n.closed {
		return
	}
	n.closed = true
	close(n.done)
	if n.net.nodes[n.id] == n {
		n.net.forgetLocked(n.id)
	}
}

// Box is a named mailbox. It sends frames to, and receives frames from, the mailboxes of the same
// name on other nodes. Only one goroutine at a time may receive.
type Box struct {
	node *Node
	name string
	room int
	lost func()

	wake    chan struct{} // signalled when a packet is added, as it may be the next one due
	packets packetHeap    // guarded by net.mu, as is bytes
	bytes   int
}

// SendAll sends a frame to all other nodes. It reports false when the node is closed.
func (b *Box) SendAll(frame []byte) bool {
	net := b.node.net
	net.mu.Lock()
	defer net.mu.Unlock()
	others := make([]*Node, 0, len(net.nodes))
	for _, node := range net.nodes {
		if node != b.node {
			others = append(others, node)
		}
	}
	// A fixed order gives the same faults for the same seed.
	slices.SortFunc(others, func(a, b *Node) int { return strings.Compare(a.id, b.id) })
	return b.sendLocked(frame, others...)
}

// Send sends a frame to the node with the given ID, if there is one. It returns false if the
// sending node is closed.
func (b *Box) Send(to string, frame []byte) bool {
	net := b.node.net
	net.mu.Lock()
	defer net.mu.Unlock()
	if node := net.nodes[to]; node != nil {
		return b.sendLocked(frame, node)
	}
	return b.sendLocked(frame)
}

// sendLocked sends a frame to the nodes. It returns false if the sending node is closed.
func (b *Box) sendLocked(frame []byte, to ...*Node) bool {
	if b.node.closed {
		return false
	}
	for _, node := range to {
		b.node.net.sendLocked(b.node, node, b.name, frame)
	}
	return true
}

// Next waits for the next frame that is due, and reports false when the node is closed.
func (b *Box) Next() ([]byte, bool) {
	for {
		frame, wait := b.poll()
		select {
		case <-b.node.done:
			return nil, false
		default:
		}
		if frame != nil {
			return frame, true
		}
		if !b.sleep(wait) {
			return nil, false
		}
	}
}

// sleep waits for the given duration, or until a packet is added. A negative duration means no
// limit. It returns false if the node is closed.
func (b *Box) sleep(wait time.Duration) bool {
	var due <-chan time.Time
	if wait >= 0 {
		timer := time.NewTimer(wait)
		defer timer.Stop()
		due = timer.C
	}
	select {
	case <-b.node.done:
		return false
	case <-b.wake:
	case <-due:
	}
	return true
}

// poll returns the oldest frame that is due, or else how long to wait for one. The wait is negative
// if no frame is in flight.
func (b *Box) poll() (frame []byte, wait time.Duration) {
	net := b.node.net
	net.mu.Lock()
	defer net.mu.Unlock()
	now := time.Now()
	for len(b.packets) > 0 {
		if due := b.packets[0].due; due.After(now) {
			return nil, due.Sub(now)
		}
		p := b.popLocked()
		if !net.cut[links.Pair{From: p.from, To: b.node.name}] {
			return p.raw, 0
		}
	}
	return nil, -1
}

// pushLocked puts p into the box, if there is room.
func (b *Box) pushLocked(p packet) {
	if b.bytes+len(p.raw) > b.room {
		b.lost()
		return
	}
	b.bytes += len(p.raw)
	heap.Push(&b.packets, p)
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

func (b *Box) popLocked() packet {
	p, ok := heap.Pop(&b.packets).(packet)
	if !ok {
		panic("memory: a box holds something that is not a packet")
	}
	b.bytes -= len(p.raw)
	return p
}

// packet is a frame in flight.
type packet struct {
	due  time.Time
	seq  uint64
	from string // the sender's name
	raw  []byte
}

// packetHeap orders packets by arrival time.
type packetHeap []packet

func (p packetHeap) Len() int      { return len(p) }
func (p packetHeap) Swap(i, j int) { p[i], p[j] = p[j], p[i] }
func (p packetHeap) Less(i, j int) bool {
	if !p[i].due.Equal(p[j].due) {
		return p[i].due.Before(p[j].due)
	}
	return p[i].seq < p[j].seq
}

func (p *packetHeap) Push(x any) {
	item, ok := x.(packet)
	if !ok {
		panic("memory: a box takes only packets")
	}
	*p = append(*p, item)
}

func (p *packetHeap) Pop() any {
	old := *p
	last := old[len(old)-1]
	old[len(old)-1] = packet{}
	*p = old[:len(old)-1]
	return last
}
