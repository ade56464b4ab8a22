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
)

const (
	// serverQueueBytes is how many bytes of responses may wait for a write before handlers block.
	serverQueueBytes = 16 << 10
	// streamBufferBytes is the size up to which a response takes one frame.
	streamBufferBytes = 1 << 10
	// lingerTimeout is how long the client has to close the connection after frameClosed. If the server
	// closed it while requests are arriving, the reset could destroy responses (RFC 9112, section 9.6).
	lingerTimeout = 500 * time.Millisecond
)

// Stream serves requests of a multiplexed connection, one after another. It takes the place of the
// connection that they would otherwise have. What Handler says about requests applies to it too.
type Stream interface {
	http.Handler

	// Takes reports whether a request may be served. If not, it is declined.
	Takes(r *http.Request) bool
	// Close is called after the last request.
	Close()
}

// MultiplexConfig configures Multiplexed.Serve. All fields are required.
type MultiplexConfig struct {
	// NewStream returns a stream, and the parent of its requests' contexts, which is derived from ctx.
	// The stream is nil if the server has no room for another.
	NewStream func(ctx context.Context) (Stream, context.Context)
	// IdleTimeout limits the wait for a frame, and WriteTimeout each write.
	IdleTimeout, WriteTimeout time.Duration
}

// Multiplexed is the server's end of a multiplexed connection.
type Multiplexed struct {
	conn net.Conn
	in   *bufio.Reader
	out  *frameQueue
	// template has the fields that all requests have in common, and the context.
	template *http.Request
	// host and login are the Host and Authorization of the upgrade.
	host    string
	login   []string
	workers sync.WaitGroup

	mu         sync.Mutex // guards the fields below
	running    map[uint64]context.CancelFunc
	idle       []*worker
	isDraining bool
	// reason is the payload of frameDeclined and frameClosed.
	reason []byte
}

// OffersMultiplexing reports whether a request asks for the upgrade.
func OffersMultiplexing(r *http.Request) bool {
	return r.Method == http.MethodGet && r.Proto == offerVersion && r.ContentLength == 0 &&
		r.Header.Get("Upgrade") == multiplexProtocol && r.Header.Get(headerPipeline) == multiplexProtocol
}

// Multiplex takes over the connection of a request that OffersMultiplexing, and has had no response. On
// success the caller must call Serve, or close the connection.
func Multiplex(w http.ResponseWriter, r *http.Request) (*Multiplexed, error) {
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return nil, fmt.Errorf("take connection: %w", err)
	}
	ahead, _ := buffered.Peek(buffered.Reader.Buffered())
	template := http.Request{Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, RemoteAddr: r.RemoteAddr, TLS: r.TLS}
	m := &Multiplexed{
		conn: conn, in: bufio.NewReaderSize(io.MultiReader(bytes.NewReader(bytes.Clone(ahead)), conn), maxFrameBytes),
		out: newFrameQueue(serverQueueBytes), template: template.WithContext(context.WithoutCancel(r.Context())),
		host: r.Host, login: r.Header["Authorization"], running: map[uint64]context.CancelFunc{},
	}
	m.out.frames = []byte("HTTP/1.1 101 Switching Protocols\r\n" + upgradeFields + lineEnd)
	return m, nil
}

// Serve serves requests until the connection is drained or broken. It then closes the connection, and
// waits for the handlers.
func (m *Multiplexed) Serve(config MultiplexConfig) {
	hasRead := make(chan struct{})
	go func() {
		defer close(hasRead)
		m.read(config)
		m.abort()
	}()
	if m.out.writeTo(m.conn, func() { _ = m.conn.SetWriteDeadline(time.Now().Add(config.WriteTimeout)) }) == nil {
		select {
		case <-hasRead:
		case <-time.After(lingerTimeout):
		}
	}
	_ = m.conn.Close()
	<-hasRead
	m.workers.Wait()
}

// Drain declines further requests, and ends the connection once the others have been answered. It does
// not block, and is safe for concurrent use.
func (m *Multiplexed) Drain() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.isDraining = true
	for _, w := range m.idle {
		close(w.requests)
	}
	m.idle = nil
	m.maybeCloseLocked()
}

// Shutdown is Drain for a server that is closing. The client takes the declined requests elsewhere.
func (m *Multiplexed) Shutdown() {
	m.mu.Lock()
	m.reason = []byte(payloadClosing)
	m.mu.Unlock()
	m.Drain()
}

func (m *Multiplexed) decline(id uint64) {
	m.mu.Lock()
	reason := m.reason
	m.mu.Unlock()
	m.out.add(frame{kind: frameDeclined, id: id, payload: reason})
}

func (m *Multiplexed) maybeCloseLocked() {
	if m.isDraining && len(m.running) == 0 {
		m.out.tryAdd(frame{kind: frameClosed, payload: m.reason})
		m.out.close()
	}
}

// abort cancels all requests, because the client has gone or violates the protocol.
func (m *Multiplexed) abort() {
	m.out.close()
	m.Drain()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, cancel := range m.running {
		cancel()
	}
}

