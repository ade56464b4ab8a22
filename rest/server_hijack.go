package rest

import (
	"context"
	"maps"
	"net/http"
	"sync"

	"github.com/kvnode/kvnode/rest/internal/plain"
)

// hijackAfter is after how many plain requests in a row a connection is borrowed from net/http. To
// borrow and return one costs about as much as a request.
const hijackAfter = 8

// serveAccepted answers a request on a connection of Serve. One that is busy with single keys goes on
// without net/http, which costs more than all else in such a request, but through the same serve.
func (s *Server) serveAccepted(w http.ResponseWriter, r *http.Request) {
	c := connectionOf(r)
	t := s.serve(w, r, c)
	if !plain.Resembles(r) || !s.isLocalKeyRequest(r) || !t.isComplete() {
		c.numPlain = 0
		return
	}
	if c.numPlain++; c.numPlain >= hijackAfter {
		c.numPlain = 0
		s.hijack(w, r, &hijackHandler{s, c})
	}
}

// isLocalKeyRequest reports whether a request is about one key, and need not be passed on.
func (s *Server) isLocalKeyRequest(r *http.Request) bool {
	_, _, isInPath := keyPathOf(r.URL)
	_, isInQuery := keyQueryPathOf(r.URL)
	return (isInPath || isInQuery) && s.gateway.Ready()
}

// hijack starts the goroutine that serves a borrowed connection. Close waits for it.
func (s *Server) hijack(w http.ResponseWriter, r *http.Request, b *hijackHandler) {
	if !s.hijacked.add(b) {
		return
	}
	b.conn.isHijacked = true
	hijacked, err := plain.Hijack(w, r, b)
	if err != nil { // the connection has broken, and net/http closes it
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

// hijackHandler is the server as one borrowed connection sees it.
type hijackHandler struct {
	server *Server
	conn   *connection
}

var _ plain.Handler = (*hijackHandler)(nil)

func (b *hijackHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.server.serve(w, r, b.conn)
}

func (b *hijackHandler) Takes(r *http.Request) bool { return b.server.isLocalKeyRequest(r) }

func (b *hijackHandler) SetIdle(isIdle bool) { b.conn.setIdle(isIdle) }

func (b *hijackHandler) IsEnded() bool { return b.conn.isEnded.Load() }

// hijackedSet are the borrowed connections, of which net/http's Shutdown knows nothing. Safe for concurrent use.
type hijackedSet struct {
	mu      sync.Mutex                       // guards what follows
	open    map[*hijackHandler]chan struct{} // each is closed when its loan is over
	isEnded bool
}

// add reports false once the server closes.
func (l *hijackedSet) add(b *hijackHandler) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.isEnded {
		l.open[b] = make(chan struct{})
	}
	return !l.isEnded
}

func (l *hijackedSet) remove(b *hijackHandler) {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.open[b])
	delete(l.open, b)
}

// end lets each connection close as soon as no answer is under way. The function that it returns waits
// for that, and cuts those that are still busy when ctx ends.
func (l *hijackedSet) end() (await func(ctx context.Context) error) {
	l.mu.Lock()
	l.isEnded = true
	open := maps.Clone(l.open)
	l.mu.Unlock()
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
