package bus

import (
	"fmt"
	"net"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

const (
	// pipeRead is the maximum size of one read from the embedded server, in bytes.
	pipeRead = 32 << 10
	// pipeQueueLen is enough for all messages of one read, since each takes at least 16 bytes.
	pipeQueueLen = pipeRead / 16
)

// pipeDialer opens a client's in-process connections to the embedded server.
type pipeDialer struct {
	server *server.Server
	client *client
}

// pipe is an in-process connection to the embedded server. The read loop of the NATS client library
// puts messages into the client's channel and then calls Read with no lock held. Draining the
// channel in Read saves waking another goroutine.
type pipe struct {
	net.Conn

	client *client
}

func (n *NATS) embeddedOptions(c *client) []nats.Option {
	return []nats.Option{
		nats.InProcessServer(pipeDialer{server: n.server, client: c}),
		nats.UserInfo(laneAccounts()[c.lane.number], n.secret),
		nats.ReconnectWait(50 * time.Millisecond),
		nats.FlusherTimeout(0),       // the server always reads, and a deadline costs a timer for each write
		nats.SkipSubjectValidation(), // names are escaped
	}
}

// InProcessConn implements nats.InProcessConnProvider. The client library holds its lock while it
// connects and reads, so messages left by the previous read loop are handed to the delivery
// goroutine here, rather than to the receiver in Read.
func (p pipeDialer) InProcessConn() (net.Conn, error) {
	if p.client.collect() {
		p.client.lane.inbox.notify()
	}
	conn, err := p.server.InProcessConn()
	if err != nil {
		return nil, fmt.Errorf("connect in process: %w", err)
	}
	return pipe{Conn: conn, client: p.client}, nil
}

// Read dispatches the messages of the previous read before it waits for more.
func (p pipe) Read(b []byte) (int, error) {
	if p.client.collect() {
		p.client.lane.dispatch()
	}
	return p.Conn.Read(b[:min(len(b), pipeRead)])
}
