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

// firstBytes is how many bytes must arrive before a connection stops counting as idle, as in
// net/http.
const firstBytes = 4

// Handler serves the requests of one hijacked connection. The request is reused, so the handler
// must not retain it or modify its Header. The request's context is canceled when the client
// disconnects or the response is complete.
type Handler interface {
	http.Handler

	// Takes reports whether a plain request should be served on the fast path.
	Takes(r *http.Request) bool
	// SetIdle is called when the connection starts and stops waiting for a request.
	SetIdle(isIdle bool)
	// IsEnded reports that the connection must not start another request.
	IsEnded() bool
}

// Hijacked is a connection taken over from an http.Server for as long as its requests are plain.
type Hijacked struct {
	conn    net.Conn
	handler Handler
	parser  requestParser
	writer  Writer
	watcher closeWatcher
	// client is canceled when the client disconnects or Serve returns.
	client context.Context //nolint:containedctx // Hijack, Serve and Return are one call in three steps
	cancel context.CancelFunc
	buffer []byte
	unread []byte
}

// Hijack takes over the connection of a request. The request's body must have been read, and its
// response must be complete and not chunked. On success the caller must call Serve, and then Return
// or Close.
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

// Serve serves requests, waiting at most idleTimeout for each. It returns true at the first request
// that needs net/http, and false when the connection is no longer usable.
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

// await waits for the start of a request, and reports whether it may be served.
func (l *Hijacked) await(idleTimeout time.Duration) bool {
	if len(l.unread) < firstBytes {
		l.handler.SetIdle(true)
		if l.parser.request.TLS != nil {
			_ = l.conn.SetWriteDeadline(time.Time{}) // a read may have to respond to a TLS key update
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

// respond runs the handler. It treats any panic as http.ErrAbortHandler, because the handler logs
// its own bugs.
func (l *Hijacked) respond() (isWhole bool) {
	ctx, cancel := context.WithCancel(l.client)
	defer cancel()
	r := l.parser.request
	*r = *r.WithContext(ctx) // inlined, so it does not allocate
	l.watcher.begin()
	defer func() {
		isWhole = recover() == nil
		l.unread = append(l.unread, l.watcher.end()...)
	}()
	l.handler.ServeHTTP(&l.writer, r)
	return true
}

// Return gives the connection back to the server, with the bytes that were read but not served. It
// returns false if the server has closed.
func (l *Hijacked) Return(server *http.Server) bool {
	_ = l.conn.SetDeadline(time.Time{})
	listener := &oneConnListener{addr: l.conn.LocalAddr(), waiting: wrap(l.conn, l.unread, l.parser.request.TLS)}
	_ = server.Serve(listener) // returns at the second Accept
	return listener.waiting == nil
}

// Close closes the connection.
func (l *Hijacked) Close() { _ = l.conn.Close() }

// watchAfter is how long a request may run before the connection is watched for a disconnect.
const watchAfter = 100 * time.Millisecond

// closeWatcher detects that a client disconnects during a request. That needs a goroutine blocked
// in a read, so it is done only for a request that happens to be running when a timer fires. The
// timer is not stopped between requests, because setting one may wake a thread.
type closeWatcher struct {
	conn    net.Conn
	onClose func()

	mu        sync.Mutex // guards the fields below
	isBusy    bool
	timer     *time.Timer // nil unless scheduled
	readAhead chan []byte // nil unless a read is in progress
}

func (l *closeWatcher) begin() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isBusy = true
	if l.timer == nil {
		l.timer = time.AfterFunc(watchAfter, l.watch)
	}
}

// end stops watching, and returns any bytes of the next request that were read. The caller must set
// the deadline for its own next read.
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

// claim takes over reading from the connection, and returns the channel for the bytes read. It
// returns nil if no request is running.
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

// interrupt unblocks pending I/O on a connection by setting a deadline in the past.
func interrupt(setDeadline func(time.Time) error) { _ = setDeadline(time.Unix(1, 0)) }
