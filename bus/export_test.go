package bus

import (
	"crypto/tls"
	"crypto/x509"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// FragmentSize is the number of bytes above which a payload is cut.
const FragmentSize = fragmentSize

// Frames returns the frames of payload, as the number-th that from cuts in a lane.
func Frames(from string, number uint64, payload []byte) [][]byte {
	f := framer{from: from, number: number - 1}
	var frames [][]byte
	_ = f.emit(payload, func(frame []byte) error {
		frames = append(frames, append([]byte(nil), frame...))
		return nil
	})
	return frames
}

// Assembler is the way from frames back to payloads.
type Assembler struct{ a *assembler }

// NewAssembler returns an assembler with these bounds.
func NewAssembler(perSender, budget int) Assembler {
	return Assembler{a: newAssembler(perSender, budget)}
}

// Take consumes one message.
func (a Assembler) Take(raw []byte) (from string, payload []byte, ok bool) { return a.a.take(raw) }

// Held returns how many bytes unfinished payloads occupy.
func (a Assembler) Held() int { return a.a.bytes }

// Dropped returns how many frames and payloads were given up.
func (a Assembler) Dropped() uint64 { return a.a.dropped }

// AccountRoute returns the names of the lanes' accounts and the number of connections that they are spread over.
func AccountRoute() ([NumLanes]string, int) { return laneAccounts(), routePoolSize }

// EndConnections closes the connections to NATS for good, as some errors of a server do.
func (n *NATS) EndConnections() {
	for _, l := range n.openLanes() {
		l.client.hangUp()
	}
}

// SetRoom bounds what waits for the listener of a port of a [NATS] bus, in bytes, a lane.
func (p *Port) SetRoom(limit int) {
	for _, c := range p.lanes {
		l := c.(*lane)
		l.inbox.mu.Lock()
		l.inbox.limit = limit
		l.inbox.mu.Unlock()
	}
}

// EndGrace lets the time run out that routes from before a switch have.
func (n *NATS) EndGrace() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.switched.deadline = time.Now()
}

// NumRoutes returns the number of connections to other nodes.
func (n *NATS) NumRoutes() int { return len(n.standing()) }

// ClientURL returns where the embedded server listens for clients.
func (n *NATS) ClientURL() string { return n.server.ClientURL() }

// ParseGreeting reads the first line of a server.
func ParseGreeting(line []byte) (name, cluster string, err error) { return parseGreeting(line) }

// Trust returns what a node with this setting shows, and how it judges what others show.
func (t RouteTLS) Trust() (*tls.Certificate, func([]*x509.Certificate) error, error) {
	g, err := newGuard(t)
	if err != nil {
		return nil, nil, err
	}
	own, err := g.trust.certificate()
	return own, func(chain []*x509.Certificate) error { return g.verify(tls.ConnectionState{PeerCertificates: chain}) }, err
}

// Reload gives the server new options, and returns them.
func (n *NATS) Reload() (*server.Options, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	options, err := n.optionsWith(n.routes)
	if err != nil {
		return nil, err
	}
	return options, n.server.ReloadOptions(options)
}

// Pipes returns what the embedded server knows of its clients.
func (n *NATS) Pipes() []*server.ConnInfo {
	connz, _ := n.server.Connz(nil)
	return connz.Conns
}

// Kick makes the embedded server hang up on a client.
func (n *NATS) Kick(id uint64) error { return n.server.DisconnectClientByID(id) }
