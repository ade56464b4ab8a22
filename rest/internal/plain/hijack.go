package plain

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"
)

// firstBytes must have come before a request counts as begun, as in net/http.
const firstBytes = 4

// Handler answers the requests of one borrowed connection. It neither changes nor keeps a request's
// Header, and does not keep the request. Its context ends with the client, or when it is answered.
type Handler interface {
	http.Handler

	// Takes reports whether a plain request is to be answered without net/http.
	Takes(r *http.Request) bool
	// SetIdle is told when the connection begins and ceases to wait for a request.
	SetIdle(isIdle bool)
	// IsEnded reports that no further request is to begin.
	IsEnded() bool
}

// Hijacked is a connection that is borrowed from an http.Server for as long as its requests are plain.
type Hijacked struct {
	conn    net.Conn
	handler Handler
	parser  requestParser
	writer  Writer
	watcher closeWatcher
	// client ends when that is gone, or with the loan.
	client context.Context //nolint:containedctx // a loan is one call, in three steps
	cancel context.CancelFunc
	buffer []byte
	unread []byte
}

// Hijack takes the connection of a request whose body has been read, and whose answer is whole and not
// chunked. Unless it fails, the caller calls Serve, and then Return or Close.
func Hijack(w http.ResponseWriter, r *http.Request, handler Handler) (*Hijacked, error) {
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
	return &Hijacked{
		conn: conn, handler: handler, client: ctx, cancel: cancel, buffer: make([]byte, MaxBytes), unread: slices.Concat(ahead, further),
		parser:  requestParser{request: &request},
		writer:  Writer{conn: conn, out: bufio.NewWriterSize(conn, MaxBytes), handler: handler},
		watcher: closeWatcher{conn: conn, onClose: cancel},
	}, nil
}

// Serve answers requests, and waits for each of them for so long. It returns true at the first that
// is for net/http, and false when the connection is of no more use.
func (l *Hijacked) Serve(idleTimeout time.Duration) (isUsable bool) {
	defer l.cancel()
	for l.await(idleTimeout) {
		size, isPlain := l.parser.parse(l.unread)
		if !isPlain || !l.handler.Takes(l.parser.request) {
			return true
		}
		l.unread = l.unread[size:]
		if !l.respond() || !l.writer.finish() {
			break
		}
	}
	return false
}

// await reports whether a request has begun to arrive, and may be answered.
func (l *Hijacked) await(idleTimeout time.Duration) bool {
	if len(l.unread) < firstBytes {
		l.handler.SetIdle(true)
		if l.parser.request.TLS != nil {
			_ = l.conn.SetWriteDeadline(time.Time{}) // a read may have to answer a change of keys
		}
		_ = l.conn.SetReadDeadline(time.Now().Add(idleTimeout))
		kept := copy(l.buffer, l.unread)
		n, err := io.ReadAtLeast(l.conn, l.buffer[kept:], firstBytes-kept)
		if err != nil {
			return false
		}
		l.unread = l.buffer[:kept+n]
		l.handler.SetIdle(false)
	}
	return !l.handler.IsEnded()
}

// respond takes every panic for http.ErrAbortHandler: the host reports its own defects.
func (l *Hijacked) respond() (isWhole bool) {
	ctx, cancel := context.WithCancel(l.client)
	defer cancel()
	r := l.parser.request
	*r = *r.WithContext(ctx) // without an allocation
	l.watcher.begin()
	defer func() {
		isWhole = recover() == nil
		l.unread = append(l.unread, l.watcher.end()...)
	}()
	l.handler.ServeHTTP(&l.writer, r)
	return true
}

// Return lets the server accept the connection anew, with all that has not been answered. It reports
// false if the server has closed.
func (l *Hijacked) Return(server *http.Server) bool {
	_ = l.conn.SetDeadline(time.Time{})
	listener := &oneConnListener{addr: l.conn.LocalAddr(), waiting: wrap(l.conn, l.unread, l.parser.request.TLS)}
	_ = server.Serve(listener) // it ends when nobody else comes
	return listener.waiting == nil
}

// Close closes the connection.
func (l *Hijacked) Close() { _ = l.conn.Close() }

// watchAfter is for how long a request may go on before anybody looks whether its client is gone.
const watchAfter = 100 * time.Millisecond

// closeWatcher notices that a client leaves while its request is under way. That takes a goroutine which
// reads, so it is done only for the request that a timer happens to find. The timer is not stopped
// between requests, since setting one may wake a thread.
type closeWatcher struct {
	conn    net.Conn
	onClose func()

	mu        sync.Mutex // guards what follows
	isBusy    bool
	timer     *time.Timer // nil unless it runs
	readAhead chan []byte // nil unless somebody reads
}

func (l *closeWatcher) begin() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isBusy = true
	if l.timer == nil {
		l.timer = time.AfterFunc(watchAfter, l.watch)
	}
}

// end returns what was read of the next request. The caller sets the deadline of its own next read.
func (l *closeWatcher) end() []byte {
	l.mu.Lock()
	readAhead := l.readAhead
	l.isBusy, l.readAhead = false, nil
	l.mu.Unlock()
	if readAhead == nil {
		return nil
	}
	interrupt(l.conn.SetReadDeadline)
	return <-readAhead
}

func (l *closeWatcher) watch() {
	readAhead := l.claim()
	if readAhead == nil {
		return
	}
	next := make([]byte, 1)
	n, err := l.conn.Read(next)
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		l.onClose()
	}
	readAhead <- next[:n]
}

// claim takes over the reading, and returns where to report; nil if no request is under way.
func (l *closeWatcher) claim() chan<- []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.timer = nil
	if l.isBusy {
		l.readAhead = make(chan []byte, 1)
		_ = l.conn.SetReadDeadline(time.Time{})
	}
	return l.readAhead
}

// interrupt ends the calls that wait for a connection, by a deadline that has passed.
func interrupt(setDeadline func(time.Time) error) { _ = setDeadline(time.Unix(1, 0)) }
