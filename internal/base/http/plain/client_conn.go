package plain

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"os"
	"syscall"
	"time"
)

// errStale means that nothing was sent, because the server had closed the connection or sent
// unsolicited data.
var errStale = errors.New("stale connection")

// errEndsBatch means that no further response can be read after this one, or not soon.
var errEndsBatch = errors.New("response ends the batch")

// maxBatchedBytes is the maximum size of a response's body in a batch.
const maxBatchedBytes = 1 << 20

// maxHeadBytes is the maximum size of a response's headers, as in http.Transport. It also limits all
// responses of a batch together.
const maxHeadBytes = 10 << 20

// clientConn is a connection of a Client. One request or batch owns it from send to release.
type clientConn struct {
	client     *Client
	conn       net.Conn
	socket     syscall.RawConn
	limited    io.LimitedReader
	in         *bufio.Reader
	out        []byte
	headers    headerCache
	generation uint64 // the client's, at the start of the request that dialed
	hasTLS     bool
	isReused   bool
	monitor    monitor
	// detach disconnects the request's context from the connection. It returns false if the context
	// is already done.
	detach func() bool

	// onReadable is writeIfQuiet, whose argument and result are body and isWritten. A closure would
	// be allocated for each request.
	onReadable func(fd uintptr) bool
	body       []byte
	isWritten  bool
}

func newClientConn(client *Client, conn net.Conn, generation uint64) (*clientConn, error) {
	socket, err := socketOf(conn)
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	l := &clientConn{client: client, conn: conn, socket: socket, limited: io.LimitedReader{R: conn, N: maxHeadBytes}, generation: generation}
	_, l.hasTLS = conn.(*tls.Conn)
	l.in = bufio.NewReaderSize(&l.limited, MaxBytes)
	l.monitor = monitor{client: client, abort: func() { interrupt(conn.SetDeadline) }}
	l.onReadable = l.writeIfQuiet
	return l, nil
}

func socketOf(conn net.Conn) (syscall.RawConn, error) {
	switch c := conn.(type) {
	case syscall.Conn:
		return c.SyscallConn()
	case interface{ NetConn() net.Conn }:
		return socketOf(c.NetConn())
	default:
		return nil, fmt.Errorf("%T is not a socket", conn)
	}
}

// send writes c.out and the body, and waits for the first byte of the response.
func (c *clientConn) send(ctx context.Context, timeout time.Duration, body []byte) error {
	c.detach = context.AfterFunc(ctx, c.monitor.abort)
	c.monitor.start(timeout)
	c.limited.N = maxHeadBytes
	if !c.isReused {
		c.write(body)
	} else if err := c.sendIfQuiet(body); err != nil {
		return err
	}
	_, err := c.in.Peek(1)
	return err
}

// sendIfQuiet writes the request unless the connection is stale, and waits until there is something
// to read. Waiting on a socket always starts with a read that finds nothing. Here that read is done
// before the write, so it checks at no extra cost that the server has not closed the connection.
func (c *clientConn) sendIfQuiet(body []byte) error {
	c.body, c.isWritten = body, false
	err := c.socket.Read(c.onReadable)
	c.body = nil
	if !c.isWritten {
		return errStale
	}
	return err
}

func (c *clientConn) writeIfQuiet(fd uintptr) (isDone bool) {
	if c.isWritten || !isQuiet(fd) {
		return true
	}
	c.isWritten = true
	return !c.write(c.body)
}

// write sends the head in c.out and the body, in one piece if the server could take that as plain.
// It does not return an error, because the read that follows finds a better one: a TLS alert, or the
// response of a server that did not want the body.
func (c *clientConn) write(body []byte) (ok bool) {
	if len(c.out)+len(body) <= MaxBytes {
		c.out, body = append(c.out, body...), nil
	}
	_, err := c.conn.Write(c.out)
	if err == nil && len(body) > 0 {
		_, err = c.conn.Write(body)
	}
	return err == nil
}

// readResponse reads a response. It releases the connection, or arranges for the body's Close to do
// so.
func (c *clientConn) readResponse() (*http.Response, error) {
	if resp := c.readPlain(); resp != nil {
		c.release(true)
		return resp, nil
	}
	for {
		resp, err := http.ReadResponse(c.in, nil)
		if err != nil {
			c.release(false)
			return nil, c.monitor.explain(err)
		}
		if isFinal := resp.StatusCode >= http.StatusOK; isFinal || resp.StatusCode == http.StatusSwitchingProtocols {
			c.limited.N = math.MaxInt64
			resp.Body = &streamingBody{body: resp.Body, conn: c, isLast: resp.Close || !isFinal}
			return resp, nil
		}
	}
}

// readWhole reads one response of a batch, including its body.
func (c *clientConn) readWhole() (*http.Response, error) {
	if _, err := c.in.Peek(1); err != nil {
		return nil, err
	}
	if resp := c.readPlain(); resp != nil {
		return resp, nil
	}
	resp, err := http.ReadResponse(c.in, nil)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode < http.StatusOK || resp.Close || !fitsInBatch(resp) {
		return nil, errEndsBatch
	}
	body := make([]byte, resp.ContentLength)
	if _, err := io.ReadFull(resp.Body, body); err != nil {
		return nil, err
	}
	resp.Body = &wholeBody{Buffer: *bytes.NewBuffer(body), report: resp.Header.Get(headerPipeline)}
	return resp, nil
}

