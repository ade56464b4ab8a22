package httpserver

// With TLS the server offers HTTP/2, because a browser opens only six HTTP/1.1 connections to a host, and
// each watch occupies one. The clients of this project keep using HTTP/1.1, which has the fast path.
//
// An HTTP/2 connection carries many requests at once, and behind a proxy they belong to different users.
// So each stream gets a connection struct of its own, and is limited like a connection:
//
//   - It counts towards the limit on connections, except for one, which the connection itself covers.
//     A node that runs out of connections closes one with many streams that have not logged in (connections_evict.go).
//   - It reserves memory for large headers, and for the part of its body that flow control lets in.
//   - Its deadlines, and the loss of its user's right, end only the stream (http2_writer.go).
//
// net/http runs at most maxHTTP2Streams handlers for a connection even if their streams have been reset,
// and closes a connection that resets them faster than they end.

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/http/plain"
)

const (
	protocolHTTP2 = "h2"
	// prefaceStart begins every connection of HTTP/2, and no request of HTTP/1.1.
	prefaceStart = "PRI "
	// maxHTTP2Streams limits the concurrent requests of one connection. A proxy opens another for more.
	maxHTTP2Streams = 128
	// maxHTTP2HeaderBytes is lower than maxHeaderBytes, because the meter cannot tell headers from bodies here,
	// and a few compressed bytes can stand for all of them.
	maxHTTP2HeaderBytes = 64 << 10
	// maxHTTP2FrameBytes is the protocol's minimum. Each connection keeps a buffer for its largest frame.
	maxHTTP2FrameBytes = 16 << 10
	// streamWindowBytes and connectionWindowBytes limit the request bodies that have arrived but are not yet read.
	streamWindowBytes     = 256 << 10
	connectionWindowBytes = 2 << 20
)

// withHTTP2 adds HTTP/2 to a configuration that has GetConfigForClient. A client that does not offer it
// negotiates no protocol, so that it is never refused for those that it does offer.
func withHTTP2(config *tls.Config) *tls.Config {
	current := config.GetConfigForClient
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		chosen, err := current(hello)
		if err == nil && slices.Contains(hello.SupportedProtos, protocolHTTP2) {
			chosen.NextProtos = []string{protocolHTTP2}
		}
		return chosen, err
	}
	return config
}

// http2Connection is the state that the streams of a connection share.
type http2Connection struct {
	*connection

	tls    *tls.ConnectionState
	closed chan struct{}
}

// http2Server serves the connections that have negotiated HTTP/2. It is a second http.Server, because the
// first would apply its own limit on headers.
type http2Server struct {
	*http.Server

	open sync.Map // net.Conn to *http2Connection
}

type http2ConnectionKey struct{}

func (s *Server) newHTTP2Server() *http2Server {
	h, protocols := &http2Server{}, new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true) // it gets connections that are already decrypted
	h.Server = &http.Server{
		Protocols:         protocols,
		Handler:           http.HandlerFunc(s.serveStream),
		ReadHeaderTimeout: headerTimeout,
		MaxHeaderBytes:    maxHTTP2HeaderBytes,
		IdleTimeout:       s.http.IdleTimeout,
		ErrorLog:          s.http.ErrorLog,
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: maxHTTP2Streams, MaxReadFrameSize: maxHTTP2FrameBytes,
			MaxReceiveBufferPerStream: streamWindowBytes, MaxReceiveBufferPerConnection: connectionWindowBytes,
			WriteByteTimeout: deviceWriteTimeout, // the longest that any stream may wait
		},
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			return context.WithValue(ctx, http2ConnectionKey{}, h.find(conn))
		},
		ConnState: func(conn net.Conn, state http.ConnState) {
			if state == http.StateClosed {
				close(h.find(conn).closed)
			}
		},
	}
	return h
}

func (h *http2Server) find(conn net.Conn) *http2Connection {
	found, _ := h.open.Load(conn)
	c, _ := found.(*http2Connection)
	return c
}

