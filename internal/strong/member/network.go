package member

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/seats"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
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
	topology      atomic.Pointer[topology] // nil until the first NoteSites
	// frames carries the frames of the main shard, and shards those of sharded tables.
	frames, shards framePort
	// isLeaving suppresses the hellos of a node that is giving up its seat.
	isLeaving atomic.Bool

	mu          sync.RWMutex // guards the fields below
	hellos      Port
	own         hello
	peers       map[string]peer   // by name
	names       map[string]string // by bus ID
	directories []backend.TableDirectory
	changed     chan struct{} // closed and replaced on every hello, including our own
}

func newNetwork(alarm func(error)) *network {
	n := &network{alarm: alarm, versionWanted: make(chan struct{}, 1), peers: map[string]peer{}, names: map[string]string{}, changed: make(chan struct{})}
	n.frames.network, n.shards.network = n, n
	return n
}

// Listen connects the network to a new member.
func (n *network) Listen(receive func(from string, lane int, payload []byte)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.frames.receive, n.own.wanted = receive, 0
}

func (n *network) Send(to string, lane int, payload []byte) error {
	return n.frames.Send(to, lane, payload)
}

func (n *network) attach(frames, hellos Port) {
	n.mu.Lock()
	n.hellos = hellos
	n.mu.Unlock()
	n.frames.attach(frames)
	hellos.Listen(n.receiveHello)
	n.broadcastHello()
}

// framePort implements strong.Port on one bus port. The network's mutex guards its fields.
type framePort struct {
	network *network
	port    Port
	receive func(from string, lane int, payload []byte)
}

func (p *framePort) Listen(receive func(from string, lane int, payload []byte)) {
	p.network.mu.Lock()
	defer p.network.mu.Unlock()
	p.receive = receive
}

func (p *framePort) Send(to string, lane int, payload []byte) error {
	p.network.mu.RLock()
	port, id := p.port, p.network.peers[to].id
	p.network.mu.RUnlock()
	if id == "" || port == nil {
		return nil
	}
	return port.Send(id, lane, payload)
}

func (p *framePort) attach(port Port) {
	p.network.mu.Lock()
	p.port = port
	p.network.mu.Unlock()
	port.Listen(p.deliver)
}

func (p *framePort) deliver(id string, lane int, payload []byte) {
	p.network.mu.RLock()
	name, receive := p.network.names[id], p.receive
	p.network.mu.RUnlock()
	if name != "" {
		receive(name, lane, payload)
	}
}

