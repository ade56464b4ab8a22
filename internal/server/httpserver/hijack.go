package httpserver

import (
	"context"
	"maps"
	"net/http"
	"sync"

	"github.com/kvnode/kvnode/internal/base/http/plain"
)

// hijackAfter is the number of consecutive plain requests (small and simple ones; see package
// plain) after which a connection moves to the fast path. Hijacking a connection and returning it
// costs about as much as one request.
const hijackAfter = 8

// hijackBackoff is the number of further requests before another attempt, if the fast path could not
// serve even one. That happens with clients that send each request in several pieces.
const hijackBackoff = 100

// serveAccepted serves a request on a connection accepted by Serve. A connection that keeps sending
// small requests for single keys or functions is then hijacked, because net/http costs more than
// the rest of such a request. The fast path calls the same serve method, so all checks still apply.
func (s *Server) serveAccepted(w http.ResponseWriter, r *http.Request) {
	c := connectionOf(r)
	c.meter.endHeader()
	t := s.serve(w, r, c)
	if t.isUpgrade {
		s.upgrade(w, r, c, t.user)
		return
	}
	if !plain.Resembles(r) || !s.isLocalKeyRequest(r) || !t.isComplete() {
		c.numPlain = 0
		return
	}
	if c.numPlain++; c.numPlain >= hijackAfter {
		c.numPlain = -hijackBackoff // until the fast path serves a request
		s.hijack(w, r, &hijackHandler{s, c})
	}
}

// isLocalKeyRequest reports whether a request is for a single key or calls a function, and does not
// need forwarding.
func (s *Server) isLocalKeyRequest(r *http.Request) bool {
	table, _, ok := keyPathOf(r.URL)
	if !ok {
		_, _, ok = fastPatternOf(r.URL)
	}
	if s.replica != nil {
		return ok && s.replica.readsCopy(r, table)
	}
	return ok && s.gateway.Ready()
}

// hijack moves a connection to the fast path, in a goroutine that Close waits for.
func (s *Server) hijack(w http.ResponseWriter, r *http.Request, b *hijackHandler) {
	if !s.hijacked.add(b) {
		return
	}
	b.conn.isHijacked = true
	hijacked, err := plain.Hijack(w, r, b)
	if err != nil { // the connection is broken, and net/http closes it
		s.hijacked.remove(b)
		return
	}
	go func() {
		defer s.hijacked.remove(b)
		if !hijacked.Serve(s.http.IdleTimeout) || !hijacked.Return(s.http) {
			hijacked.Close()
			s.connections.remove(b.conn)
		}
	}()
}

// hijackHandler is the plain.Handler of one hijacked connection.
type hijackHandler struct {
	server *Server
	conn   *connection
}

var _ plain.Handler = (*hijackHandler)(nil)

func (h *hijackHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h.conn.numPlain = 0
	h.server.serve(w, r, h.conn)
}

func (h *hijackHandler) Takes(r *http.Request) bool { return h.server.isLocalKeyRequest(r) }

func (h *hijackHandler) SetIdle(isIdle bool) { h.conn.setIdle(isIdle) }

func (h *hijackHandler) IsEnded() bool { return h.conn.isEnded.Load() }

// hijackedSet tracks the hijacked connections, which http.Server.Shutdown does not know about. It
// is safe for concurrent use.
type hijackedSet struct {
	mu      sync.Mutex                       // guards the fields below
	open    map[*hijackHandler]chan struct{} // each channel is closed when its connection leaves the set
	isEnded bool
}

// add adds a connection. It returns false if the server is closing.
func (s *hijackedSet) add(b *hijackHandler) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isEnded {
		s.open[b] = make(chan struct{})
	}
	return !s.isEnded
}

func (s *hijackedSet) remove(b *hijackHandler) {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.open[b])
	delete(s.open, b)
}

// end closes each connection as soon as it is idle. The returned function waits for that, and
// closes the connections that are still busy when ctx is done.
func (s *hijackedSet) end() (await func(ctx context.Context) error) {
	s.mu.Lock()
	s.isEnded = true
	open := maps.Clone(s.open)
	s.mu.Unlock()
	for b := range open {
		b.conn.end()
	}
	return func(ctx context.Context) (err error) {
		for b, over := range open {
			select {
			case <-over:
			case <-ctx.Done():
				if wasOpen := b.conn.socket.Close() == nil; wasOpen {
					err = ctx.Err()
				}
			}
		}
		return err
	}
}
