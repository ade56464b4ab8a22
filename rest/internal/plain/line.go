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

// errStale says that nothing was sent, since the server had closed the connection or spoken unasked.
var errStale = errors.New("stale connection")

// maxHeadBytes bounds what comes before the body of an answer, as in http.Transport.
const maxHeadBytes = 10 << 20

// line is a connection of a Client. One request at a time has it, from ask to release.
type line struct {
	client  *Client
	conn    net.Conn
	socket  syscall.RawConn
	limited io.LimitedReader
	in      *bufio.Reader
	out     []byte
	header  http.Header // of the latest plain answer
	era     uint64      // of the client, when the request began that dialled
	hasTLS  bool
	wasKept bool
	// detach frees the connection from the context of the request; false if that has ended.
	detach func() bool
}

func newLine(client *Client, conn net.Conn, era uint64) (*line, error) {
	socket, err := socketOf(conn)
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	l := &line{client: client, conn: conn, socket: socket, limited: io.LimitedReader{R: conn, N: maxHeadBytes}, era: era}
	_, l.hasTLS = conn.(*tls.Conn)
	l.in = bufio.NewReaderSize(&l.limited, MaxBytes)
	return l, nil
}

func socketOf(conn net.Conn) (syscall.RawConn, error) {
	switch c := conn.(type) {
	case syscall.Conn:
		return c.SyscallConn()
	case interface{ NetConn() net.Conn }:
		return socketOf(c.NetConn())
	default:
		return nil, fmt.Errorf("%T is no socket", conn)
	}
}

// ask sends a request, and waits until the answer begins.
func (l *line) ask(ctx context.Context, r Request) error {
	l.detach = context.AfterFunc(ctx, func() { interrupt(l.conn.SetDeadline) })
	l.out, l.limited.N = r.appendTo(l.out[:0], l.client.Host), maxHeadBytes
	if !l.wasKept {
		_, _ = l.conn.Write(l.out) // the read fails too, and knows more: an alert of TLS, for one
	} else if err := l.sendIfQuiet(); err != nil {
		return err
	}
	_, err := l.in.Peek(1)
	return err
}

// sendIfQuiet writes, and waits until there is something to read. Every wait for a socket begins with a
// read that finds nothing; here that read comes before the write, and so shows that the server has not
// closed the connection.
func (l *line) sendIfQuiet() error {
	outcome := errStale
	err := l.socket.Read(func(fd uintptr) (isDone bool) {
		if outcome == nil || !isQuiet(fd) {
			return true
		}
		_, outcome = l.conn.Write(l.out)
		return outcome != nil
	})
	return cmp.Or(outcome, err)
}

// readAnswer releases the connection, or leaves that to the body.
func (l *line) readAnswer() (*http.Response, error) {
	arrived, _ := l.in.Peek(l.in.Buffered())
	if contentType, body, isPlain := parseAnswer(arrived); isPlain {
		resp := &http.Response{StatusCode: http.StatusOK, Header: l.headerOf(contentType), ContentLength: int64(len(body)), Body: newWholeBody(body)}
		_, _ = l.in.Discard(len(arrived))
		l.release(true)
		return resp, nil
	}
	for {
		resp, err := http.ReadResponse(l.in, nil)
		if err != nil {
			l.release(false)
			return nil, err
		}
		if isFinal := resp.StatusCode >= http.StatusOK; isFinal || resp.StatusCode == http.StatusSwitchingProtocols {
			l.limited.N = math.MaxInt64
			resp.Body = &arrivingBody{body: resp.Body, line: l, isLast: resp.Close || !isFinal}
			return resp, nil
		}
	}
}

// parseAnswer returns the body if in is exactly one plain answer with status 200.
func parseAnswer(in []byte) (contentType string, body []byte, isPlain bool) {
	in, isGood := bytes.CutPrefix(in, []byte("HTTP/1.1 200 OK\r\n"))
	lines, body, isWhole := bytes.Cut(in, []byte(headEnd))
	if !isGood || !isWhole {
		return "", nil, false
	}
	length, isPlain := scanFields(string(lines), func(name, value string) {
		if name == "Content-Type" {
			contentType = cmp.Or(contentType, value)
		}
	})
	return contentType, body, isPlain && length == len(body)
}

func (l *line) headerOf(contentType string) http.Header {
	if l.header.Get("Content-Type") != contentType {
		l.header = http.Header{"Content-Type": {contentType}}
	}
	return l.header
}

func (l *line) release(isReusable bool) {
	if !l.detach() || !isReusable || l.holdsMore() || !l.client.keep(l) {
		l.close()
	}
}

// holdsMore reports whether more than the answer was taken from the socket. TLS has a buffer of its own,
// which a read past its deadline looks into without a system call.
func (l *line) holdsMore() bool {
	return l.in.Buffered() > 0 || l.hasTLS && l.hearsWithin(-time.Second)
}

// hearsWithin reports whether data or the end of the connection arrive in time.
func (l *line) hearsWithin(wait time.Duration) bool {
	if l.conn.SetReadDeadline(time.Now().Add(wait)) != nil {
		return true
	}
	_, err := l.in.Peek(1)
	return !errors.Is(err, os.ErrDeadlineExceeded) || l.conn.SetReadDeadline(time.Time{}) != nil
}

// mayGetTickets reports whether TLS has had no request yet. Session tickets that follow its handshake
// stay in the socket until something is read.
func (l *line) mayGetTickets() bool { return l.hasTLS && l.out == nil }

func (l *line) isQuiet() (quiet bool) {
	_ = l.socket.Control(func(fd uintptr) { quiet = isQuiet(fd) })
	return quiet
}

// isStale lets TLS read its tickets, in several tries: a short deadline can pass before the read begins.
func (l *line) isStale() bool {
	const firstWait, lastWait = 100 * time.Microsecond, 100 * time.Millisecond
	for wait := firstWait; !l.isQuiet(); wait *= 10 {
		if !l.mayGetTickets() || wait > lastWait || l.hearsWithin(wait) {
			return true
		}
	}
	return l.holdsMore()
}

func (l *line) closeIfStale() bool {
	isStale := l.isStale()
	if isStale {
		l.close()
	}
	return isStale
}

func (l *line) close() { _ = l.conn.Close() }

// arrivingBody holds its connection until it is closed.
type arrivingBody struct {
	body             io.Reader
	line             *line // nil once it is closed
	isLast, hasEnded bool
}

func (b *arrivingBody) Read(p []byte) (int, error) {
	if b.line == nil {
		return 0, http.ErrBodyReadAfterClose
	}
	n, err := b.body.Read(p)
	b.hasEnded = err == io.EOF
	return n, err
}

func (b *arrivingBody) Close() error {
	if b.line != nil {
		b.line.release(b.hasEnded && !b.isLast)
		b.line = nil
	}
	return nil
}
