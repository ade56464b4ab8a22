package member

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/internal/codec"
	"github.com/kvnode/kvnode/strong/shard"
)

const (
	helloFormat = 1
	// presence is how long a node counts as there after its hello.
	presence = 4 * choreInterval
)

// Port is a port of a network on which a node has another ID after each start.
type Port interface {
	strong.Port
	Broadcast(lane int, payload []byte) error
}

// hello says who has an ID, and of which groups it has a replica: origin is 0 for none.
type hello struct {
	shard.Address
	origin uint64
	// version is that of its copy of the data, and wanted the last that it has waited for all copies to have.
	version, wanted shard.Version
	isVolatile      bool
}

func (h *hello) code(c *codec.Coder) {
	c.Format(helloFormat)
	codec.Bytes(c, &h.Node)
	c.Numbers(&h.Disc, &h.origin)
	codec.Number(c, &h.version)
	codec.Number(c, &h.wanted)
	c.Bool(&h.isVolatile)
	c.Require(h.Node != "" && h.Disc != 0)
}

func (h *hello) isStrangerTo(origin uint64) bool {
	return h.origin != 0 && origin != 0 && h.origin != origin
}

type peer struct {
	hello
	id         string
	heard      time.Time
	isStranger bool
}

func (p *peer) isThere() bool { return time.Since(p.heard) < presence }

// network is a strong.Port: it carries frames between names, over ports that come and go. Frames to
// and from a node whose hello has not come are lost.
type network struct {
	alarm func(error)
	// receive is set before the first attach.
	receive func(from string, lane int, payload []byte)
	// asked says that somebody waits for a version which this node has not told.
	asked chan struct{}

	mu             sync.RWMutex // guards what follows
	frames, hellos Port
	own            hello
	peers          map[string]peer   // by name
	names          map[string]string // by ID
	news           chan struct{}     // closed with each hello, this node's own too
}

func newNetwork(alarm func(error)) *network {
	return &network{alarm: alarm, asked: make(chan struct{}, 1), peers: map[string]peer{}, names: map[string]string{}, news: make(chan struct{})}
}

func (n *network) Listen(receive func(from string, lane int, payload []byte)) { n.receive = receive }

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
	name := n.names[id]
	n.mu.RUnlock()
	if name != "" {
		n.receive(name, lane, payload)
	}
}

func (n *network) announce(own hello) {
	n.mu.Lock()
	own.wanted = n.own.wanted
	n.own = own
	n.wakeLocked()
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
	if port != nil {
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
	p.isStranger = p.isStrangerTo(n.own.origin)
	delete(n.names, before.id)
	n.peers[p.Node], n.names[id] = p, p.Node
	if n.wakeLocked(); p.wanted > n.own.version && len(n.asked) == 0 {
		n.asked <- struct{}{} // only who has the lock sends
	}
	n.mu.Unlock()
	if p.isStranger && !before.isStranger {
		n.alarm(fmt.Errorf("node %s has founded others than this node, and the two never agree: export the tables of one side, and start it without their folder", p.Node))
	}
}

// present returns this node and those that are there and belong to no other groups, by name.
func (n *network) present() []hello {
	n.mu.RLock()
	defer n.mu.RUnlock()
	all := []hello{n.own}
	for _, p := range n.peers {
		if p.isThere() && p.Node != n.own.Node && !p.isStrangerTo(n.own.origin) {
			all = append(all, p.hello)
		}
	}
	slices.SortFunc(all, func(a, b hello) int { return cmp.Compare(a.Node, b.Node) })
	return all
}

func (n *network) hasHeardOfGroups() bool {
	n.mu.RLock()
	defer n.mu.RUnlock()
	for _, p := range n.peers {
		if p.origin != 0 && (!p.isVolatile || p.isThere()) {
			return true
		}
	}
	return false
}
