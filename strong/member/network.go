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

// presence is how long a node counts as there after its hello.
const presence = 4 * choreInterval

// Port is a port of a network on which a node has another ID after each start.
type Port interface {
	strong.Port
	Broadcast(lane int, payload []byte) error
}

type peer struct {
	hello
	id      string
	heard   time.Time
	isRival bool
	// wasMember says that the cluster has listed it, so that its absence from the list means that it was forgotten.
	wasMember bool
}

func (p *peer) isThere() bool { return time.Since(p.heard) < presence }

// network is a strong.Port: it carries frames between names, over ports that come and go. Frames to
// and from a node whose hello has not come are lost.
type network struct {
	alarm func(error)
	// asked says that somebody waits for a version which this node has not told.
	asked chan struct{}
	space diskSpace
	// isLeaving stops the hellos of a node that gives up its seat.
	isLeaving atomic.Bool

	mu             sync.RWMutex // guards what follows
	receive        func(from string, lane int, payload []byte)
	frames, hellos Port
	own            hello
	peers          map[string]peer   // by name
	names          map[string]string // by ID
	censuses       []backend.TableDirectory
	news           chan struct{} // closed with each hello, this node's own too
}

func newNetwork(alarm func(error)) *network {
	return &network{alarm: alarm, asked: make(chan struct{}, 1), peers: map[string]peer{}, names: map[string]string{}, news: make(chan struct{})}
}

// Listen gives the network to a new member.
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
	hellos.Listen(n.hear)
	n.greet()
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
	if own.wanted = n.own.wanted; own.origin == n.own.origin && own.reach.Generation == n.own.reach.Generation {
		own.heir = n.own.heir // else it would be asked for one more recovery
	}
	n.own = own
	n.wakeLocked()
	n.mu.Unlock()
	n.greet()
}

// nameHeir asks a node to recover the groups, until another or none is named.
func (n *network) nameHeir(node string) {
	n.mu.Lock()
	n.own.heir = node
	n.mu.Unlock()
	n.greet()
}

func (n *network) wakeLocked() {
	close(n.news)
	n.news = make(chan struct{})
}

func (n *network) greet() {
	n.mu.RLock()
	port, own := n.hellos, n.own
	n.mu.RUnlock()
	if port != nil && !n.isLeaving.Load() {
		_ = port.Broadcast(strong.LaneQuick, codec.Encode(own.code)) // repeated; the network reports its own trouble
	}
}

func (n *network) hear(id string, _ int, payload []byte) {
	p := peer{id: id, heard: time.Now()}
	if codec.Decode(payload, p.code) != nil {
		return
	}
	n.mu.Lock()
	before := n.peers[p.Node]
	p.isRival, p.wasMember = p.isRivalOf(&n.own), before.wasMember
	delete(n.names, before.id)
	n.peers[p.Node], n.names[id] = p, p.Node
	if n.wakeLocked(); p.wanted > n.own.version && len(n.asked) == 0 {
		n.asked <- struct{}{} // only who has the lock sends
	}
	n.mu.Unlock()
	if p.isRival && !before.isRival {
		n.alarm(fmt.Errorf("node %s has founded others than this node: see 'kvnode cluster health' for how to join the two groups", p.Node))
	}
}

// all returns this node, and then those that are there.
func (n *network) all() []hello {
	n.mu.RLock()
	defer n.mu.RUnlock()
	all := []hello{n.own}
	for _, p := range n.peers {
		if p.isThere() && p.Node != n.own.Node {
			all = append(all, p.hello)
		}
	}
	return all
}

// present returns this node and those that are there and belong to no other groups, by name.
func (n *network) present() []hello {
	all := n.all()
	own := all[0]
	all = slices.DeleteFunc(all, func(h hello) bool { return h.isStrangerTo(&own) })
	slices.SortFunc(all, func(a, b hello) int { return cmp.Compare(a.Node, b.Node) })
	return all
}

func (n *network) hasHeardOfGroups() bool {
	n.mu.RLock()
	defer n.mu.RUnlock()
	for _, p := range n.peers {
		if p.origin != 0 && p.isThere() {
			return true
		}
	}
	return false
}
