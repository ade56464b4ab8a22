package bus

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"strconv"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/kvnode/kvnode/internal/base/bufpool"
)

// pipeBufferBytes is the size of a pipe's read buffer. Most of a larger message bypasses it.
const pipeBufferBytes = 16 << 10

const lineEnd = "\r\n"

func (n *NATS) embeddedOptions(l *lane) []nats.Option {
	return []nats.Option{
		nats.InProcessServer(pipeDialer{server: n.server, lane: l}),
		nats.UserInfo(laneAccounts()[l.number], n.secret),
		nats.Timeout(serverTimeout),
		nats.ReconnectWait(50 * time.Millisecond),
		nats.FlusherTimeout(0),       // the server always reads, and a deadline costs a timer for each write
		nats.SkipSubjectValidation(), // names are escaped
	}
}

// pipeDialer opens a lane's in-process connections to the embedded server.
type pipeDialer struct {
	server *server.Server
	lane   *lane
}

// InProcessConn implements nats.InProcessConnProvider.
func (d pipeDialer) InProcessConn() (net.Conn, error) {
	conn, err := d.server.InProcessConn()
	if err != nil {
		return nil, fmt.Errorf("connect in process: %w", err)
	}
	return newPipe(conn, d.lane), nil
}

// pipe is an in-process connection to the embedded server. It takes the messages out of what the
// server sends, and leaves the rest of the protocol to the NATS client library. The library would
// allocate a buffer for each message, and wake another goroutine to deliver it.
//
// A direct receiver therefore runs inside Read, and may publish there. That is safe because the
// library reads with its lock held only while it logs in, which is before it has subscribed.
type pipe struct {
	net.Conn

	lane        *lane
	in          *bufio.Reader
	line        []byte // what the library has yet to read of the current line
	queuedBytes int    // of the messages that were put into the inbox since the last dispatch
}

func newPipe(conn net.Conn, l *lane) *pipe {
	return &pipe{Conn: conn, lane: l, in: bufio.NewReaderSize(conn, pipeBufferBytes)}
}

// Read delivers messages to the lane until the server sends something else, and returns that.
func (p *pipe) Read(b []byte) (int, error) {
	defer p.dispatch() // the library may never read again
	for len(p.line) == 0 {
		// The server writes whole messages, but in small pieces. Waiting for the end of what it has
		// lets the receiver handle them together.
		if p.in.Buffered() == 0 || p.queuedBytes >= pipeBufferBytes {
			p.dispatch()
		}
		line, err := p.in.ReadSlice('\n')
		if err != nil {
			return 0, err
		}
		verb, args, _ := bytes.Cut(line, []byte(" "))
		if string(verb) != "MSG" && string(verb) != "HMSG" {
			p.line = line
		} else if err := p.readMessage(args); err != nil {
			return 0, fmt.Errorf("read message: %w", err)
		}
	}
	n := copy(b, p.line)
	p.line = p.line[n:]
	return n, nil
}

// readMessage reads the body of a message into the inbox. args is the rest of the line before it,
// which begins with the subject and ends with the size. Nodes send no NATS headers, so a message
// that has some counts as a malformed frame.
func (p *pipe) readMessage(args []byte) error {
	subject, _, _ := bytes.Cut(args, []byte(" "))
	isHeartbeat := string(subject) == p.lane.heartbeats
	digits := bytes.TrimSpace(args[bytes.LastIndexByte(args, ' ')+1:])
	size, err := strconv.ParseUint(string(digits), 10, 31)
	if err != nil {
		return err
	}
	raw := bufpool.Get(int(size))
	if _, err := io.ReadFull(p.in, raw); err != nil {
		return err
	}
	if !isHeartbeat {
		p.lane.enqueue(raw)
		p.queuedBytes += len(args) + len(raw)
	}
	_, err = p.in.Discard(len(lineEnd))
	return err
}

func (p *pipe) dispatch() {
	if p.queuedBytes > 0 {
		p.queuedBytes = 0
		p.lane.dispatch()
	}
}
