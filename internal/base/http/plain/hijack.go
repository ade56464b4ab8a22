package plain

import (
	"bufio"
	"bytes"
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

	"github.com/kvnode/kvnode/internal/base/readshare"
)

// firstBytes is how many bytes must arrive before a connection stops counting as idle, as in
// net/http.
const firstBytes = 4

// writeBufferBytes is the size up to which a response takes one write.
const writeBufferBytes = 8 << 10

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
	// values is the parent of the requests' contexts. It is never canceled, so they need not
	// register with it.
	values context.Context //nolint:containedctx // Hijack, Serve and Return are one call in three steps
	buffer []byte
	unread []byte
	// batch is for the reads that offer pipelining. It is reset whenever unread grows.
	batch *readshare.Batch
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
	request := http.Request{Method: r.Method, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, RemoteAddr: r.RemoteAddr, TLS: r.TLS}
	batch := new(readshare.Batch)
	return &Hijacked{
		conn: conn, handler: handler, values: context.WithoutCancel(r.Context()),
		buffer: make([]byte, MaxBytes), unread: slices.Concat(ahead, further), batch: batch,
		parser:  requestParser{request: &request},
		writer:  Writer{conn: conn, out: bufio.NewWriterSize(conn, writeBufferBytes), handler: handler, batch: batch},
		watcher: closeWatcher{conn: conn},
	}, nil
}

// Serve serves requests, waiting at most idleTimeout for each. It returns true at the first request
// that needs net/http, and false when the connection is no longer usable.
func (h *Hijacked) Serve(idleTimeout time.Duration) (isUsable bool) {
	defer h.batch.Reset()
	for h.await(idleTimeout) {
		h.skipNewlinesAfterPost()
		size, isPlain := h.parser.parse(h.unread)
		if !isPlain || !h.handler.Takes(h.parser.request) {
			return h.writer.flush()
		}
		h.unread = h.unread[size:]
		if !h.respond() || !h.writer.finish(len(h.unread) >= firstBytes) {
			break
		}
	}
	h.writer.flush() // earlier responses of a batch, and the start of one that was aborted
	return false
}

// await waits for the start of a request, and reports whether it may be served.
func (h *Hijacked) await(idleTimeout time.Duration) bool {
	if len(h.unread) < firstBytes {
		h.batch.Reset()
		h.handler.SetIdle(true)
		if h.parser.request.TLS != nil {
			_ = h.conn.SetWriteDeadline(time.Time{}) // a read may have to respond to a TLS key update
		}
		_ = h.conn.SetReadDeadline(time.Now().Add(idleTimeout))
		kept := copy(h.buffer, h.unread)
		n, err := io.ReadAtLeast(h.conn, h.buffer[kept:], firstBytes-kept)
		if err != nil {
			return false
		}
		h.unread = h.buffer[:kept+n]
		h.handler.SetIdle(false)
	}
	return !h.handler.IsEnded()
}

// skipNewlinesAfterPost discards the empty lines that some clients send after the body of a POST, as
// far as net/http does (RFC 9112, section 2.2).
func (h *Hijacked) skipNewlinesAfterPost() {
	if h.parser.request.Method == http.MethodPost {
		h.unread = h.unread[firstBytes-len(bytes.TrimLeft(h.unread[:firstBytes], "\r\n")):]
	}
}

// respond runs the handler, and reports whether it returned without a panic. It treats any panic as
// http.ErrAbortHandler, because the handler logs its own bugs.
func (h *Hijacked) respond() (isWhole bool) {
	ctx, cancel := context.WithCancel(h.values)
	defer cancel()
	r := h.parser.request
	if r.Method == http.MethodGet && slices.Contains(r.Header[headerPipeline], pipelineOffer) {
		h.writer.offered, h.writer.numViews = time.Now(), h.batch.NumViews()
		ctx = readshare.NewContext(ctx, h.batch)
	} else {
		h.batch.Reset() // the reads that follow a write must see it
	}
	*r = *r.WithContext(ctx) // inlined, so it does not allocate
	h.watcher.begin(cancel)
	defer func() {
		isWhole = recover() == nil
		if late := h.watcher.end(); len(late) > 0 {
			h.unread = append(h.unread, late...)
			h.batch.Reset()
		}
	}()
	h.handler.ServeHTTP(&h.writer, r)
	return true
}

// Return gives the connection back to the server, with the bytes that were read but not served. It
// returns false if the server has closed.
func (h *Hijacked) Return(server *http.Server) bool {
	_ = h.conn.SetDeadline(time.Time{})
	return HandOver(Rewind(h.conn, h.unread, h.parser.request.TLS), server)
}

// HandOver makes a server serve a connection in the background. It returns false if the server has closed.
func HandOver(conn net.Conn, server *http.Server) bool {
	listener := &oneConnListener{addr: conn.LocalAddr(), waiting: conn}
	_ = server.Serve(listener) // returns at the second Accept
	return listener.waiting == nil
}

// Close closes the connection.
func (h *Hijacked) Close() { _ = h.conn.Close() }

// watchAfter is how long a request may run before the connection is watched for a disconnect.
const watchAfter = 100 * time.Millisecond

// closeWatcher detects that a client disconnects during a request. That needs a goroutine blocked
// in a read, so it is done only for a request that happens to be running when a timer fires. The
// timer is not stopped between requests, because setting one may wake a thread.
type closeWatcher struct {
	conn net.Conn

	mu        sync.Mutex         // guards the fields below
	cancel    context.CancelFunc // of the running request; nil between requests
	isClosed  bool               // the client has disconnected
	timer     *time.Timer        // nil unless scheduled
	readAhead chan []byte        // nil unless a read is in progress
}

// begin starts watching for a request, which it cancels if the client disconnects.
func (w *closeWatcher) begin(cancel context.CancelFunc) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cancel = cancel
	if w.isClosed {
		cancel()
	}
	if w.timer == nil {
		w.timer = time.AfterFunc(watchAfter, w.watch)
	}
}

// end stops watching, and returns any bytes of the next request that were read. The caller must set
// the deadline for its own next read.
func (w *closeWatcher) end() []byte {
	w.mu.Lock()
	readAhead := w.readAhead
	w.cancel, w.readAhead = nil, nil
	w.mu.Unlock()
	if readAhead == nil {
		return nil
	}
	interrupt(w.conn.SetReadDeadline)
	return <-readAhead
}

func (w *closeWatcher) watch() {
	readAhead := w.claim()
	if readAhead == nil {
		return
	}
	next := make([]byte, 1)
	n, err := w.conn.Read(next)
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		w.noteClose()
	}
	readAhead <- next[:n]
}

func (w *closeWatcher) noteClose() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isClosed = true
	if w.cancel != nil {
		w.cancel()
	}
}

// claim takes over reading from the connection, and returns the channel for the bytes read. It
// returns nil if no request is running.
func (w *closeWatcher) claim() chan<- []byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = nil
	if w.cancel != nil {
		w.readAhead = make(chan []byte, 1)
		_ = w.conn.SetReadDeadline(time.Time{})
	}
	return w.readAhead
}

// interrupt unblocks pending I/O on a connection by setting a deadline in the past.
func interrupt(setDeadline func(time.Time) error) { _ = setDeadline(time.Unix(1, 0)) }
