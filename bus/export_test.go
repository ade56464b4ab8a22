package bus

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// FragmentSize is the size above which a payload is fragmented.
const FragmentSize = fragmentSize

// Frames returns the frames of payload, sent by from with the given payload number.
func Frames(from string, number uint64, payload []byte) [][]byte {
	f := framer{from: from, number: number - 1}
	var frames [][]byte
	_ = f.emit(payload, func(frame []byte) error {
		frames = append(frames, append([]byte(nil), frame...))
		return nil
	})
	return frames
}

// Assembler exposes assembler.
type Assembler struct{ a *assembler }

// NewAssembler returns an assembler with these bounds.
func NewAssembler(perSender, budget int) Assembler {
	return Assembler{a: newAssembler(perSender, budget)}
}

// Take consumes a copy of one message.
func (a Assembler) Take(raw []byte) (from string, payload []byte, ok bool) {
	return a.a.take(slices.Clone(raw))
}

// Held returns how many bytes unfinished payloads occupy.
func (a Assembler) Held() int { return a.a.bytes }

// Dropped returns how many frames and payloads were given up.
func (a Assembler) Dropped() uint64 { return a.a.dropped }

// AccountRoute returns the names of the lanes' accounts and the number of connections that they are
// spread over.
func AccountRoute() ([NumLanes]string, int) { return laneAccounts(), routePoolSize }

// EndConnections closes the NATS connections permanently, as some server errors do.
func (n *NATS) EndConnections() {
	for _, l := range n.openLanes() {
		l.client.disconnect()
	}
}

// SetRoom sets the inbox limit, in bytes, of each lane of a [NATS] port.
func (p *Port) SetRoom(limit int) {
	for _, c := range p.lanes {
		l := c.(*lane)
		l.inbox.mu.Lock()
		l.inbox.limit = limit
		l.inbox.mu.Unlock()
	}
}

// EndGrace ends the grace period of a TLS switch.
func (n *NATS) EndGrace() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.switched.deadline = time.Now()
}

// NumRoutes returns the number of connections to other nodes.
func (n *NATS) NumRoutes() int { return len(n.openRoutes()) }

// ClientURL returns where the embedded server listens for clients.
func (n *NATS) ClientURL() string { return n.server.ClientURL() }

// ParseGreeting reads the first line of a server.
func ParseGreeting(line []byte) (name, cluster string, err error) { return parseGreeting(line) }

// Trust returns the certificate that a node with this setting presents, and its verifier for peers.
func (t RouteTLS) Trust() (*tls.Certificate, func([]*x509.Certificate) error, error) {
	g, err := newTLSPolicy(t)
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

// Kick makes the embedded server disconnect a client.
func (n *NATS) Kick(id uint64) error { return n.server.DisconnectClientByID(id) }