// readPlain consumes the next response if it is plain, and otherwise returns nil. It does not block.
func (c *clientConn) readPlain() *http.Response {
	arrived, _ := c.in.Peek(c.in.Buffered())
	resp, size := c.headers.parsePlain(arrived)
	_, _ = c.in.Discard(size)
	return resp
}

// headerCache holds the header of the latest plain response, whose only field is Content-Type.
type headerCache struct {
	header      http.Header
	contentType string
}

// parsePlain returns the response at the start of the input and its size, or nil and 0 if that is not
// plain. The response does not alias the input.
func (c *headerCache) parsePlain(in []byte) (_ *http.Response, size int) {
	s, body, size := parseResponse(in)
	if size == 0 {
		return nil, 0
	}
	if c.contentType != s.contentType {
		c.contentType, c.header = s.contentType, http.Header{"Content-Type": {s.contentType}}
	}
	whole := newWholeBody(body)
	whole.report = s.report
	return &http.Response{StatusCode: http.StatusOK, Header: c.header, ContentLength: int64(len(body)), Body: whole}, size
}

// HeaderLate must reach the caller, so a response that has it is not plain.
const HeaderLate = "Kvnode-Late"

// summary is what the client keeps of the headers of a plain response.
type summary struct{ contentType, report string }

// parseResponse parses the response at the start of the input. Its size is 0 unless it is plain and
// has status 200.
func parseResponse(in []byte) (s summary, body []byte, size int) {
	rest, isGood := bytes.CutPrefix(in, []byte("HTTP/1.1 200 OK\r\n"))
	lines, rest, isWhole := bytes.Cut(rest, []byte(headEnd))
	if !isGood || !isWhole {
		return s, nil, 0
	}
	isLate, hasReport := false, false
	length, isPlain := scanFields(string(lines), func(name, value string) {
		switch name {
		case HeaderLate:
			isLate = true
		case "Content-Type":
			s.contentType = cmp.Or(s.contentType, value)
		case headerPipeline:
			if !hasReport { // the first counts, as for http.Header.Get
				s.report, hasReport = value, true
			}
		}
	})
	if !isPlain || isLate || length < 0 || length > len(rest) {
		return s, nil, 0
	}
	return s, rest[:length], len(in) - len(rest) + length
}

func (c *clientConn) release(isReusable bool) {
	isIntact := c.monitor.stop()
	if !c.detach() || !isIntact || !isReusable || c.hasUnreadData() || !c.client.putIdle(c) {
		c.close()
	}
}

// hasUnreadData reports whether more than the response was read from the socket. TLS has a buffer
// of its own, which a read with an expired deadline inspects without a system call.
func (c *clientConn) hasUnreadData() bool {
	return c.in.Buffered() > 0 || c.hasTLS && c.isReadableWithin(-time.Second)
}

// isReadableWithin reports whether data or the end of the connection arrives within wait.
func (c *clientConn) isReadableWithin(wait time.Duration) bool {
	if c.conn.SetReadDeadline(time.Now().Add(wait)) != nil {
		return true
	}
	_, err := c.in.Peek(1)
	return !errors.Is(err, os.ErrDeadlineExceeded) || c.conn.SetReadDeadline(time.Time{}) != nil
}

// mayGetTickets reports whether this is a TLS connection that has not carried a request yet. The
// session tickets that follow the handshake then remain in the socket, and look like unsolicited
// data.
func (c *clientConn) mayGetTickets() bool { return c.hasTLS && c.out == nil }

func (c *clientConn) isQuiet() (quiet bool) {
	_ = c.socket.Control(func(fd uintptr) { quiet = isQuiet(fd) })
	return quiet
}

// isStale reports whether the server has closed the connection or sent unsolicited data. It lets
// TLS consume its session tickets, with growing deadlines because a short one can expire before the
// read starts.
func (c *clientConn) isStale() bool {
	const firstWait, lastWait = 100 * time.Microsecond, 100 * time.Millisecond
	for wait := firstWait; !c.isQuiet(); wait *= 10 {
		if !c.mayGetTickets() || wait > lastWait || c.isReadableWithin(wait) {
			return true
		}
	}
	return c.hasUnreadData()
}

func (c *clientConn) closeIfStale() bool {
	isStale := c.isStale()
	if isStale {
		c.close()
	}
	return isStale
}

func (c *clientConn) close() { _ = c.conn.Close() }

// streamingBody is a body that is still arriving. It holds its connection until it is closed.
type streamingBody struct {
	body             io.Reader
	conn             *clientConn // nil once it is closed
	isLast, hasEnded bool
}

func (b *streamingBody) Read(p []byte) (int, error) {
	if b.conn == nil {
		return 0, http.ErrBodyReadAfterClose
	}
	n, err := b.body.Read(p)
	if b.hasEnded = err == io.EOF; b.hasEnded {
		return n, io.EOF
	}
	return n, b.conn.monitor.explain(err)
}

func (b *streamingBody) Close() error {
	if b.conn != nil {
		b.conn.release(b.hasEnded && !b.isLast)
		b.conn = nil
	}
	return nil
}
