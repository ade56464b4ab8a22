package member

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/kv/backend"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/internal/codec"
)

// presenceTimeout is how long a node counts as present after its last hello.
const presenceTimeout = 4 * taskInterval

// Port is a port of the bus, on which a node has a new ID after each start.
type Port interface {
	strong.Port
	Broadcast(lane int, payload []byte) error
}

type peer struct {
	hello
	id        string
	heard     time.Time
	isForeign bool
	// wasMember says that the cluster has listed the node as a member, so its absence from that
	// list means that it was forgotten.
	wasMember bool
}

func (p *peer) isPresent() bool { return time.Since(p.heard) < presenceTimeout }

// network implements strong.Port on top of bus ports, which may be replaced. It translates between
// node names and bus IDs, which it learns from hellos. Frames to or from a node whose hello has not
// arrived are dropped.
type network struct {
	alarm func(error)
	// versionWanted is signalled when a peer waits for a version that this node has not announced.
	versionWanted chan struct{}
	space         diskSpace
	// isLeaving suppresses the hellos of a node that is giving up its seat.
	isLeaving atomic.Bool

	mu             sync.RWMutex // guards the fields below
	receive        func(from string, lane int, payload []byte)
	frames, hellos Port
	own            hello
	peers          map[string]peer   // by name
	names          map[string]string // by bus ID
	directories    []backend.TableDirectory
	changed        chan struct{} // closed and replaced on every hello, including our own
}

func newNetwork(alarm func(error)) *network {
	return &network{alarm: alarm, versionWanted: make(chan struct{}, 1), peers: map[string]peer{}, names: map[string]string{}, changed: make(chan struct{})}
}

// Listen connects the network to a new member.
func (n *network) Listen(receive func(from string, lane int, payload []byte)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.receive, n.own.wanted = receive, 0
}

func (n *network) Send(to string, lane int, payload []byte) error {
	n.mu.RLock()
	port, id := n.frames, n.peers[to].id
	n.mu.RUnlock()
	if id == "" {
		return nil
	}
	return port.Send(id, lane, payload)
}

func (n *network) attach(frames, hellos Port) {
	n.mu.Lock()
	n.frames, n.hellos = frames, hellos
	n.mu.Unlock()
	frames.Listen(n.deliver)
	hellos.Listen(n.receiveHello)
	n.broadcastHello()
}

func (n *network) deliver(id string, lane int, payload []byte) {
	n.mu.RLock()
	name, receive := n.names[id], n.receive
	n.mu.RUnlock()
	if name != "" {
		receive(name, lane, payload)
	}
}

func (n *network) announce(own hello) {
	n.mu.Lock()
	if own.wanted = n.own.wanted; own.origin == n.own.origin && own.logEnd.Generation == n.own.logEnd.Generation {
		own.recoverer = n.own.recoverer // only within a generation, or it would request a second recovery
	}
	n.own = own
	n.wakeLocked()
	n.mu.Unlock()
	n.broadcastHello()
}

// requestRecovery makes our hellos ask a node to recover the groups. An empty name withdraws the
// request.
func (n *network) requestRecovery(node string) {
	n.mu.Lock()
	n.own.recoverer = node
	n.mu.Unlock()
	n.broadcastHello()
}

func (n *network) wakeLocked() {
	close(n.changed)
	n.changed = make(chan struct{})
}

func (n *network) broadcastHello() {
	n.mu.RLock()
	port, own := n.hellos, n.own
	n.mu.RUnlock()
	if port != nil && !n.isLeaving.Load() {
		// Hellos are repeated, and the bus reports its own errors.
		_ = port.Broadcast(strong.LaneQuick, codec.Encode(own.code))
	}
}

func (n *network) receiveHello(id string, _ int, payload []byte) {
	p := peer{id: id, heard: time.Now()}
	if codec.Decode(payload, p.code) != nil {
		return
	}
	n.mu.Lock()
	before := n.peers[p.Node]
	p.isForeign, p.wasMember = p.isForeignTo(&n.own), before.wasMember
	delete(n.names, before.id)
	n.peers[p.Node], n.names[id] = p, p.Node
	if n.wakeLocked(); p.wanted > n.own.version && len(n.versionWanted) == 0 {
		n.versionWanted <- struct{}{} // cannot block: only the holder of the lock sends
	}
	n.mu.Unlock()
	if p.isForeign && !before.isForeign {
		n.alarm(fmt.Errorf("node %s has founded others than this node: see 'kvnode cluster health' for how to join the two groups", p.Node))
	}
}

// all returns this node's hello, followed by those of the present nodes.
func (n *network) all() []hello {
	n.mu.RLock()
	defer n.mu.RUnlock()
	all := []hello{n.own}
	for _, p := range n.peers {
		if p.isPresent() && p.Node != n.own.Node {
			all = append(all, p.hello)
		}
	}
	return all
}

// present returns the hellos of this node and of the present nodes that do not belong to other
// groups, sorted by name.
func (n *network) present() []hello {
	all := n.all()
	own := all[0]
	all = slices.DeleteFunc(all, func(h hello) bool { return h.isIncompatibleWith(&own) })
	slices.SortFunc(all, func(a, b hello) int { return cmp.Compare(a.Node, b.Node) })
	return all
}

func (n *network) hasHeardOfGroups() bool {
	n.mu.RLock()
	defer n.mu.RUnlock()
	for _, p := range n.peers {
		if p.origin != 0 && p.isPresent() {
			return true
		}
	}
	return false
}
