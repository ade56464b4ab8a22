package bus_test

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/dev/test/porttest"
)

// waitTimeout is how long a test waits for something that must happen.
const waitTimeout = 15 * time.Second

// awaitConnected tests connectivity with these payloads, which are not recorded. It needs both, because
// the subscriptions for broadcasts and for direct messages reach the other servers separately.
const hello, directHello = "hello", "hello, you"

// peer is what all buses offer.
type peer interface {
	Broadcast(lane int, payload []byte) error
	Send(to string, lane int, payload []byte) error
	Listen(receive func(from string, lane int, payload []byte))
	Port(name string) (*bus.Port, error)
	SetRoutes(addrs []string) error
	RouteAddr() string
	Joined(ctx context.Context) error
	Stats() bus.Stats
	Close() error
}

var (
	_ peer = (*bus.NATS)(nil)
	_ peer = (*bus.MemoryNode)(nil)
)

// viaPort is a node that sends and receives through a named port.
type viaPort struct {
	peer
	port *bus.Port
}

// openPort opens a port of p, whether or not its default port has a receiver.
func openPort(t *testing.T, p peer, name string) viaPort {
	t.Helper()
	port, err := p.Port(name)
	require.NoError(t, err)
	return viaPort{peer: p, port: port}
}

func (v viaPort) Broadcast(lane int, payload []byte) error { return v.port.Broadcast(lane, payload) }

func (v viaPort) Send(to string, lane int, payload []byte) error {
	return v.port.Send(to, lane, payload)
}

func (v viaPort) Listen(receive func(from string, lane int, payload []byte)) { v.port.Listen(receive) }

// message is a payload as it arrived.
type message struct {
	from    string
	lane    int
	payload string
}

// node is a bus with a record of what it received.
type node struct {
	peer
	id string

	mu      sync.Mutex
	got     []message
	heard   map[string]int // hellos, by sender and payload
	lane    int            // the lane whose hellos count: late ones of the other lane prove nothing
	changed chan struct{}
}

func record(t *testing.T, id string, p peer) *node {
	t.Helper()
	n := &node{peer: p, id: id, heard: make(map[string]int), changed: make(chan struct{})}
	p.Listen(n.receive)
	t.Cleanup(func() { require.NoError(t, p.Close()) })
	return n
}

func (n *node) receive(from string, lane int, payload []byte) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if text := string(payload); text == hello || text == directHello {
		if lane == n.lane {
			n.heard[from+" "+text]++
		}
	} else {
		n.got = append(n.got, message{from: from, lane: lane, payload: string(payload)})
	}
	close(n.changed)
	n.changed = make(chan struct{})
}

// await waits until check, called with what was received so far, is true.
func (n *node) await(t *testing.T, what string, check func(got []message) bool) []message {
	t.Helper()
	deadline := time.After(waitTimeout)
	for {
		n.mu.Lock()
		got, changed := slices.Clip(n.got), n.changed
		n.mu.Unlock()
		if check(got) {
			return got
		}
		select {
		case <-changed:
		case <-deadline:
			require.FailNow(t, n.id+" waited in vain", "for %s; it got %d messages", what, len(got))
		}
	}
}

func (n *node) awaitCount(t *testing.T, count int) []message {
	t.Helper()
	return n.await(t, fmt.Sprintf("%d messages", count), func(got []message) bool { return len(got) >= count })
}

func (n *node) awaitMessage(t *testing.T, want message) {
	t.Helper()
	n.await(t, fmt.Sprintf("%.60v", want), func(got []message) bool { return slices.Contains(got, want) })
}

func (n *node) messages() []message {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.got)
}

func (n *node) expectHellos(lane int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.heard)
	n.lane = lane
}

func (n *node) hears(payload string, others ...*node) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !slices.ContainsFunc(others, func(o *node) bool { return o != n && n.heard[o.id+" "+payload] == 0 })
}

// awaitConnected waits until all nodes receive new payloads from each other in both lanes.
func awaitConnected(t *testing.T, nodes ...*node) {
	t.Helper()
	for lane := range bus.NumLanes {
		for _, n := range nodes {
			n.expectHellos(lane)
		}
		awaitConnectedInLane(t, lane, nodes)
	}
}

func awaitConnectedInLane(t *testing.T, lane int, nodes []*node) {
	t.Helper()
	deadline := time.After(waitTimeout)
	again := time.NewTicker(10 * time.Millisecond)
	defer again.Stop()
	for slices.ContainsFunc(nodes, func(n *node) bool { return !n.hears(hello, nodes...) || !n.hears(directHello, nodes...) }) {
		for _, n := range nodes {
			require.NoError(t, n.Broadcast(lane, []byte(hello)))
			for _, to := range nodes {
				if to != n {
					require.NoError(t, n.Send(to.id, lane, []byte(directHello)))
				}
			}
		}
		select {
		case <-again.C:
		case <-deadline:
			require.FailNow(t, "the nodes do not hear each other", "lane %d: %s", lane, deafness(nodes))
		}
	}
}

func deafness(nodes []*node) string {
	var b strings.Builder
	for _, n := range nodes {
		for _, o := range nodes {
			if !n.hears(hello, o) || !n.hears(directHello, o) {
				fmt.Fprintf(&b, "%s does not hear %s; ", n.id, o.id)
			}
		}
	}
	return b.String()
}

// newNATS opens a bus, on a free port if it embeds a server. StaleAfter defaults to a long time, so
// that a busy machine does not cause losses.
func newNATS(t *testing.T, cfg bus.Config) *bus.NATS {
	t.Helper()
	if cfg.Route == "" && cfg.URL == "" {
		cfg.Route = "127.0.0.1:0"
	}
	if cfg.StaleAfter == 0 {
		cfg.StaleAfter = time.Minute
	}
	n, err := bus.Open(t.Context(), cfg)
	require.NoError(t, err)
	return n
}

// newServer starts an external NATS server.
func newServer(t *testing.T, port int) *server.Server {
	t.Helper()
	return startServer(t, &server.Options{Host: "127.0.0.1", Port: port, NoSigs: true, NoLog: true})
}

// reservePort returns a port that stays free while a server that listens on it is down.
func reservePort(t *testing.T) int {
	t.Helper()
	return int(netip.MustParseAddrPort(porttest.Reserve(t)).Port())
}

func startServer(t *testing.T, options *server.Options) *server.Server {
	t.Helper()
	s, err := server.NewServer(options.Clone())
	require.NoError(t, err)
	s.Start()
	require.True(t, s.ReadyForConnections(waitTimeout))
	t.Cleanup(func() {
		s.Shutdown()
		s.WaitForShutdown()
	})
	return s
}