// serveNegotiated is the first server's TLSNextProto. That server counts the connection, waits for it when it shuts
// down, and closes it once this returns.
func (s *Server) serveNegotiated(_ *http.Server, conn *tls.Conn, _ http.Handler) {
	accepted, _ := s.connections.find(conn)
	accepted.meter.reset(false)
	start := make([]byte, len(prefaceStart))
	_ = conn.SetReadDeadline(time.Now().Add(headerTimeout))
	if _, err := io.ReadFull(conn, start); err != nil || string(start) != prefaceStart {
		return
	}
	state := conn.ConnectionState()
	s.serveHTTP2(plain.Rewind(conn, start, nil), &http2Connection{connection: accepted, tls: &state, closed: make(chan struct{})})
}

func (s *Server) serveHTTP2(conn net.Conn, c *http2Connection) {
	if c.isExcess {
		defer time.AfterFunc(headerTimeout, func() { _ = c.socket.Close() }).Stop()
	}
	s.http2.open.Store(conn, c)
	defer s.http2.open.Delete(conn)
	if plain.HandOver(conn, s.http2.Server) {
		<-c.closed
	}
}

// serveStream serves a request of HTTP/2.
func (s *Server) serveStream(w http.ResponseWriter, r *http.Request) {
	parent, _ := r.Context().Value(http2ConnectionKey{}).(*http2Connection)
	isWithinLimit, mayAnswer := s.addStream(parent)
	defer s.removeStream(parent)
	releaseHeaders, hasRoom := parent.meter.reserveParsed(headerCostOf(r))
	defer releaseHeaders()
	if !mayAnswer || !hasRoom {
		panic(http.ErrAbortHandler)
	}
	if parent.isExcess {
		w.Header().Set("Connection", "close") // net/http turns this into a GOAWAY frame
	}
	c := &connection{isStream: true, use: parent.use, isExcess: parent.isExcess || !isWithinLimit}
	r = r.WithContext(c.within(r.Context()))
	r.TLS = parent.tls
	writer := newStreamWriter(w, parent.socket)
	defer writer.end()
	s.serveWithBody(writer, r, c)
	// A client that grants no window would otherwise keep the stream's goroutine without being counted.
	_ = writer.FlushError()
}

// serveWithBody reserves the part of a stream's body that may arrive unread. It discards what is left as soon as the
// handler returns, because a client can delay the end of any response, even of a 401.
func (s *Server) serveWithBody(w http.ResponseWriter, r *http.Request, c *connection) {
	if r.ContentLength == 0 || r.Method == http.MethodGet || r.Method == http.MethodHead {
		_ = r.Body.Close()
		r.Body, r.ContentLength = http.NoBody, 0
	}
	memory := s.admission.NewReservation()
	defer memory.Release()
	defer r.Body.Close() //nolint:errcheck // it cannot fail
	memory.Force(bufferedBytesOf(r))
	s.serve(w, r, c)
}

// addStream counts a stream until removeStream, and has the results of gateway.Connections.Add.
func (s *Server) addStream(c *http2Connection) (isWithinLimit, mayAnswer bool) {
	if c.use.numStreams.Add(1) == 1 {
		return true, true
	}
	return s.connections.add()
}

func (s *Server) removeStream(c *http2Connection) {
	if c.use.numStreams.Add(-1) > 0 {
		s.connections.limit.Remove()
	}
}

// headerCostOf estimates the memory of a request's parsed headers.
func headerCostOf(r *http.Request) int64 {
	cost := headerByteCost * len(r.RequestURI)
	for name, values := range r.Header {
		for _, value := range values {
			cost += headerLineCost + len(name) + len(value)
		}
	}
	return int64(cost)
}

// bufferedBytesOf returns how much of its body a client may send before the handler reads any.
func bufferedBytesOf(r *http.Request) int64 {
	if r.ContentLength < 0 {
		return streamWindowBytes
	}
	return min(r.ContentLength, streamWindowBytes)
}
