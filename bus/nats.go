package bus

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/kvnode/kvnode/internal/base/memlimit"
)

// closeTimeout bounds how long Close waits to flush outgoing payloads.
const closeTimeout = time.Second

// NATS is a bus over NATS. If Config.URL is empty, the node embeds a NATS server that connects to
// the other nodes by routes. Otherwise it is a client of an external NATS. All methods are safe for
// concurrent use.
type NATS struct {
	cfg      Config
	server   *server.Server // nil with an external NATS
	base     *server.Options
	secret   string // password of the lanes' in-process connections
	listens  string // host:port that the server is bound to
	reporter *reporter
	auth     *routeAuth
	awaited  string // the addresses last logged as not yet switched; used only by monitorSwitch
	backlog  *backlog
	untrack  func()
	main     *Port // the default port
	close    sync.Once
	cancel   context.CancelFunc // stops the background tasks
	tasks    sync.WaitGroup

	mu       sync.Mutex // guards what follows; held during a reload of the server
	routes   []string   // the explicit routes after rewriting, sorted
	strict   bool       // a peer is silent; see setStrictPings
	switched switchover
	plain    plainOptions

	policy        atomic.Pointer[tlsPolicy] // replaced with mu held
	policyChanged chan struct{}             // signalled when policy is replaced

	opening sync.Mutex      // guards what follows; held while a port opens, so that none outlives the node; taken before mu
	names   map[string]bool // of the ports
	closed  bool

	lanes atomic.Pointer[[]*lane] // of all ports, those of main first; replaced with opening held
}

// Open starts a bus. When it returns, the server is listening and the lanes are connected to it,
// but no other node need have been reached (see [NATS.Joined]). Incoming payloads are buffered, up
// to a limit, until Listen is called. ctx applies only to startup.
//
// Errors: [ErrConfig], [ErrAddrInUse], [ErrListen], [ErrUnreachable] (external NATS), and [ErrTLS]
// if a new node has no node to join and an unusable certificate.
func Open(ctx context.Context, cfg Config) (*NATS, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	n := &NATS{cfg: cfg.withDefaults(), main: newPort(""), cancel: func() {}, names: make(map[string]bool)}
	first, err := newTLSPolicy(cfg.TLS)
	if err != nil {
		return nil, err
	}
	n.policy.Store(first)
	n.policyChanged = make(chan struct{}, 1)
	n.auth = newRouteAuth(n.cfg.Password, n.policy.Load)
	n.reporter = newReporter(n.cfg, n.main.losses, n.diagnose, n.policy.Load)
	n.reporter.start()
	n.backlog = newBacklog(cfg.Memory)
	n.untrack = cfg.Memory.Track(memlimit.Network, n.memoryBytes)
	if err := n.open(ctx); err != nil {
		n.shutdown()
		return nil, err
	}
	return n, nil
}

func (n *NATS) open(ctx context.Context) error {
	if n.cfg.URL == "" {
		if err := n.startServer(ctx); err != nil {
			return err
		}
		n.cfg.OnListen(n.listens)
	}
	if err := n.policy.Load().check(); err != nil {
		if !n.cfg.Persist && len(n.joinAddrs()) == 0 {
			return err
		}
		// Do not fail yet, so that the peers see the certificate and report it too; Joined fails
		// later.
		n.reporter.post(err)
	}
	if err := n.openPort(n.main); err != nil {
		return err
	}
	var tasks context.Context
	tasks, n.cancel = context.WithCancel(context.Background())
	if n.server == nil {
		n.tasks.Go(func() { n.monitorLanes(tasks) })
		return nil
	}
	n.tasks.Go(func() { n.monitorRoutes(tasks) })
	n.tasks.Go(func() { n.monitorSwitch(tasks) })
	return n.clients()[LaneControl].subscribeHeartbeats()
}

// Broadcast sends payload to every other node of the cluster. It does not retain payload.
//
// Errors: [ErrTooLarge], [ErrLane], [ErrClosed], and [ErrUnreachable] while an external NATS is
// down.
func (n *NATS) Broadcast(lane int, payload []byte) error {
	return n.main.Broadcast(lane, payload)
}