// read handles frames until the connection ends or one is malformed.
func (m *Multiplexed) read(config MultiplexConfig) {
	var deadline time.Time
	for {
		if now := time.Now(); deadline.Sub(now) < config.IdleTimeout/2 { // setting it for each frame is costly
			deadline = now.Add(config.IdleTimeout)
			_ = m.conn.SetReadDeadline(deadline)
		}
		m.out.awaitRoom() // a client that reads no responses gets no further requests started
		f, err := readFrame(m.in)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			m.Drain()
		case err != nil:
			return
		case !m.receive(f, config):
			return
		}
	}
}

func (m *Multiplexed) receive(f frame, config MultiplexConfig) (isValid bool) {
	switch cancel := m.cancelOf(f.id); {
	case f.kind == framePing:
		m.out.add(frame{kind: framePing})
	case f.kind == frameCancel:
		if cancel != nil {
			cancel()
		}
	case f.kind != frameRequest || cancel != nil:
		return false
	case !m.start(f, config):
		m.decline(f.id)
	}
	return true
}

// cancelOf returns the function that cancels a request, or nil if that is not running.
func (m *Multiplexed) cancelOf(id uint64) context.CancelFunc {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.running[id]
}

// start hands a request to a worker. It returns false if the request is to be declined.
func (m *Multiplexed) start(f frame, config MultiplexConfig) bool {
	w := m.takeWorker(config)
	if w == nil {
		return false
	}
	size, isPlain := w.parser.parse(f.payload)
	r := w.parser.request
	isTaken := isPlain && size == len(f.payload) && m.matchesUpgrade(r) && w.stream.Takes(r)

	m.mu.Lock()
	defer m.mu.Unlock()
	if !isTaken || m.isDraining || len(m.running) == 2*maxCalls {
		m.releaseLocked(w)
		return false
	}
	ctx, cancel := context.WithCancel(w.values)
	*r = *r.WithContext(ctx) // inlined, so it does not allocate
	m.running[f.id] = cancel
	w.requests <- f.id
	return true
}

// matchesUpgrade reports whether a request has the host and the login of the upgrade. The connection
// ends when that login is revoked.
func (m *Multiplexed) matchesUpgrade(r *http.Request) bool {
	return r.Host == m.host && slices.Equal(r.Header["Authorization"], m.login)
}

// takeWorker returns an idle worker or starts one. It returns nil if there is no room for that.
func (m *Multiplexed) takeWorker(config MultiplexConfig) *worker {
	if w := m.takeIdle(); w != nil {
		return w
	}
	stream, values := config.NewStream(m.template.Context())
	if stream == nil {
		return nil
	}
	w := &worker{conn: m, stream: stream, values: values, requests: make(chan uint64, 1)}
	w.parser.request = m.template.WithContext(values)
	w.writer.out = bufio.NewWriterSize(w, streamBufferBytes)
	m.workers.Go(w.run)
	return w
}

func (m *Multiplexed) takeIdle() *worker {
	m.mu.Lock()
	defer m.mu.Unlock()
	last := len(m.idle) - 1
	if last < 0 {
		return nil
	}
	w := m.idle[last]
	m.idle = slices.Delete(m.idle, last, last+1)
	return w
}

// finish is called when the response to a request is in the queue.
func (m *Multiplexed) finish(w *worker) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.running[w.id]()
	delete(m.running, w.id)
	m.releaseLocked(w)
	m.maybeCloseLocked()
}

func (m *Multiplexed) releaseLocked(w *worker) {
	if m.isDraining || len(m.idle) == MaxIdle {
		close(w.requests)
		return
	}
	m.idle = append(m.idle, w)
}

// worker is the goroutine of a Stream. It is reused, because growing a new stack for each request would
// cost as much as the request.
type worker struct {
	conn     *Multiplexed
	stream   Stream
	values   context.Context //nolint:containedctx // as in Hijacked
	requests chan uint64     // receives the ID of the request in parser; closed to end the worker
	parser   requestParser
	writer   Writer
	id       uint64
}

func (w *worker) run() {
	defer w.stream.Close()
	for w.id = range w.requests {
		w.respond()
		w.conn.out.add(frame{kind: frameEnd, id: w.id})
		w.conn.finish(w)
	}
}

// respond runs the handler. It treats a panic as Hijacked.respond does.
func (w *worker) respond() {
	defer func() {
		_ = recover()
		w.writer.out.Reset(w)
		w.writer.reset()
	}()
	w.stream.ServeHTTP(&w.writer, w.parser.request)
	w.writer.finish(false)
}

// Write sends a part of the response.
func (w *worker) Write(p []byte) (int, error) {
	for part := range slices.Chunk(p, MaxBytes) {
		if !w.conn.out.add(frame{kind: frameResponse, id: w.id, payload: part}) {
			return 0, net.ErrClosed
		}
	}
	return len(p), nil
}
