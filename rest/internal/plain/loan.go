package plain

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"time"
)

// firstBytes must have come before a request counts as begun, as in net/http.
const firstBytes = 4

// Host answers the requests of one borrowed connection. It neither changes nor keeps a request's
// Header, and does not keep the request. Its context ends with the client, or when it is answered.
type Host interface {
	http.Handler

	// Takes reports whether a plain request is to be answered without net/http.
	Takes(r *http.Request) bool
	// SetIdle is told when the connection begins and ceases to wait for a request.
	SetIdle(isIdle bool)
	// IsEnded reports that no further request is to begin.
	IsEnded() bool
}

// Loan is a connection that is borrowed from an http.Server for as long as its requests are plain.
type Loan struct {
	conn    net.Conn
	host    Host
	parser  requestParser
	writer  Writer
	lookout lookout
	// client ends when that is gone, or with the loan.
	client context.Context //nolint:containedctx // a loan is one call, in three steps
	cancel context.CancelFunc
	buffer []byte
	unread []byte
}

// Borrow takes the connection of a request whose body has been read, and whose answer is whole and not
// chunked. Unless it fails, the caller calls Serve, and then Return or Close.
func Borrow(w http.ResponseWriter, r *http.Request, host Host) (*Loan, error) {
	controller := http.NewResponseController(w)
	if err := controller.Flush(); err != nil {
		return nil, fmt.Errorf("send answer: %w", err)
	}
	conn, buffered, err := controller.Hijack()
	if err != nil {
		return nil, fmt.Errorf("take connection: %w", err)
	}
	ahead, _ := buffered.Peek(buffered.Reader.Buffered())
	conn, further := unwrap(conn)
	ctx, cancel := context.WithCancel(context.WithoutCancel(r.Context()))
	request := http.Request{Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, RemoteAddr: r.RemoteAddr, TLS: r.TLS}
	return &Loan{
		conn: conn, host: host, client: ctx, cancel: cancel, buffer: make([]byte, MaxBytes), unread: slices.Concat(ahead, further),
		parser:  requestParser{request: &request},
		writer:  Writer{conn: conn, out: bufio.NewWriterSize(conn, MaxBytes), host: host},
		lookout: lookout{conn: conn, gone: cancel},
	}, nil
}

// Serve answers requests, and waits for each of them for so long. It returns true at the first that
// is for net/http, and false when the connection is of no more use.
func (l *Loan) Serve(patience time.Duration) (goesOn bool) {
	defer l.cancel()
	for l.await(patience) {
		size, isPlain := l.parser.parse(l.unread)
		if !isPlain || !l.host.Takes(l.parser.request) {
			return true
		}
		l.unread = l.unread[size:]
		if !l.answer() || !l.writer.finish() {
			break
		}
	}
	return false
}

// await reports whether a request has begun to arrive, and may be answered.
func (l *Loan) await(patience time.Duration) bool {
	if len(l.unread) < firstBytes {
		l.host.SetIdle(true)
		if l.parser.request.TLS != nil {
			_ = l.conn.SetWriteDeadline(time.Time{}) // a read may have to answer a change of keys
		}
		_ = l.conn.SetReadDeadline(time.Now().Add(patience))
		kept := copy(l.buffer, l.unread)
		n, err := io.ReadAtLeast(l.conn, l.buffer[kept:], firstBytes-kept)
		if err != nil {
			return false
		}
		l.unread = l.buffer[:kept+n]
		l.host.SetIdle(false)
	}
	return !l.host.IsEnded()
}

// answer takes every panic for http.ErrAbortHandler: the host reports its own defects.
func (l *Loan) answer() (isWhole bool) {
	ctx, cancel := context.WithCancel(l.client)
	defer cancel()
	r := l.parser.request
	*r = *r.WithContext(ctx) // without an allocation
	l.lookout.begin()
	defer func() {
		isWhole = recover() == nil
		l.unread = append(l.unread, l.lookout.end()...)
	}()
	l.host.ServeHTTP(&l.writer, r)
	return true
}

// Return lets the server accept the connection anew, with all that has not been answered. It reports
// false if the server has closed.
func (l *Loan) Return(server *http.Server) bool {
	_ = l.conn.SetDeadline(time.Time{})
	door := &door{addr: l.conn.LocalAddr(), waiting: wrap(l.conn, l.unread, l.parser.request.TLS)}
	_ = server.Serve(door) // it ends when nobody else comes
	return door.waiting == nil
}

// Close closes the connection.
func (l *Loan) Close() { _ = l.conn.Close() }