// Send sends payload to the node with the given ID. It is not an error if there is no such node.
// Send does not retain payload, and returns the same errors as Broadcast.
func (n *NATS) Send(to string, lane int, payload []byte) error {
	return n.main.Send(to, lane, payload)
}

// Listen sets the receiver of the default port. Only the first call has an effect.
func (n *NATS) Listen(receive func(from string, lane int, payload []byte)) { n.main.Listen(receive) }

// ListenDirect is [Port.ListenDirect] for the default port.
func (n *NATS) ListenDirect(receive DirectReceiver) { n.main.ListenDirect(receive) }

// Port opens the named port. The name must be printable, without spaces, and at most 128 bytes
// long. Other nodes learn of the port shortly afterwards, and what they send to it before then is
// lost.
//
// Errors: [ErrPort], [ErrClosed], and [ErrUnreachable] while an external NATS is down, unless
// Config.Persist is set.
func (n *NATS) Port(name string) (*Port, error) {
	if err := checkName(ErrPort, "name", name, true); err != nil {
		return nil, err
	}
	n.opening.Lock()
	defer n.opening.Unlock()
	switch {
	case n.closed:
		return nil, ErrClosed
	case n.names[name]:
		return nil, errTaken(name)
	}
	if n.server != nil {
		n.mu.Lock() // a reload would deadlock with a client that is logging in: each waits for the other to read
		defer n.mu.Unlock()
	}
	p := newPort(name)
	if err := n.openPort(p); err != nil {
		return nil, err
	}
	n.names[name] = true
	return p, nil
}

// openLanes returns the lanes of all ports, those of the default port first.
func (n *NATS) openLanes() []*lane {
	if lanes := n.lanes.Load(); lanes != nil {
		return *lanes
	}
	return nil
}

// expirePartials makes the lanes look for payloads that will never be complete, even if nothing arrives.
func (n *NATS) expirePartials() {
	for _, l := range n.openLanes() {
		if l.partialBytes.Load() > 0 {
			l.inbox.notify()
		}
	}
}

// Stats returns the bus's counters, summed over all ports.
func (n *NATS) Stats() Stats {
	var stats Stats
	for _, l := range n.openLanes() {
		stats[l.number] = stats[l.number].Plus(l.stats())
	}
	return stats
}

// Held returns the number of bytes buffered in this process, both outgoing and waiting for the
// receivers of all ports. It does not include the kernel's socket buffers.
func (n *NATS) Held() int {
	held := 0
	for _, l := range n.openLanes() {
		held += l.inbox.size()
	}
	if n.server == nil {
		return held
	}
	for _, route := range n.openRoutes() {
		held += route.Pending
	}
	return held + n.pendingForLanes()
}

// Close flushes outgoing payloads, leaves the cluster and stops the server. Payloads still waiting
// for the receiver are lost. No callback runs after Close returns, and a callback must not call it.
// Later calls wait for the first. It returns nil.
func (n *NATS) Close() error {
	n.close.Do(n.shutdown)
	return nil
}

func (n *NATS) shutdown() {
	n.cancel()
	n.tasks.Wait()
	n.closePorts()
	if n.server != nil {
		n.server.Shutdown()
		n.server.WaitForShutdown()
	}
	n.reporter.stop()
	n.untrack()
}

// closePorts closes all ports and prevents new ones from opening.
func (n *NATS) closePorts() {
	n.opening.Lock()
	n.closed = true
	n.opening.Unlock()
	closeLanes(n.openLanes())
}

// closeLanes closes lanes concurrently, because each takes closeTimeout if an external NATS is
// down.
func closeLanes(lanes []*lane) {
	var wg sync.WaitGroup
	for _, l := range lanes {
		wg.Go(l.close)
	}
	wg.Wait()
}

// openPort connects the lanes of p.
func (n *NATS) openPort(p *Port) error {
	lanes := make([]*lane, 0, NumLanes)
	for i := range p.lanes {
		l := newLane(p, i, n.cfg, n.backlog)
		if err := n.openClient(l); err != nil {
			closeLanes(lanes)
			return err
		}
		lanes = append(lanes, l)
		p.lanes[i] = l
	}
	lanes = slices.Concat(n.openLanes(), lanes)
	n.lanes.Store(&lanes)
	return nil
}
