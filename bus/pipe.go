package bus

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"time"
)

const (
	// pipeBuffer is the most that the server reads or writes at a time, in bytes. A sender that
	// finds this much queued waits until the server has taken it.
	pipeBuffer = 64 << 10
	// redialPause is the shortest pause before a pipe that the server has closed is opened again.
	redialPause = 25 * time.Millisecond

	lineEnd = "\r\n"
)

// pipe connects a lane to the embedded server. It speaks the few words of NATS's client protocol
// that this takes, because nats.go has no way to deliver on the goroutine that reads, and wakes its
// flusher for every message.
type pipe struct {
	lane  *lane
	dial  func() (net.Conn, error)
	hello []byte        // logs in and subscribes
	due   chan struct{} // has an element when the flusher is to write

	writing sync.Mutex // held over a write; taken before mu
	spare   []byte     // the buffer of the last write

	mu     sync.Mutex // guards what follows
	conn   net.Conn   // nil between two connections, and after close
	queued []byte
}

// openPipe connects l to the embedded server.
func (n *NATS) openPipe(l *lane) error {
	p := &pipe{lane: l, dial: n.server.InProcessConn, due: make(chan struct{}, 1)}
	p.hello = fmt.Appendf(nil, `CONNECT {"verbose":false,"pedantic":false,"echo":false,"user":%q,"pass":%q}`+lineEnd,
		laneAccounts()[l.number], n.secret)
	// Without a subscription the other servers would send no pulses. This one counts them.
	for id, subject := range []subject{l.broadcast, l.subjectOf(l.self), l.pulses} {
		p.hello = fmt.Appendf(p.hello, "SUB %s %d"+lineEnd, subject, id)
	}
	conn, err := p.connect()
	if err != nil {
		return fmt.Errorf("connect to the embedded NATS: %w: %w", ErrUnreachable, err)
	}
	l.link = p
	l.wg.Go(func() { p.keepReading(conn) })
	l.wg.Go(p.keepFlushing)
	return nil
}

// connect returns a connection whose subscriptions stand, and makes it the one that is written to.
func (p *pipe) connect() (net.Conn, error) {
	conn, err := p.dial()
	if err != nil {
		return nil, err
	}
	if err := p.greet(conn); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lane.closed() {
		return nil, errors.Join(ErrClosed, conn.Close())
	}
	p.conn = conn
	return conn, nil
}

func (p *pipe) greet(conn net.Conn) error {
	if err := conn.SetDeadline(time.Now().Add(serverTimeout)); err != nil {
		return err
	}
	if _, err := bufio.NewReader(conn).ReadBytes('\n'); err != nil {
		return fmt.Errorf("read greeting: %w", err)
	}
	if _, err := conn.Write(p.hello); err != nil {
		return fmt.Errorf("log in: %w", err)
	}
	return errors.Join(settle(conn), conn.SetDeadline(time.Time{}))
}

// settle returns when the server has acted on all that was written. A net.Pipe has no buffer, and
// the server reads again only when it is done with what it has.
func settle(conn net.Conn) error {
	_, err := io.WriteString(conn, "PING"+lineEnd)
	return err
}

func (p *pipe) publish(to subject, frame []byte) error {
	p.mu.Lock()
	if p.conn == nil {
		p.mu.Unlock()
		return io.ErrClosedPipe
	}
	b := append(p.queued, "PUB "...)
	b = append(append(b, to.stem...), to.leaf...)
	b = strconv.AppendInt(append(b, ' '), int64(len(frame)), 10)
	b = append(append(append(b, lineEnd...), frame...), lineEnd...)
	p.queued = b
	p.mu.Unlock()
	if len(b) >= pipeBuffer {
		p.write()
	}
	return nil
}

func (p *pipe) flush() {
	if !p.writing.TryLock() {
		p.flushSoon()
		return
	}
	defer p.writing.Unlock()
	p.writeLocked()
}

func (p *pipe) flushSoon() { signal(p.due) }

func (p *pipe) keepFlushing() {
	for {
		select {
		case <-p.due:
			p.write()
		case <-p.lane.done:
			return
		}
	}
}

func (p *pipe) write() {
	p.writing.Lock()
	defer p.writing.Unlock()
	p.writeLocked()
}

func (p *pipe) writeLocked() {
	p.mu.Lock()
	conn := p.conn
	p.queued, p.spare = p.spare[:0], p.queued
	p.mu.Unlock()
	if len(p.spare) == 0 || conn == nil {
		return
	}
	if _, err := conn.Write(p.spare); err != nil {
		p.lane.lost()
	}
}

// keepReading reads until the lane closes. The server hangs up on a reader that falls too far behind.
func (p *pipe) keepReading(conn net.Conn) {
	for conn != nil {
		err := p.read(conn)
		p.hangUp()
		if p.lane.closed() {
			return
		}
		p.lane.logger.Warn("nats connection", "lane", p.lane.title, "error", err)
		conn = p.reconnect()
		p.lane.lost()
	}
}

// reconnect returns nil if the lane closes first.
func (p *pipe) reconnect() net.Conn {
	for {
		select {
		case <-time.After(redialPause):
		case <-p.lane.done:
			return nil
		}
		if conn, err := p.connect(); err == nil {
			return conn
		}
	}
}

// read returns why the connection has ended.
func (p *pipe) read(conn net.Conn) error {
	r := bufio.NewReaderSize(deliverFirst{lane: p.lane, conn: conn}, pipeBuffer)
	for {
		line, err := r.ReadSlice('\n')
		if err != nil {
			return err
		}
		switch verb, args, _ := bytes.Cut(bytes.TrimSpace(line), []byte(" ")); string(verb) {
		case "MSG":
			if err := p.readMessage(r, args); err != nil {
				return err
			}
		case "PING":
			p.pong()
		case "-ERR":
			return fmt.Errorf("the server says %s", args)
		}
	}
}

// readMessage reads the message that args announce. The last of them is its size.
func (p *pipe) readMessage(r *bufio.Reader, args []byte) error {
	size, err := strconv.ParseUint(string(args[bytes.LastIndexByte(args, ' ')+1:]), 10, 31)
	if err != nil {
		return fmt.Errorf("size of a message: %w", err)
	}
	if size > 0 { // or else it is a pulse
		raw := make([]byte, size)
		if _, err := io.ReadFull(r, raw); err != nil {
			return err
		}
		p.lane.keep(raw)
	}
	_, err = r.Discard(len(lineEnd))
	return err
}

func (p *pipe) pong() {
	p.mu.Lock()
	p.queued = append(p.queued, "PONG"+lineEnd...)
	p.mu.Unlock()
	p.flushSoon()
}

func (p *pipe) drain() error {
	p.mu.Lock()
	conn := p.conn
	p.mu.Unlock()
	if conn == nil {
		return io.ErrClosedPipe
	}
	if err := conn.SetWriteDeadline(time.Now().Add(closeTimeout)); err != nil {
		return err
	}
	p.write()
	return settle(conn)
}

func (p *pipe) hangUp() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conn != nil {
		_ = p.conn.Close() // a net.Pipe returns nil
		p.conn = nil
	}
}

// deliverFirst passes on the messages that have been read before it waits for more.
type deliverFirst struct {
	lane *lane
	conn net.Conn
}

func (d deliverFirst) Read(b []byte) (int, error) {
	d.lane.passOn()
	return d.conn.Read(b)
}
