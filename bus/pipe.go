package bus

import (
	"fmt"
	"net"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

const (
	// pipeRead is the most that is read from the embedded server at a time, in bytes.
	pipeRead = 32 << 10
	// pipeArrivals is room for all messages of one read: none takes less than 16 bytes.
	pipeArrivals = pipeRead / 16
)

// pipes makes a client's connections to the embedded server.
type pipes struct {
	server *server.Server
	client *client
}

// pipe is such a connection. The read loop of nats.go puts messages into the client's channel, and
// then calls Read with no lock held. Taking them out there saves waking another goroutine.
type pipe struct {
	net.Conn

	client *client
}

func (n *NATS) embeddedOptions(c *client) []nats.Option {
	return []nats.Option{
		nats.InProcessServer(pipes{server: n.server, client: c}),
		nats.UserInfo(laneAccounts()[c.lane.number], n.secret),
		nats.ReconnectWait(50 * time.Millisecond),
		nats.FlusherTimeout(0),       // the server always reads, and a deadline costs a timer for each write
		nats.SkipSubjectValidation(), // names are escaped
	}
}

// InProcessConn implements nats.InProcessConnProvider. While it connects, nats.go reads with its
// lock held, so what the last read loop has left goes to the receiver by another goroutine.
func (p pipes) InProcessConn() (net.Conn, error) {
	if p.client.collect() {
		p.client.lane.inbox.ring()
	}
	conn, err := p.server.InProcessConn()
	if err != nil {
		return nil, fmt.Errorf("connect in process: %w", err)
	}
	return pipe{Conn: conn, client: p.client}, nil
}

// Read passes on the messages of the last read before it waits for more.
func (p pipe) Read(b []byte) (int, error) {
	if p.client.collect() {
		p.client.lane.passOn()
	}
	return p.Conn.Read(b[:min(len(b), pipeRead)])
}
