// Package memory is an in-process network with fault injection. It moves opaque frames between the
// mailboxes of nodes, and can delay, drop, duplicate and reorder them, reproducibly from a seed. It
// works inside a testing/synctest bubble, because it takes its time from package time and starts no
// goroutines.
package memory

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/bus/links"
)

// Config configures a [Network].
type Config struct {
	// Rand decides which frames the faults affect. The network takes ownership of it. Default: a
	// fixed seed.
	Rand *rand.Rand
	// Faults are the initial faults; see SetFaults. Default: none.
	Faults Faults
}

// Faults are the faults that a network injects.
type Faults struct {
	Delay     time.Duration // how long every frame takes
	Jitter    time.Duration // random extra delay up to this; each sender's order is kept
	Drop      float64       // probability from 0 to 1 that a frame is lost
	Duplicate float64       // probability that a frame arrives twice
	Reorder   float64       // probability that a frame is held back while later ones pass it
	ReorderBy time.Duration // at most how long such a frame is held back; default 10 ms
}

// Network carries frames from node to node. All methods are safe for concurrent use.
type Network struct {
	mu     sync.Mutex // guards what follows, and all nodes and boxes
	rand   *rand.Rand
	faults Faults
	nodes  map[string]*Node
	cut    map[links.Pair]bool // by name
	flows  map[flow]time.Time
	seq    uint64
}

// flow is the traffic from one node to one mailbox of another. Order is kept within a flow.
type flow struct {
	from, to, box string
}

// New returns a network without nodes.
func New(cfg Config) *Network {
	if cfg.Rand == nil {
		cfg.Rand = rand.New(rand.NewPCG(1, 2))
	}
	return &Network{
		rand:   cfg.Rand,
		faults: cfg.Faults,
		nodes:  make(map[string]*Node),
		cut:    make(map[links.Pair]bool),
		flows:  make(map[flow]time.Time),
	}
}

// Join adds a node, replacing any with the same ID. Frames are addressed by ID. Cuts refer to the
// name, so they also apply to later incarnations.
func (n *Network) Join(name, id string) *Node {
	n.mu.Lock()
	defer n.mu.Unlock()
	node := &Node{net: n, name: name, id: id, done: make(chan struct{}), boxes: make(map[string]*Box)}
	n.nodes[id] = node
	return node
}

// forgetLocked drops a node that has left, and its flows.
func (n *Network) forgetLocked(id string) {
	delete(n.nodes, id)
	maps.DeleteFunc(n.flows, func(f flow, _ time.Time) bool { return f.from == id || f.to == id })
}

// SetFaults replaces the faults. Frames in flight are not affected.
func (n *Network) SetFaults(faults Faults) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.faults = faults
}

// Cut splits the network: frames between nodes of different groups are lost, including those in
// flight. Nodes in the same group or in no group are unaffected, and earlier cuts remain.
func (n *Network) Cut(groups ...[]string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, pair := range links.Between(groups) {
		n.cut[pair] = true
		n.cut[pair.Reversed()] = true
	}
}

// CutLink loses frames from one node to another, in that direction only.
func (n *Network) CutLink(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[links.Pair{From: from, To: to}] = true
}

// Heal undoes every Cut and CutLink. Faults stay.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.cut)
}

// sendLocked sends a copy of frame to the named mailbox of another node, subject to cuts and
// faults.
func (n *Network) sendLocked(from, to *Node, name string, frame []byte) {
	box := to.boxes[name]
	if box == nil {
		return // it is not open there
	}
	if n.cut[links.Pair{From: from.name, To: to.name}] || n.rand.Float64() < n.faults.Drop {
		return
	}
	copies := 1
	if n.rand.Float64() < n.faults.Duplicate {
		copies = 2
	}
	for range copies {
		n.seq++
		box.pushLocked(packet{
			due:  n.dueLocked(flow{from: from.id, to: to.id, box: name}),
			seq:  n.seq,
			from: from.name,
			raw:  slices.Clone(frame),
		})
	}
}

// dueLocked returns when the next frame of f arrives.
func (n *Network) dueLocked(f flow) time.Time {
	due := time.Now().Add(n.faults.Delay + n.upToLocked(n.faults.Jitter))
	if n.rand.Float64() < n.faults.Reorder {
		by := n.faults.ReorderBy
		if by == 0 {
			by = 10 * time.Millisecond
		}
		return due.Add(n.upToLocked(by)) // later frames do not wait for this one
	}
	if last := n.flows[f]; due.Before(last) {
		due = last
	}
	n.flows[f] = due
	return due
}

// upToLocked returns a random duration from 0 to limit.
func (n *Network) upToLocked(limit time.Duration) time.Duration {
	if limit <= 0 {
		return 0
	}
	return time.Duration(n.rand.Int64N(int64(limit) + 1))
}