func (n *network) announce(own hello) {
	n.mu.Lock()
	if own.wanted = n.own.wanted; own.origin == n.own.origin && own.logEnd.Generation == n.own.logEnd.Generation {
		// A request for a recovery is dropped when the generation changes, or it would cause a
		// second one.
		own.recoverer = n.own.recoverer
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
		n.alarm(fmt.Errorf("node %s has bootstrapped its strong tables separately from this node: see 'kvnode cluster health' for how to join the two groups", p.Node))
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

const helloFormat = 1

// noLeader is a flag that travels in hello.adopted: the sender knows no leader. It cannot be a
// field of its own, because nodes of level 6 would drop such a hello. They never send this flag,
// and ignore it because it is not a valid label.
const noLeader = "no leader"

// hello is the status that every node broadcasts on each taskInterval. It maps the sender's bus ID
// to its name and disk, and says which groups it has replicas of. origin is 0 if it has none.
type hello struct {
	shard.Address
	origin uint64
	// logEnd is the generation and the end of the log of the sender's data replica.
	logEnd shard.LogPosition
	// version is the version of that replica, and wanted the latest version that the sender has
	// asked all replicas to confirm.
	version, wanted shard.Version
	isVolatile      bool
	// weight is the number of voters in the sender's group. It is 0 while a recovery is not on disk
	// yet, and once the group is superseded or has ceded its tables.
	weight int
	// isOrphaned says that a recovery has superseded the sender, which may hold writes that the
	// others lack.
	isOrphaned bool
	// recoverer names the node that is asked to recover the groups from this generation.
	recoverer string
	// tables lists the group's tables, but only while the sender hears a group of another origin.
	// adopted is as in tables.AdoptionState.
	tables, adopted []string
}

func (h *hello) code(c *codec.Coder) {
	c.Format(helloFormat)
	codec.Bytes(c, &h.Node)
	c.Numbers(&h.Disc, &h.origin)
	h.logEnd.Code(c)
	codec.Number(c, &h.version)
	codec.Number(c, &h.wanted)
	c.Bool(&h.isVolatile)
	codec.Number(c, &h.weight)
	c.Bool(&h.isOrphaned)
	codec.Bytes(c, &h.recoverer)
	for _, names := range []*[]string{&h.tables, &h.adopted} {
		codec.List(c, names, func(name *string, c *codec.Coder) { codec.Bytes(c, name) })
	}
	c.Require(h.Node != "" && h.Disc != 0)
}

func (h *hello) node() seats.Node { return seats.Node{Address: h.Address, IsVolatile: h.isVolatile} }

// isForeignTo reports whether two nodes have replicas of independently bootstrapped groups.
func (h *hello) isForeignTo(other *hello) bool {
	return h.origin != 0 && other.origin != 0 && h.origin != other.origin
}

// isIncompatibleWith is like isForeignTo, but is also true for different generations of one origin.
func (h *hello) isIncompatibleWith(other *hello) bool {
	return h.isForeignTo(other) || h.origin != 0 && other.origin != 0 && h.logEnd.Generation != other.logEnd.Generation
}

// outweighs reports whether h belongs to a foreign group that wins against other's: the one with
// more voters or, on a tie, the lower origin.
func (h *hello) outweighs(other *hello) bool {
	return h.isForeignTo(other) && h.weight > 0 && cmp.Or(cmp.Compare(h.weight, other.weight), cmp.Compare(other.origin, h.origin)) > 0
}

// Waiting for all replicas (kv.AckAll). Raft does not report who has applied an entry. So a node
// whose client waits for all replicas puts the version in its hellos, and the other nodes send a
// hello as soon as they have applied it.

var _ tables.ReplicaWaiter = gate{}

func (g gate) AwaitCopies(ctx context.Context, v shard.Version) (int, error) {
	return g.m.network.awaitCopies(ctx, v)
}

// reportVersions sends a hello whenever the local replica reaches a version that another node is
// waiting for.
func (m *Member) reportVersions(ctx context.Context) {
	data := strong.Client{Node: m.node, Shard: strong.Data}
	for {
		select {
		case <-m.network.versionWanted:
		case <-ctx.Done():
			return
		}
		// On error, the next hello asks again.
		if view, _, err := data.View(ctx, strong.Read{Local: true, AtLeast: m.network.awaitedVersion()}); err == nil {
			view.Close()
			m.announce(ctx)
		}
	}
}

// awaitCopies waits until all connected replicas have a version. The local one must already have
// it.
func (n *network) awaitCopies(ctx context.Context, v shard.Version) (int, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	n.mu.Lock()
	isNew := v > n.own.wanted
	n.own.wanted = max(n.own.wanted, v)
	n.mu.Unlock()
	if isNew {
		n.broadcastHello()
	}
	for {
		have, lacking, changed := n.copiesOf(v)
		if lacking == "" {
			return have, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return have, fmt.Errorf("%w (a majority has it, and %s does not yet)", kv.ErrNotAcknowledged, lacking)
		}
	}
}

// copiesOf counts the connected replicas that have a version, and names one that lacks it. The
// channel is closed when the result may have changed.
func (n *network) copiesOf(v shard.Version) (have int, lacking string, changed <-chan struct{}) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	for _, p := range n.peers {
		switch {
		case !n.isCopyLocked(&p):
		case p.version >= v:
			have++
		default:
			lacking = p.Node
		}
	}
	return have + 1, lacking, n.changed
}

// awaitedVersion returns the highest version that a connected replica is waiting for.
func (n *network) awaitedVersion() (v shard.Version) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	for _, p := range n.peers {
		if n.isCopyLocked(&p) {
			v = max(v, p.wanted)
		}
	}
	return v
}

func (n *network) isCopyLocked(p *peer) bool {
	return p.isPresent() && p.Node != n.own.Node && p.origin != 0 && !p.isIncompatibleWith(&n.own)
}

// withDefaultTimeout adds strong.DefaultTimeout to a context that has no deadline.
func withDefaultTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, strong.DefaultTimeout)
}
